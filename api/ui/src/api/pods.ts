// Loads pods and their figures.
import { useMemo } from 'preact/hooks';
import type { Ask } from '../core/http';
import { type Loaded, useLoad } from '../core/load';
import type { Labels } from '../core/quote';
import { type Layout, mayNameCluster, OF_CADVISOR, OF_KUBE, type Pod, podQueries, podsOf } from '../model/pods';
import { lookbackS, TENANT } from '../model/readings';
import { labelNames, labelValues } from './metrics';
import { readAll } from './readings';

const SCOPE_LABELS_MAX = 8;

/**
 * Returns nothing for a tenant without pods. Any external label may name a cluster. Such a label is one that cAdvisor
 * and kube-state-metrics both have, with a common value.
 */
export async function findLayout(ask: Ask): Promise<Layout | undefined> {
  const all = await Promise.all(
    [OF_KUBE, OF_CADVISOR].map(async (selector) => ({ selector, names: await labelNames(ask, selector) })),
  );
  const sources = all.filter(({ names }) => names.length > 0);
  if (sources.length === 0) return undefined;
  const common = ([first = [], ...others]: string[][]) =>
    first.filter((text) => others.every((other) => other.includes(text)));
  const candidates = common(sources.map(({ names }) => names))
    .filter(mayNameCluster)
    .sort((a, b) => Number(b.includes('cluster')) - Number(a.includes('cluster')))
    .slice(0, SCOPE_LABELS_MAX);
  const shared = candidates.map(async (label) => {
    const values = await Promise.all(sources.map(({ selector }) => labelValues(ask, label, selector)));
    return common(values).length > 0 || label.includes('cluster') ? label : [];
  });
  return {
    scope: [...(ask.tenant.includes('|') ? [TENANT] : []), ...(await Promise.all(shared)).flat()],
    exported: all[0]?.names.flatMap((name) => /^exported_(.+)/.exec(name)?.[1] ?? []) ?? [],
  };
}

export interface Pods {
  layout?: Layout;
  pods: Pod[];
  /** Whether network, disk and the pods that are gone have been loaded, too. */
  isComplete: boolean;
}

/** Loads the pods with these labels in two steps, so that a large cluster shows its first rows early. */
export function usePods(wanted: Labels, lookbackSMax?: number): Loaded<Pods> {
  const queriesOf = (ask: Ask, layout: Layout) => {
    const known = ['namespace', 'pod', ...layout.scope];
    const labels = Object.fromEntries(Object.entries(wanted).filter(([name]) => known.includes(name)));
    return podQueries({ ...layout, labels }, lookbackS(ask.range, lookbackSMax));
  };
  const first = useLoad([wanted], async (ask) => {
    const layout = await findLayout(ask);
    return { layout, answers: layout && (await readAll(ask, queriesOf(ask, layout).first)) };
  });
  const layout = first.data?.layout;
  const later = useLoad([wanted, layout], async (ask) => layout && readAll(ask, queriesOf(ask, layout).later), {
    skip: !layout,
  });
  const data = useMemo(
    () =>
      first.data && {
        layout,
        pods: layout ? podsOf(layout, { ...first.data.answers, ...later.data }) : [],
        isComplete: !layout || later.data !== undefined,
      },
    [first.data, later.data],
  );
  return { data, error: first.error ?? later.error, loading: first.loading || later.loading };
}
