// Expressions that show a metric in a useful way, judged by its name.
import type { Unit } from '../core/format';
import { metricSelector } from '../core/quote';

export interface Panel {
  metric: string;
  title: string;
  query: string;
  unit: Unit;
}

const SERIES_MAX = 20;
/** Metrics that explain most incidents, in the order in which the page shows them. */
const FIRST = [/memory_(working_set|usage)|resident_memory/, /memory/, /cpu/, /_bucket$/];

export function unitOf(metric: string): Unit {
  if (/_bytes(_bucket)?$/.test(metric)) return 'bytes';
  if (metric.endsWith('_bytes_total')) return 'byteRate';
  if (/(_seconds|_latency)_bucket$|duration_seconds$/.test(metric)) return 'seconds';
  return /_(total|count)$/.test(metric) && !metric.endsWith('_seconds_total') ? 'rate' : 'number';
}

/** `isNative` tells a native histogram from a gauge, because their names look alike. */
export function panelOf(metric: string, matchers: string[], window: string, isNative = false): Panel {
  const selector = metricSelector(metric, matchers);
  const rate = `rate(${selector}[${window}])`;
  const panel = { metric, title: metric, unit: unitOf(metric) };
  if (isNative || metric.endsWith('_bucket')) {
    const query = `histogram_quantile(0.95, sum ${isNative ? '' : 'by (le) '}(${rate}))`;
    return { ...panel, title: `${metric.replace(/_bucket$/, '')}, p95`, query };
  }
  if (/_(total|count)$/.test(metric)) return { ...panel, title: `${metric}, rate`, query: `sum(${rate})` };
  return { ...panel, query: matchers.length > 0 ? `topk(${SERIES_MAX}, ${selector})` : selector };
}

/** Puts memory and CPU first, and leaves out the sums of histograms and the start times of alerts. */
export function inOrderOfUse(metrics: string[]): string[] {
  const all = new Set(metrics);
  const rank = (metric: string) => [...FIRST, /./].findIndex((pattern) => pattern.test(metric));
  const isSum = (metric: string) => metric.endsWith('_sum') && all.has(metric.replace(/_sum$/, '_bucket'));
  const shown = metrics.filter((metric) => !isSum(metric) && metric !== 'ALERTS_FOR_STATE');
  return shown.sort((a, b) => rank(a) - rank(b) || a.localeCompare(b));
}
