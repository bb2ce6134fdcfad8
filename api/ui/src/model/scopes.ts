// The ways to divide a query into alerts: one for each series, one for each value of some labels, or one for all.
import type { Signal } from '../api/rules';
import { UNITS } from '../core/format';
import { type Expression, isAggregation, labelsOf, nodesOf, operandOf, parsed, selectorsOf } from './expression';
import { isCount } from './gaps';
import type { Metadata } from './promql';
import { aggregated } from './recipe';
import { unitOfQuery } from './units';

export interface Scope {
  name: string;
  query: string;
}

/** Aggregations whose grouping can change without a change of their meaning. */
export const TOTALS = new Map(Object.entries({ sum: 'sum', avg: 'average', min: 'minimum', max: 'maximum' }));

/** Names the thing that each alert is about. */
export function eachOf(labels?: string[]): string {
  if (!labels) return 'series';
  if (labels.length > 1) return `combination of ${labels.slice(0, -1).join(', ')} and ${labels.at(-1)}`;
  return labels.join().replace(/^service_name$/, 'service');
}

interface Regrouping {
  operator: string;
  /** Returns the query with one series for each value of the labels. Without labels, it merges no series. */
  by(labels?: string[]): string;
}

/** A query with several selectors keeps its grouping, because its parts might no longer match. */
function regrouping(root: Expression, signal: Signal, query: string): Regrouping | undefined {
  const nodes = nodesOf(root);
  const [total, ...more] = nodes.filter((node) => isAggregation(node) || node.grouping || /^\w+k$/.test(node.name));
  if (selectorsOf(root).length !== 1 || more.length > 0 || (total && !TOTALS.has(total.name))) return undefined;
  if (!total && signal === 'logs' && !isCount(root, signal)) return undefined;
  const buckets = nodes.find(({ name }) => name === 'histogram_quantile')?.args[1];
  const target = total ?? buckets ?? root;
  const inner = total?.args[0] ?? target;
  const addsUp = buckets || !['seconds', 'share', 'timestamp'].includes(UNITS[unitOfQuery(signal, query)][0]);
  const operator = total?.name ?? (addsUp ? 'sum' : 'avg');
  const bound =
    buckets && nodesOf(buckets).includes(target) && selectorsOf(root)[0]?.name.endsWith('_bucket') ? ['le'] : [];
  const by = (labels?: string[]) =>
    query.slice(0, target.start) +
    (labels ? aggregated(operator, [...bound, ...labels], inner.text) : operandOf(inner)) +
    query.slice(target.start + target.text.length);
  return { operator, by };
}

/** Returns the choices for a query. One of them is the query itself. */
export function scopesOf(signal: Signal, query: string, streamLabels: string[] = []): Scope[] {
  const root = parsed(query, signal);
  if (!root) return [];
  const own = labelsOf(root);
  const change = regrouping(root, signal, query);
  const keyOf = (labels?: string[]) => labels?.toSorted().join();
  const nameOf = (labels?: string[]) => {
    if (labels?.length !== 0)
      return `One for each ${labels && labels.length > 1 && keyOf(labels) === keyOf(streamLabels) ? 'stream' : eachOf(labels)}`;
    const isPlain = !change || change.operator === 'sum';
    return isPlain
      ? `One for all ${signal === 'logs' ? 'lines' : 'series'} together`
      : `One for the ${TOTALS.get(change.operator)} of all series`;
  };
  // A series of LogQL also has the fields of its lines as labels, so a stream is the finest useful choice.
  const offered = signal === 'logs' ? [streamLabels, ['service_name'], []] : [undefined, []];
  const choices = new Map((change ? [...offered, own] : [own]).map((labels) => [keyOf(labels), labels]));
  return [...choices].map(([key, labels]) => ({
    name: nameOf(labels),
    query: change && key !== keyOf(own) ? change.by(labels) : query,
  }));
}

/** Returns the series of a gauge if the query merges all of them. In a total, one full disk would go unnoticed. */
export function gaugeIn(query: string, metadata: Metadata): string | undefined {
  const root = parsed(query, 'metrics');
  const [inner] = root?.args ?? [];
  if (!root || !TOTALS.has(root.name) || root.grouping || inner?.kind !== 'selector') return undefined;
  const isGauge = metadata[inner.name]?.[0]?.type === 'gauge' || !/_(total|count|sum|bucket)$/.test(inner.name);
  return isGauge ? inner.text : undefined;
}
