// All metrics of a pod, a host, a service or a filter, as small graphs. Memory and CPU come first.
import { findHosts } from '../../api/hosts';
import { findLinks } from '../../api/links';
import { labelValues, metadata, metricNames } from '../../api/metrics';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { metricSelector } from '../../core/quote';
import { useParam, useView } from '../../core/view';
import { hostsNamed } from '../../model/hosts';
import { metricMatchers, type Origin, podNoun } from '../../model/links';
import { described, firstRecipe, inOrderOfUse, windowFor } from '../../model/promql';
import { oneOf } from '../../model/readings';
import { isQuantile, queryOf, type Recipe } from '../../model/recipe';
import { Empty, Notice, Result, Text } from '../../parts/basics';
import { Filter, useFilter } from '../../parts/forms';
import { Paged } from '../../parts/table';
import { Help, SmallGraph } from './small';

/** A rate needs several samples, and most scrapes are at most 30 s apart. */
const WINDOW_MINUTES_MIN = 2;

/** Each restart of an SDK gives a new instance, and all of them must fit into an address. */
const INSTANCES_MAX = 50;

/**
 * Returns the matchers of the programs whose `target_info` has some labels. OTLP puts the attributes of a resource only
 * on that series, and the program's other series share its `job` and `instance`.
 */
async function followTargetInfo(ask: Ask, matchers: string[]): Promise<string[][]> {
  const values = (label: string, ...more: string[]) =>
    labelValues(ask, label, metricSelector('target_info', [...matchers, ...more]));
  const [jobs, instances, bare] = await Promise.all([values('job'), values('instance'), values('job', 'instance=""')]);
  if (jobs.length + instances.length === 0) return [];
  if (Math.max(jobs.length, instances.length) > INSTANCES_MAX) {
    const warning = `The graphs cover only ${INSTANCES_MAX} programs of OpenTelemetry. Choose a shorter range.`;
    ask.note?.({ shards: [], warnings: [warning] });
  }
  const job = oneOf('job', jobs.length > 0 ? jobs.slice(0, INSTANCES_MAX) : ['']);
  return [[job, oneOf('instance', [...instances.slice(0, INSTANCES_MAX), ...(bare.length > 0 ? [''] : [])])]];
}

async function loadPanels(ask: Ask, origin: Origin, filter: string) {
  const [links, types] = await Promise.all([findLinks(ask), metadata(ask)]);
  const direct = filter ? [[filter]] : metricMatchers(links, origin);
  const followed = (await Promise.all(direct.map((matchers) => followTargetInfo(ask, matchers)))).flat();
  const candidates = [...direct, ...followed];
  const names = await Promise.all(candidates.map((matchers) => metricNames(ask, `{${matchers.join(', ')}}`)));
  const window = windowFor(ask.range, WINDOW_MINUTES_MIN);
  const podLabel = origin.pod || origin.host ? undefined : links.pod.metrics[0]?.label;
  const sets = names.map((list) => new Set(list));
  const panels = described(inOrderOfUse([...new Set(names.flat())]), types).map((metric) => {
    const matchers = candidates[sets.findIndex((set) => set.has(metric.name))] ?? [];
    const first = firstRecipe(metric, matchers, window);
    const by = first.by || (followed.includes(matchers) ? 'job' : podLabel) || '';
    const recipe: Recipe = metric.type === 'gauge' ? { ...first, show: 'raw' } : { ...first, by };
    return { ...metric, recipe };
  });
  return { panels, namesHosts: podNoun(links) === 'host' };
}

export function RelatedMetricsPage() {
  const [pod, host, service, namespace] = ['pod', 'host', 'service', 'namespace'].map(useParam);
  const origin = { pod, host, service, namespace };
  const filter = useParam('filter');
  const name = filter || pod || host || service;
  const loaded = useLoad([origin, filter], (ask) => loadPanels(ask, origin, filter), { skip: !name });
  // Older addresses name a host in the parameter `pod`.
  const isHost = pod ? loaded.data?.namesHosts : host;
  const noun = filter ? 'Filter' : isHost ? 'Host' : pod ? 'Pod' : 'Service';
  const hosts = useLoad([name], async (ask) => hostsNamed(await findHosts(ask), name ?? '', {}), {
    skip: noun !== 'Host',
  });
  const matches = useFilter('metric');
  const { link } = useView();
  const hrefOf = (recipe: Recipe) =>
    link('graph', { 'g0.expr': queryOf(recipe), 'g0.show_exemplars': isQuantile(recipe) ? '1' : '' });
  if (!name) return <Notice tone="bad">The parameter “pod” or “service” is missing.</Notice>;
  const found = loaded.data?.panels.filter((panel) => matches(panel.name, panel.help)) ?? [];
  return (
    <>
      <div class="heading">
        <h2>
          <span class="dim">{noun}</span> <Text value={name} max={120} />
        </h2>
        {noun === 'Pod' && (
          <a class="button" href={link('ui/pod', { pod, namespace })}>
            Overview and events
          </a>
        )}
        {hosts.data?.[0] && (
          <a class="button" href={link('ui/host', { host: name })}>
            CPU, memory and disks
          </a>
        )}
        <Filter parameter="metric" label="Filter metrics" />
      </div>
      <Result of={loaded}>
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
