// Loki's query API.
import { type Frame, frameOf } from '../core/frame';
import { type Ask, getData } from '../core/http';
import type { Labels } from '../core/quote';
import { addNs, compareNs, nsOfMs, stepMsOf } from '../core/range';
import { type Line, lineOf, withUniqueIds } from '../model/line';
import { pointsOf, type WireSeries } from './metrics';

interface WireStream {
  stream: Labels;
  values: [timeNs: string, text: string, labels?: { structuredMetadata?: Labels; parsed?: Labels }][];
}

export interface Pattern {
  pattern: string;
  level: string;
  samples: [timeS: number, count: number][];
}

export interface LinesRequest {
  query: string;
  limit: number;
  forward?: boolean;
  /** Bounds that replace those of the range. The end is not included. */
  startNs?: string;
  endNs?: string;
}

const POINTS = 240;
const VOLUMES_MAX = 500;

const rangeParams = ({ range }: Ask) => ({ start: nsOfMs(range.startMs), end: nsOfMs(range.endMs) });

/** Returns lines in the order of their direction. */
export async function queryLines(ask: Ask, { query, limit, forward, startNs, endNs }: LinesRequest): Promise<Line[]> {
  const { start, end } = rangeParams(ask);
  const direction = forward ? 'forward' : 'backward';
  const params = { query, limit: String(limit), direction, start: startNs ?? start, end: endNs ?? end };
  const headers = { 'x-loki-response-encoding-flags': 'categorize-labels' };
  const { result } = await getData<{ result: WireStream[] }>(ask, 'loki/api/v1/query_range', params, headers);
  const lines = result.flatMap(({ stream, values }) =>
    values.map(([timeNs, text, more]) => lineOf(timeNs, text, stream, more?.structuredMetadata ?? {}, more?.parsed)),
  );
  return withUniqueIds(lines).sort((a, b) => compareNs(a.timeNs, b.timeNs) * (forward ? 1 : -1));
}

export async function queryLogMetrics(ask: Ask, query: string, stepMs = stepMsOf(ask.range, POINTS)): Promise<Frame> {
  const params = { ...rangeParams(ask), query, step: String(stepMs / 1000) };
  const { result } = await getData<{ result: WireSeries[] }>(ask, 'loki/api/v1/query_range', params);
  return frameOf(result.map(pointsOf), ask.range, stepMs);
}

/** Runs a query that counts lines over the whole range. The largest count comes first. */
export async function countLines(
  ask: Ask,
  queryOver: (rangeMs: number) => string,
): Promise<{ labels: Labels; lines: number }[]> {
  // A window includes its end but not its start, and a list of lines does the opposite.
  const params = { query: queryOver(ask.range.endMs - ask.range.startMs), time: addNs(rangeParams(ask).end, -1) };
  const { result } = await getData<{ result: WireSeries[] }>(ask, 'loki/api/v1/query', params);
  return result
    .map(({ metric, value }) => ({ labels: metric, lines: Number(value?.[1]) }))
    .sort((a, b) => b.lines - a.lines);
}

/** Returns the bytes of lines in each step, by the values of one label. The index has them, so no line is read. */
export async function volumeBy(ask: Ask, label: string, query: string, stepMs: number): Promise<Frame> {
  const params = {
    ...rangeParams(ask),
    query,
    targetLabels: label,
    step: String(stepMs / 1000),
    limit: String(VOLUMES_MAX),
  };
  const { result } = await getData<{ result: WireSeries[] }>(ask, 'loki/api/v1/index/volume_range', params);
  // The last step ends with the range. Its bytes belong to the next multiple of the step, and not to the nearest one.
  const series = result.map(pointsOf).map((one) => ({
    ...one,
    points: one.points.map(([timeMs, value]): [number, number] => [Math.ceil(timeMs / stepMs) * stepMs, value]),
  }));
  return frameOf(series, ask.range, stepMs);
}

export async function patterns(ask: Ask, selector: string, stepMs: number): Promise<Pattern[]> {
  const params = { ...rangeParams(ask), query: selector, step: String(stepMs / 1000) };
  return (await getData<Pattern[] | null>(ask, 'loki/api/v1/patterns', params)) ?? [];
}

export async function streamLabels(ask: Ask, query?: string): Promise<string[]> {
  return (await getData<string[] | null>(ask, 'loki/api/v1/labels', { ...rangeParams(ask), query })) ?? [];
}

export async function streamLabelValues(ask: Ask, label: string): Promise<string[]> {
  const path = `loki/api/v1/label/${encodeURIComponent(label)}/values`;
  return (await getData<string[] | null>(ask, path, rangeParams(ask))) ?? [];
}
