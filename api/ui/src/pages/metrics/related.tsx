// All metrics of one pod, of a service, or of the pods that a filter across signals finds, as small graphs.
// Memory and CPU come first.
import { findLinks } from '../../api/links';
import { metadata, metricNames } from '../../api/metrics';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { useParam, useView } from '../../core/view';
import { metricMatchers, type Origin } from '../../model/links';
import { described, firstRecipe, inOrderOfUse, windowFor } from '../../model/promql';
import { isQuantile, queryOf, type Recipe } from '../../model/recipe';
import { Empty, Notice, Result, Text } from '../../parts/basics';
import { Filter, useFilter } from '../../parts/forms';
import { Paged } from '../../parts/table';
import { Help, SmallGraph } from './small';

/** A rate needs several samples, and most scrapes are at most 30 s apart. */
const WINDOW_MINUTES_MIN = 2;

async function loadPanels(ask: Ask, origin: Origin, filter: string) {
  const [links, types] = await Promise.all([findLinks(ask), metadata(ask)]);
  const candidates = filter ? [[filter]] : metricMatchers(links, origin);
  const names = await Promise.all(candidates.map((matchers) => metricNames(ask, `{${matchers.join(', ')}}`)));
  const window = windowFor(ask.range, WINDOW_MINUTES_MIN);
  const podLabel = origin.pod ? undefined : links.pod.metrics[0]?.label;
  const sets = names.map((list) => new Set(list));
  return described(inOrderOfUse([...new Set(names.flat())]), types).map((metric) => {
    const matchers = candidates[sets.findIndex((set) => set.has(metric.name))] ?? [];
    const first = firstRecipe(metric, matchers, window);
    const recipe: Recipe =
      metric.type === 'gauge' ? { ...first, show: 'raw' } : { ...first, by: (first.by || podLabel) ?? '' };
    return { ...metric, recipe };
  });
}

export function RelatedMetricsPage() {
  const origin = { pod: useParam('pod'), service: useParam('service'), namespace: useParam('namespace') };
  const filter = useParam('filter');
  const name = filter || origin.pod || origin.service;
  const noun = filter ? 'Filter' : origin.pod ? 'Pod' : 'Service';
  const panels = useLoad([origin, filter], (ask) => loadPanels(ask, origin, filter), { skip: !name });
  const matches = useFilter('metric');
  const { link } = useView();
  const hrefOf = (recipe: Recipe) =>
    link('graph', { 'g0.expr': queryOf(recipe), 'g0.show_exemplars': isQuantile(recipe) ? '1' : '' });
  if (!name) return <Notice tone="bad">The parameter “pod” or “service” is missing.</Notice>;
  const found = panels.data?.filter((panel) => matches(panel.name, panel.help)) ?? [];
  return (
    <>
      <div class="heading">
        <h2>
          <span class="dim">{noun}</span> <Text value={name} max={120} />
        </h2>
        <Filter parameter="metric" label="Filter metrics" />
      </div>
      <Result of={panels}>
        {() =>
          found.length === 0 ? (
            <Empty>No metric of this {noun.toLowerCase()} has samples in this range.</Empty>
          ) : (
            <div class="small-graphs">
              <Paged items={found}>
                {(panel) => (
                  <SmallGraph
                    key={panel.name}
                    title={panel.name}
                    type={panel.type}
                    recipe={panel.recipe}
                    hrefOf={hrefOf}
                  >
                    <Help text={panel.help} />
                  </SmallGraph>
                )}
              </Paged>
            </div>
          )
        }
      </Result>
    </>
  );
}
