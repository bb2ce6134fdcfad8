// Series on one grid of times, as a chart draws them.
import type { Labels } from './quote';
import type { Range } from './range';

export interface Series {
  name: string;
  labels: Labels;
  /** One value for each time of the frame; null for a gap. */
  values: (number | null)[];
  color?: string;
  /** Whether it is a dashed line without an area, such as a threshold. */
  dashed?: boolean;
}

export interface Frame {
  range: Range;
  timesMs: number[];
  series: Series[];
}

export interface Points {
  name: string;
  labels: Labels;
  points: [timeMs: number, value: number][];
}

/** Puts each point at the nearest multiple of the step. Values that are not finite become gaps. */
export function frameOf(all: Points[], range: Range, stepMs: number): Frame {
  const firstMs = Math.floor(range.startMs / stepMs) * stepMs;
  const length = Math.ceil((range.endMs - firstMs) / stepMs) + 1;
  const series = all.map(({ name, labels, points }) => {
    const values = new Array<number | null>(length).fill(null);
    for (const [timeMs, value] of points) {
      const index = Math.round((timeMs - firstMs) / stepMs);
      if (index >= 0 && index < length && Number.isFinite(value)) values[index] = value;
    }
    return { name, labels, values };
  });
  return { range, timesMs: Array.from({ length }, (_, index) => firstMs + index * stepMs), series };
}

export const total = (values: (number | null)[]): number => values.reduce<number>((sum, v) => sum + (v ?? 0), 0);

/** Adds series time by time. A time at which all have a gap stays a gap. */
export function added(series: Series[], length: number): (number | null)[] {
  return Array.from({ length }, (_, index) => {
    const values = series.map((one) => one.values[index] ?? null);
    return values.every((value) => value === null) ? null : total(values);
  });
}

/** Groups items in the order of their first appearance. */
export function grouped<T>(items: T[], keyOf: (item: T) => string): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const item of items) {
    const key = keyOf(item);
    const group = groups.get(key);
    if (group) group.push(item);
    else groups.set(key, [item]);
  }
  return groups;
}
