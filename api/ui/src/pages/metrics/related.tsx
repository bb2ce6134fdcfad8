// All metrics of one pod or service, as small graphs. Memory and CPU come first.
import { useState } from 'preact/hooks';
import { findLinks } from '../../api/links';
import { metadata, metricNames, queryRange } from '../../api/metrics';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { stepMsOf } from '../../core/range';
import { useParam, useView } from '../../core/view';
import { metricMatchers, type Origin } from '../../model/links';
import { inOrderOfUse, type Panel, panelOf } from '../../model/promql';
import { Card, Empty, Notice, Result, Text } from '../../parts/basics';
import { Chart } from '../../parts/chart';
import { Filter, useFilter } from '../../parts/forms';
import { More } from '../../parts/table';

const PANELS = 9;
const POINTS = 120;
/** A rate needs several samples, and most scrapes are at most 30 s apart. */
const WINDOW_S_LEAST = 120;

async function loadPanels(ask: Ask, origin: Origin): Promise<Panel[]> {
  const [links, types] = await Promise.all([findLinks(ask), metadata(ask)]);
  const candidates = metricMatchers(links, origin);
  const names = await Promise.all(candidates.map((matchers) => metricNames(ask, `{${matchers.join(', ')}}`)));
  const window = `${Math.max(WINDOW_S_LEAST, (2 * stepMsOf(ask.range, POINTS)) / 1000)}s`;
  const sets = names.map((list) => new Set(list));
  return inOrderOfUse([...new Set(names.flat())]).map((metric) => {
    const matchers = candidates[sets.findIndex((set) => set.has(metric))] ?? [];
    return panelOf(metric, matchers, window, types[metric]?.[0]?.type === 'histogram');
  });
}

export function RelatedMetricsPage() {
  const origin = { pod: useParam('pod'), service: useParam('service'), namespace: useParam('namespace') };
  const name = origin.pod || origin.service;
  const panels = useLoad([origin], (ask) => loadPanels(ask, origin), { skip: !name });
  const matches = useFilter('metric');
  const [shown, setShown] = useState(PANELS);
  if (!name) return <Notice tone="bad">The parameter “pod” or “service” is missing.</Notice>;
  const found = panels.data?.filter(({ metric }) => matches(metric)) ?? [];
  return (
    <>
      <div class="heading">
        <h2>
          <span class="dim">{origin.pod ? 'Pod' : 'Service'}</span> <Text value={name} max={120} />
        </h2>
        <Filter parameter="metric" label="Filter metrics" />
      </div>
      <Result of={panels}>
        {() =>
          found.length === 0 ? (
            <Empty>No metric of this {origin.pod ? 'pod' : 'service'} has samples in this range.</Empty>
          ) : (
            <div class="charts">
              {found.slice(0, shown).map((panel) => (
                <SmallGraph key={panel.metric} panel={panel} />
              ))}
            </div>
          )
        }
      </Result>
      <More hidden={found.length - shown} onClick={() => setShown(shown + PANELS)} />
    </>
  );
}

function SmallGraph({ panel: { title, query, unit } }: { panel: Panel }) {
  const { link } = useView();
  const atMs = Number(useParam('at')) || undefined;
  const frame = useLoad([query], (ask) => queryRange(ask, query, stepMsOf(ask.range, POINTS)));
  const href = link('graph', {
    'g0.expr': query,
    'g0.show_exemplars': query.startsWith('histogram_quantile') ? '1' : '',
  });
  return (
    <Card
      label={title}
      title={
        <a href={href}>
          <Text value={title} max={100} />
        </a>
      }
    >
      <Result of={frame}>
        {(found) => <Chart frame={found} label={title} unit={unit} atMs={atMs} height={170} />}
      </Result>
    </Card>
  );
}
