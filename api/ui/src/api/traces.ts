// Tempo's query API.
import { type Frame, frameOf } from '../core/frame';
import { type Ask, get } from '../core/http';
import { type Labels, selectorOf } from '../core/quote';
import { msOfNs, nsOfMs } from '../core/range';
import type { Figure } from '../model/groups';
import { attributesOf, type WirePair, type WireTrace } from '../model/otlp';
import { type Trace, traceOf } from '../model/trace';
import { piped } from '../model/traceql';

export interface TraceHit {
  traceID: string;
  rootServiceName?: string;
  rootTraceName?: string;
  startTimeUnixNano?: string;
  durationMs?: number;
  serviceStats?: Record<string, { spanCount?: number; errorCount?: number }>;
  spanSets?: { spans?: WireSpanHit[] }[];
}

interface WireSpanHit {
  spanID?: string;
  name?: string;
  startTimeUnixNano?: string;
  durationNanos?: string;
  attributes?: WirePair[];
}

export interface SpanHit {
  traceId: string;
  id?: string;
  name?: string;
  startMs: number;
  seconds: number;
  /** Fields by their names without a scope. */
  attributes: Labels;
}

/** Tempo's JSON leaves out values that are 0. */
interface WireSeries {
  labels?: WirePair[];
  value?: number | string;
  samples?: { timestampMs: string; value?: number | string }[];
}

/** The node marks a longer answer as partial, and the page says so. */
const SERIES_MAX = 10_000;

const secondsParams = ({ range }: Ask) => ({
  start: String(Math.floor(range.startMs / 1000)),
  end: String(Math.ceil(range.endMs / 1000)),
});
const metricsParams = ({ range }: Ask) => ({
  start: nsOfMs(range.startMs),
  end: nsOfMs(range.endMs),
  maxSeries: String(SERIES_MAX),
});

export async function searchTraces(ask: Ask, query: string, limit: number): Promise<TraceHit[]> {
  const params = { ...secondsParams(ask), q: query, limit: String(limit), spss: '1' };
  const { traces } = await get<{ traces: TraceHit[] }>(ask, 'api/search', params);
  return traces.map((hit) => ({ ...hit, traceID: hit.traceID.padStart(32, '0') }));
}

/** Returns one matching span of each of the newest traces, with some fields. */
export async function searchSpans(ask: Ask, query: string, fields: string[], limit: number): Promise<SpanHit[]> {
  const hits = await searchTraces(ask, piped(query, `select(${fields.join(', ')})`), limit);
  return hits.flatMap(({ traceID, spanSets }) =>
    (spanSets?.[0]?.spans ?? []).map((span) => ({
      traceId: traceID,
      id: span.spanID,
      name: span.name,
      startMs: msOfNs(span.startTimeUnixNano ?? '0'),
      seconds: Number(span.durationNanos ?? 0) / 1e9,
      attributes: attributesOf(span.attributes),
    })),
  );
}

/** A trace that does not exist has no spans. */
export async function traceById(ask: Ask, id: string): Promise<Trace> {
  return traceOf(id, (await get<{ trace?: WireTrace }>(ask, `api/v2/traces/${encodeURIComponent(id)}`)).trace ?? {});
}

export async function spanMetricsRange(ask: Ask, query: string, stepMs: number): Promise<Frame> {
  const params = { ...metricsParams(ask), q: query, step: `${stepMs}ms` };
  const { series } = await get<{ series: WireSeries[] }>(ask, 'api/metrics/query_range', params);
  const all = series.map((one) => {
    const labels = attributesOf(one.labels);
    const points = (one.samples ?? []).map((s): [number, number] => [Number(s.timestampMs), Number(s.value ?? 0)]);
    return { name: selectorOf(labels), labels, points };
  });
  return frameOf(all, ask.range, stepMs);
}

/** Returns one value for each series, over the whole range. */
export async function spanMetrics(ask: Ask, query: string): Promise<Figure[]> {
  const { series } = await get<{ series: WireSeries[] }>(ask, 'api/metrics/query', { ...metricsParams(ask), q: query });
  return series.map((one) => ({ labels: attributesOf(one.labels), value: Number(one.value ?? 0) }));
}

export async function tagScopes(ask: Ask): Promise<{ name: string; tags?: string[] }[]> {
  type Answer = { scopes?: { name: string; tags?: string[] }[] };
  return (await get<Answer>(ask, 'api/v2/search/tags', secondsParams(ask))).scopes ?? [];
}

export async function tagValues(ask: Ask, tag: string, query?: string): Promise<string[]> {
  const path = `api/v2/search/tag/${encodeURIComponent(tag)}/values`;
  const answer = await get<{ tagValues?: { value?: string }[] }>(ask, path, { ...secondsParams(ask), q: query });
  return (answer.tagValues ?? []).flatMap(({ value }) => value ?? []).sort();
}
