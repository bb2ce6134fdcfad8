// The tenant's metrics, each as a link to a query that suits it.
import { useState } from 'preact/hooks';
import { metadata, metricNames } from '../../api/metrics';
import { useLoad } from '../../core/load';
import { described, firstRecipe } from '../../model/promql';
import { queryOf } from '../../model/recipe';
import { Card, Empty, Result, Text } from '../../parts/basics';
import { Filter, useFilter } from '../../parts/forms';
import { More } from '../../parts/table';

const FIRST = 40;
const MORE = 500;

export function MetricNames({ hrefOf }: { hrefOf(query: string): string }) {
  const names = useLoad([], (ask) => metricNames(ask));
  const known = useLoad([], metadata, { everyMs: 0 });
  const matches = useFilter('metric');
  const [shown, setShown] = useState(FIRST);
  const found = described(names.data ?? [], known.data ?? {}).filter(({ name }) => matches(name));
  return (
    <Card title="Metric names" tools={<Filter parameter="metric" label="Filter metrics" />}>
      <Result of={known.data ? names : { loading: known.loading, error: known.error }}>
        {() =>
          found.length === 0 ? (
            <Empty>No metric in this range.</Empty>
          ) : (
            <div class="chips">
              {found.slice(0, shown).map((metric) => (
                <a key={metric.name} class="chip" href={hrefOf(queryOf(firstRecipe(metric)))}>
                  <Text value={metric.name} max={120} />
                </a>
              ))}
            </div>
          )
        }
      </Result>
      <More hidden={found.length - shown} onClick={() => setShown(shown + MORE)} />
    </Card>
  );
}
