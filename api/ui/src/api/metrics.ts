// Prometheus' query API.
import { type Frame, frameOf, type Points } from '../core/frame';
import { type Ask, getData } from '../core/http';
import { type Labels, selectorOf } from '../core/quote';
import { stepMsOf } from '../core/range';
import type { CsvSeries } from '../model/csv';
import type { Heat } from '../model/heat';
import { boundOf, classicSlices, heatOfSlices, type Slice } from '../model/histogram';
import { described, type Metadata, type Metric } from '../model/promql';

type Sample = [timeS: number, value: string];
type WireBucket = [openEnds: number, low: string, high: string, count: string];
type HistogramSample = [timeS: number, histogram: { count: string; sum: string; buckets?: WireBucket[] }];

/** A series of a matrix or a vector. Loki answers in the same form. */
export interface WireSeries {
  metric: Labels;
  values?: Sample[];
  value?: Sample;
  histograms?: HistogramSample[];
  histogram?: HistogramSample;
}

export interface Row extends CsvSeries {
  value: string;
}

export interface Exemplar {
  seriesLabels: Labels;
  labels: Labels;
  value: number;
  timeMs: number;
}

const POINTS = 240;
const HEAT_POINTS = 90;
const NATIVE_MARK = ' (count)';
export const NAMES_MAX = 10_000;

export const rangeParams = ({ range }: Ask) => ({
  start: String(range.startMs / 1000),
  end: String(range.endMs / 1000),
});

/** A native histogram is drawn by its count. */
export function pointsOf(series: WireSeries): Points {
  const counts = (series.histograms ?? []).map(([timeS, histogram]): Sample => [timeS, histogram.count]);
  const samples = [...(series.values ?? (series.value ? [series.value] : [])), ...counts];
  const name = selectorOf(series.metric) + (counts.length > 0 ? NATIVE_MARK : '');
  return { name, labels: series.metric, points: samples.map(([timeS, value]) => [timeS * 1000, Number(value)]) };
}

export const hasNativeHistograms = ({ series }: Frame): boolean =>
  series.some(({ name }) => name.endsWith(NATIVE_MARK));

async function matrixFrom(ask: Ask, query: string, firstMs: number, stepMs: number): Promise<WireSeries[]> {
  const params = { ...rangeParams(ask), start: String(firstMs / 1000), query, step: String(stepMs / 1000) };
  return (await getData<{ result: WireSeries[] }>(ask, 'api/v1/query_range', params)).result;
}

const nativeSlices = ([timeS, { buckets = [] }]: HistogramSample): Slice[] =>
  buckets.map(([, low, high, count]) => ({
    timeMs: timeS * 1000,
    low: boundOf(low),
    high: boundOf(high),
    value: Number(count),
  }));

/** Adds up the buckets of all classic and native histograms in a query's answer. */
export async function queryHeat(ask: Ask, query: string): Promise<Heat> {
  const stepMs = stepMsOf(ask.range, HEAT_POINTS);
  const series = await matrixFrom(ask, query, Math.floor(ask.range.startMs / stepMs) * stepMs, stepMs);
  if (series.length > 0 && !series.some(({ metric, histograms }) => metric.le || histograms)) {
    throw new Error('A heat map needs native histograms, or series with the label le. Choose the tab Graph.');
  }
  const native = series.flatMap(({ histograms = [] }) => histograms.flatMap(nativeSlices));
  return heatOfSlices([...classicSlices(series.map(pointsOf)), ...native], ask.range, stepMs);
}

/**
 * Evaluates a query at the multiples of the step, so that a curve keeps its shape from one refresh to the next.
 * The last point is at the very end of the range, because a sample that was just sent must show at once.
 */
export async function queryRange(ask: Ask, query: string, stepMs = stepMsOf(ask.range, POINTS)): Promise<Frame> {
  const { startMs, endMs } = ask.range;
  const from = async (firstMs: number) => (await matrixFrom(ask, query, firstMs, stepMs)).map(pointsOf);
  const [steps, ends] = await Promise.all([from(Math.floor(startMs / stepMs) * stepMs), from(endMs)]);
  const lastStepMs = Math.ceil(endMs / stepMs) * stepMs;
  const byName = new Map(steps.map((series) => [series.name, series]));
  for (const end of ends) {
    const last = end.points.map(([, value]): [number, number] => [lastStepMs, value]);
    byName.set(end.name, { ...end, points: [...(byName.get(end.name)?.points ?? []), ...last] });
  }
  const frame = frameOf([...byName.values()], ask.range, stepMs);
  return { ...frame, timesMs: frame.timesMs.map((timeMs) => Math.min(timeMs, endMs)) };
}

/** Evaluates a query at the end of the range. */
export async function queryInstant(ask: Ask, query: string): Promise<Row[]> {
  type Answer =
    { resultType: 'vector' | 'matrix'; result: WireSeries[] } | { resultType: 'scalar' | 'string'; result: Sample };
  const answer = await getData<Answer>(ask, 'api/v1/query', { query, time: rangeParams(ask).end });
  if (answer.resultType !== 'vector' && answer.resultType !== 'matrix') {
    const value = String(answer.result[1]);
    return [{ labels: {}, value, samples: [[ask.range.endMs, value]] }];
  }
  const text = ([, value]: Sample | HistogramSample) =>
    typeof value === 'string' ? value : `count ${value.count}, sum ${value.sum}`;
  return answer.result.map((series) => {
    const single = series.value ?? series.histogram;
    const many = [...(series.values ?? []), ...(series.histograms ?? [])];
    const value = single ? text(single) : many.map((sample) => `${text(sample)} @${sample[0]}`).join('\n');
    const samples = (single ? [single] : many).map((one): [number, string] => [Math.round(one[0] * 1000), text(one)]);
    return { labels: series.metric, value, samples };
  });
}

/** Returns the exemplars of a query, those with the largest values first. */
export async function queryExemplars(ask: Ask, query: string): Promise<Exemplar[]> {
  type Answer = { seriesLabels: Labels; exemplars: { labels: Labels; value: string; timestamp: number }[] }[];
  const answer = await getData<Answer | undefined>(ask, 'api/v1/query_exemplars', { ...rangeParams(ask), query });
  const all = (answer ?? []).flatMap(({ seriesLabels, exemplars }) =>
    exemplars.map(({ labels, value, timestamp }) => ({
      seriesLabels,
      labels,
      value: Number(value),
      timeMs: Math.round(timestamp * 1000),
    })),
  );
  return all.filter((exemplar) => Number.isFinite(exemplar.value)).sort((a, b) => b.value - a.value);
}

export async function labelValues(ask: Ask, label: string, selector?: string): Promise<string[]> {
  const params = { ...rangeParams(ask), 'match[]': selector, limit: String(NAMES_MAX) };
  return (await getData<string[] | null>(ask, `api/v1/label/${encodeURIComponent(label)}/values`, params)) ?? [];
}

export async function labelNames(ask: Ask, selector?: string): Promise<string[]> {
  const params = { ...rangeParams(ask), 'match[]': selector, limit: String(NAMES_MAX) };
  return (await getData<string[] | null>(ask, 'api/v1/labels', params)) ?? [];
}

export const metricNames = (ask: Ask, selector?: string): Promise<string[]> => labelValues(ask, '__name__', selector);

export const metadata = (ask: Ask): Promise<Metadata> => getData(ask, 'api/v1/metadata', { limit: String(NAMES_MAX) });

export async function listMetrics(ask: Ask, selector?: string): Promise<{ metrics: Metric[]; isCut: boolean }> {
  const [names, known] = await Promise.all([metricNames(ask, selector), metadata(ask)]);
  return { metrics: described(names, known), isCut: names.length >= NAMES_MAX };
}
