// The heat map of TraceQL's `histogram_over_time(duration)`, whose buckets end at powers of two in nanoseconds.
import { added, type Frame, grouped } from '../core/frame';
import type { Cell, Heat } from './heat';

const nsOf = (seconds: number) => Math.round(seconds * 1e9);
const powerOf = (seconds: number) => Math.round(Math.log2(seconds * 1e9));
const boundsOf = (power: number) => ({ low: 2 ** (power - 1) / 1e9, high: 2 ** power / 1e9 });

/** The answer leaves out empty buckets. They get rows, so that outliers stand apart. */
export function durationsOf({ range, timesMs, series }: Frame): Heat {
  const byPower = grouped(series, ({ labels }) => String(powerOf(Number(labels.__bucket))));
  const powers = [...byPower.keys()].map(Number);
  const min = Math.min(...powers);
  const buckets = Array.from({ length: Math.max(...powers) - min + 1 }, (_, row) => ({
    ...boundsOf(min + row),
    values: added(byPower.get(String(min + row)) ?? [], timesMs.length),
  }));
  return { range, timesMs, buckets };
}

export const cellText = ({ startMs, endMs, high }: Cell): string => `${startMs}-${endMs}-${powerOf(high)}`;

export function parseCell(text: string): Cell | undefined {
  const [, startMs = 0, endMs = 0, power = 0] =
    /^(\d{1,13})-(\d{1,13})-([1-5]?\d|6[0-2])$/.exec(text)?.map(Number) ?? [];
  return startMs < endMs ? { startMs, endMs, ...boundsOf(power) } : undefined;
}

export const cellCondition = ({ low, high }: Cell): string =>
  `duration > ${nsOf(low)}ns && duration <= ${nsOf(high)}ns`;
