// Options and data for uPlot.
import uPlot from 'uplot';
import { colorAt } from '../core/colors';
import { inUnit, preciseTime, UNITS, type Unit } from '../core/format';
import type { Frame, Series } from '../core/frame';

export type Shape = 'lines' | 'stacked' | 'bars';

/** The picture's content. Hooks read it anew for each drawing, so new data need no new plot. */
export interface Scene {
  frame: Frame;
  /** Values that must fit on the scale beside the series. */
  extraValues: number[];
}

const GRID = { stroke: 'rgba(133, 145, 161, 0.16)', width: 1 };
const FONT = '11px system-ui, sans-serif';
const textColor = () => getComputedStyle(document.documentElement).getPropertyValue('--dim');
export const AXIS = { stroke: textColor, font: FONT, grid: GRID, ticks: { show: false } };
/** More series than these get no areas, which would hide each other. */
const FEW_SERIES = 3;
/** More series than these get thin lines and no single points, which cost most of the time. */
const MANY_SERIES = 100;
const BYTE_STEPS = Array.from({ length: 60 }, (_, power) => 2 ** power);
const DATE_STEPS_S = [1 / 6, 0.5, 1, 3, 6, 12, 24, 48, 168, 720, 2160, 8760, 87_600, 876_000].map(
  (hours) => hours * 3600,
);
const DATE_MARGIN_S = 1800;

export const colorOf = (series: Series, index: number): string => series.color ?? colorAt(index);

/** Stacked series are drawn from the top one down, each over the one before. */
export function dataOf(frame: Frame, shape: Shape): uPlot.AlignedData {
  if (shape === 'lines') return [frame.timesMs, ...frame.series.map((series) => series.values)];
  let sums: (number | null)[] = [];
  const stacked = frame.series.map(({ values }) => {
    sums = values.map((value, index) => (value === null ? (sums[index] ?? null) : value + (sums[index] ?? 0)));
    return sums;
  });
  return [frame.timesMs, ...stacked.reverse()];
}

/** Returns the indices of points between two gaps, which a line cannot show. */
function lonePoints(plot: uPlot, seriesIndex: number): number[] {
  const values = Array.from<number | null | undefined>(plot.data[seriesIndex] ?? []);
  const isGap = (index: number) => (values[index] ?? null) === null;
  return values.flatMap((_, index) => (!isGap(index) && isGap(index - 1) && isGap(index + 1) ? [index] : []));
}

function seriesOptions(frame: Frame, shape: Shape): uPlot.Series[] {
  const { length } = frame.series;
  const all = frame.series.map((series, index): uPlot.Series => {
    const color = colorOf(series, index);
    if (shape === 'bars')
      return {
        fill: color,
        width: 0,
        points: { show: false },
        paths: uPlot.paths.bars?.({ size: [0.85, 40], align: -1 }),
      };
    if (series.dashed) return { stroke: color, width: 1.5, dash: [6, 4], points: { show: false } };
    const area = length <= FEW_SERIES ? `${color}14` : undefined;
    const points = { show: false, filter: length <= MANY_SERIES ? lonePoints : undefined, size: 5, fill: color };
    return { stroke: color, width: length <= MANY_SERIES ? 1.5 : 1, fill: shape === 'stacked' ? color : area, points };
  });
  return [{}, ...(shape === 'lines' ? all : all.reverse())];
}

function timeLabel(timeMs: number, stepMs: number, utc: boolean): string {
  const text = preciseTime(timeMs, utc);
  if (stepMs >= 28 * 86_400_000) return text.slice(0, 7);
  if (stepMs >= 86_400_000 || (stepMs >= 3_600_000 && text.slice(11, 16) === '00:00')) return text.slice(5, 10);
  return stepMs < 1000 ? text.slice(14, 21) : text.slice(11, stepMs < 60_000 ? 19 : 16);
}

export const timeAxis = (utc: boolean): uPlot.Axis => ({
  ...AXIS,
  size: 26,
  space: 60,
  values: (_, ticks, _axis, _space, stepMs) => ticks.map((tick) => timeLabel(tick, stepMs, utc)),
});

/** Options that all plots over time share. */
export const timeOptions = (utc: boolean): Partial<uPlot.Options> => ({
  ms: 1,
  tzDate: utc ? (timeMs) => uPlot.tzDate(new Date(timeMs), 'Etc/UTC') : undefined,
  padding: [8, 26, 0, 0],
  legend: { show: false },
  cursor: { y: false, points: { show: false }, drag: { x: true, y: false, setScale: false, dist: 8 } },
});

function valueAxis(unit: Unit, utc: boolean): uPlot.Axis {
  const [quantity, size] = UNITS[unit];
  const values = (length?: number) => (_: uPlot, ticks: number[]) =>
    ticks.map((tick) => inUnit(tick, unit, utc).slice(0, length));
  const axis = { ...AXIS, size: 54, space: 28, values: values() };
  if (quantity === 'timestamp')
    return {
      ...axis,
      size: 108,
      incrs: DATE_STEPS_S.map((step) => step / size),
      values: values('2026-01-31 12:00'.length),
    };
  if (unit === 'perMinute' || unit === 'bitRate') return { ...axis, size: 72 };
  if (quantity !== 'bytes' && quantity !== 'byteRate') return axis;
  return { ...axis, size: 72, ...(size === 1 && { incrs: BYTE_STEPS }) };
}

export function optionsOf(
  scene: () => Scene,
  shape: Shape,
  unit: Unit,
  utc: boolean,
): Omit<uPlot.Options, 'width' | 'height'> {
  const [quantity, size] = UNITS[unit];
  const valueRange = (_: uPlot, least: number | null, most: number | null): uPlot.Range.MinMax => {
    // An axis of dates would show nothing if it began in 1970.
    if (quantity === 'timestamp' && least !== null && most !== null) {
      const margin = Math.max(DATE_MARGIN_S / size, (most - least) * 0.08);
      return [least - margin, most + margin];
    }
    const low = Math.min(0, least ?? 0, ...scene().extraValues);
    const high = Math.max(0, most ?? 0, ...scene().extraValues);
    return [low * 1.08, high === low ? 1 : high * 1.08];
  };
  // A bar stands before its time, so the newest one would be cut at the end of the range.
  const timeRange = (): uPlot.Range.MinMax => {
    const { range, timesMs } = scene().frame;
    return [range.startMs, shape === 'bars' ? (timesMs.at(-1) ?? range.endMs) : range.endMs];
  };
  return {
    ...timeOptions(utc),
    series: seriesOptions(scene().frame, shape),
    scales: { x: { range: timeRange }, y: { range: valueRange } },
    axes: [timeAxis(utc), valueAxis(unit, utc)],
  };
}
