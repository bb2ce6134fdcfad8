// The tenant's metrics, each as a link to a query that suits it.
import { useState } from 'preact/hooks';
import { metricNames } from '../../api/metrics';
import { useLoad } from '../../core/load';
import { panelOf } from '../../model/promql';
import { Card, Empty, Result, Text } from '../../parts/basics';
import { Filter, useFilter } from '../../parts/forms';
import { More } from '../../parts/table';

const FIRST = 40;
const MORE = 500;

export function MetricNames({ hrefOf }: { hrefOf(query: string): string }) {
  const names = useLoad([], (ask) => metricNames(ask));
  const matches = useFilter('metric');
  const [shown, setShown] = useState(FIRST);
  const found = names.data?.filter((name) => matches(name)) ?? [];
  return (
    <Card title="Metric names" tools={<Filter parameter="metric" label="Filter metrics" />}>
      <Result of={names}>
        {() =>
          found.length === 0 ? (
            <Empty>No metric in this range.</Empty>
          ) : (
            <div class="chips">
              {found.slice(0, shown).map((name) => (
                <a key={name} class="chip" href={hrefOf(panelOf(name, [], '5m').query)}>
                  <Text value={name} max={120} />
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
