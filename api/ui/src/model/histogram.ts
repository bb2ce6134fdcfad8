// Classic and native histograms as the rows of a heat map.
import { frameOf, grouped, type Points } from '../core/frame';
import type { Range } from '../core/range';
import type { Heat } from './heat';

/** Observations between two bounds at one time. */
export interface Slice {
  timeMs: number;
  low: number;
  high: number;
  value: number;
}

const ROWS_MAX = 40;
/** Two rates that are equal may differ by this share after their sums. */
const ROUNDING = 1e-9;

export const boundOf = (text: string): number => Number(text.replace(/inf$/i, 'Infinity'));

/** A series of a classic histogram counts all observations up to its label `le`, so neighbours are subtracted. */
export function classicSlices(series: Points[]): Slice[] {
  const all = series.flatMap(({ labels: { le, ...others }, points }) => {
    const histogram = JSON.stringify(others);
    const high = boundOf(le ?? 'NaN');
    return Number.isNaN(high) ? [] : points.map(([timeMs, sum]) => ({ histogram, timeMs, high, sum }));
  });
  return [...grouped(all, ({ histogram, timeMs }) => histogram + timeMs).values()].flatMap((buckets) =>
    buckets
      .sort((a, b) => a.high - b.high)
      .map(({ timeMs, high, sum }, index) => {
        const below = buckets[index - 1] ?? { high: high > 0 ? 0 : -Infinity, sum: 0 };
        const value = sum - below.sum;
        return { timeMs, low: below.high, high, value: value > sum * ROUNDING ? value : 0 };
      }),
  );
}

/** Adds the slices up. A slice that covers several rows is shared evenly, and neighbours merge if rows are too many. */
export function heatOfSlices(slices: Slice[], range: Range, stepMs: number): Heat {
  const { timesMs } = frameOf([], range, stepMs);
  const edges = [...new Set(slices.flatMap(({ low, high }) => [low, high]))].sort((a, b) => a - b);
  const indices = new Map(edges.map((edge, index) => [edge, index]));
  const gapsCount = Math.max(1, edges.length - 1);
  const merged = Math.ceil(gapsCount / ROWS_MAX);
  const buckets = Array.from({ length: Math.ceil(gapsCount / merged) }, (_, row) => ({
    low: edges[row * merged] ?? 0,
    high: edges[(row + 1) * merged] ?? edges.at(-1) ?? 0,
    values: timesMs.map(() => 0),
  }));
  for (const { timeMs, low, high, value } of slices) {
    const column = Math.ceil((timeMs - (timesMs[0] ?? 0)) / stepMs);
    const first = Math.min(indices.get(low) ?? 0, gapsCount - 1);
    const end = Math.max(indices.get(high) ?? 0, first + 1);
    for (let gap = first; gap < end && Number.isFinite(value); gap += 1) {
      const values = buckets[Math.floor(gap / merged)]?.values;
      if (values?.[column] !== undefined) values[column] += value / (end - first);
    }
  }
  return { range, timesMs, buckets };
}
