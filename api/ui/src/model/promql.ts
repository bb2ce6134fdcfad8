// The types of metrics, and a useful first query for each type.
import type { Frame } from '../core/frame';
import { type Range, stepMsOf } from '../core/range';
import { type Recipe, type Show, WINDOW_DEFAULT } from './recipe';

export const TYPES = ['counter', 'gauge', 'histogram', 'summary', 'info'] as const;
type MetricType = (typeof TYPES)[number];

export type Metadata = Record<string, { type: string; help: string; unit?: string }[]>;

export interface Metric {
  name: string;
  type: MetricType;
  help: string;
}

/** Metrics that explain most incidents, in the order in which the page shows them. */
const FIRST = [/memory_(working_set|usage)|resident_memory/, /memory/, /cpu/, /_bucket$/];
const SHOWS: Record<MetricType, Show> = {
  counter: 'rate',
  gauge: 'avg',
  histogram: 'p95',
  summary: 'max',
  info: 'count',
};
const POINTS = 120;

export const familyOf = (name: string): string => name.replace(/_(bucket|count|sum|total)$/, '');

/** Many senders have no metadata, and then the names decide. */
function typeOf(name: string, names: Set<string>, declared?: string): MetricType {
  const hasSumAndCount = names.has(`${familyOf(name)}_sum`) && names.has(`${familyOf(name)}_count`);
  if (name.endsWith('_info')) return 'info';
  if (declared === 'gauge' || declared === 'counter') return declared;
  if (name.endsWith('_bucket')) return 'histogram';
  if (name.endsWith('_total') || (hasSumAndCount && name !== familyOf(name))) return 'counter';
  if (declared === 'histogram' || names.has(`${name}_bucket`)) return 'histogram';
  return declared === 'summary' || hasSumAndCount ? 'summary' : 'gauge';
}

/** Adds type and help. It leaves out the sums of histograms and the start times of alerts. */
export function described(names: string[], metadata: Metadata): Metric[] {
  const all = new Set(names);
  const isSum = (name: string) => name.endsWith('_sum') && all.has(`${familyOf(name)}_bucket`);
  return names
    .filter((name) => !isSum(name) && name !== 'ALERTS_FOR_STATE')
    .map((name) => {
      const own = metadata[name]?.[0];
      return { name, type: typeOf(name, all, own?.type), help: (own ?? metadata[familyOf(name)]?.[0])?.help ?? '' };
    });
}

/** Returns a window for rates that leaves out no samples between two points of a graph. */
export const windowFor = (range: Range, minutesMin = 5): string =>
  `${Math.max(minutesMin, Math.ceil(stepMsOf(range, POINTS) / 60_000))}m`;

export function firstRecipe({ name, type }: Metric, matchers: string[] = [], window = WINDOW_DEFAULT): Recipe {
  const show = type === 'gauge' && /_bytes$|^ALERTS$/.test(name) ? 'sum' : SHOWS[type];
  return { metric: name, matchers, show, by: type === 'summary' ? 'quantile' : '', window };
}

/** Puts memory and CPU first. */
export function inOrderOfUse(metrics: string[]): string[] {
  const rank = (metric: string) => [...FIRST, /./].findIndex((pattern) => pattern.test(metric));
  return [...metrics].sort((a, b) => rank(a) - rank(b) || a.localeCompare(b));
}

/** Names each series by the values of the labels in which the series differ, for a legend. */
export function withShortNames(frame: Frame, { by, show }: Recipe): Frame {
  const all = frame.series.map(({ labels }) => labels);
  const names = [...new Set(all.flatMap(Object.keys))].filter(
    (name) => name === by || all.some((labels) => labels[name] !== all[0]?.[name]),
  );
  const series = frame.series.map((one) => {
    const name = names.map((label) => one.labels[label] ?? '(none)').join(', ');
    return { ...one, name: name || (show === 'raw' ? 'value' : show) };
  });
  return { ...frame, series };
}
