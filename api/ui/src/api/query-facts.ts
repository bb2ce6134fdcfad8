// Facts about the data of a query that its text does not tell: the metadata of its metrics, or the labels of its streams.
import type { Unit } from '../core/format';
import { type Ask, getData } from '../core/http';
import { useLoad } from '../core/load';
import { parsed, selectorsOf } from '../model/expression';
import { selectorIn } from '../model/logql';
import { familyOf, type Metadata } from '../model/promql';
import { unitOfQuery } from '../model/units';
import { streamLabels } from './logs';
import type { Signal } from './rules';

export interface Facts {
  metadata?: Metadata;
  streamLabels?: string[];
}

const NAMES_MAX = 8;
const STREAM_LABELS_MAX = 30;

/** Returns the metrics of a query of PromQL, or the first selector of one of LogQL. */
export function sourcesIn(signal: Signal, query: string): string[] {
  if (signal === 'logs') return query.includes('}') ? [selectorIn(query)] : [];
  const names = selectorsOf(parsed(query, signal)).flatMap(({ name }) => (name ? [name, familyOf(name)] : []));
  return [...new Set(names)].slice(0, NAMES_MAX);
}

/** Never fails. Without the facts, a unit is unknown, and the query's own graph reports the cause. */
export async function loadFacts(ask: Ask, signal: Signal, query: string): Promise<Facts> {
  const sources = sourcesIn(signal, query);
  if (signal === 'logs') {
    const labels = sources[0] ? await streamLabels(ask, sources[0]).catch(() => []) : [];
    const own = labels.filter((label) => /^(?!__)\w+$/.test(label));
    return { streamLabels: own.length <= STREAM_LABELS_MAX ? own : [] };
  }
  const load = (metric: string) => getData<Metadata>(ask, 'api/v1/metadata', { metric }).catch(() => ({}));
  return { metadata: Object.assign({}, ...(await Promise.all(sources.map(load)))) };
}

/** Returns the metadata that a query needs for its unit. It asks the node only if the names do not tell. */
export function useMetadata(signal: Signal, query: string, tenant?: string): Metadata | undefined {
  const sources = sourcesIn(signal, query);
  const isKnown = !(['number', 'rate', 'ratio'] as Unit[]).includes(unitOfQuery(signal, query));
  const load = (ask: Ask) => loadFacts({ ...ask, tenant: tenant ?? ask.tenant }, signal, query);
  const skip = signal === 'logs' || isKnown || sources.length === 0;
  return useLoad([sources, tenant], load, { skip, everyMs: 0 }).data?.metadata;
}

export const useUnit = (signal: Signal, query: string, tenant?: string): Unit =>
  unitOfQuery(signal, query, useMetadata(signal, query, tenant));
