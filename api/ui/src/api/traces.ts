// Tempo's query API.
import { type Frame, frameOf } from '../core/frame';
import { type Ask, get } from '../core/http';
import { type Labels, selectorOf } from '../core/quote';
import { nsOfMs } from '../core/range';
import { attributesOf, type WirePair, type WireTrace } from '../model/otlp';
import { type Trace, traceOf } from '../model/trace';

export interface TraceHit {
  traceID: string;
  rootServiceName?: string;
  rootTraceName?: string;
  startTimeUnixNano?: string;
  durationMs?: number;
  serviceStats?: Record<string, { spanCount?: number; errorCount?: number }>;
}

/** Tempo's JSON leaves out values that are 0. */
interface WireSeries {
  labels?: WirePair[];
  value?: number | string;
  samples?: { timestampMs: string; value?: number | string }[];
}

const secondsParams = ({ range }: Ask) => ({
  start: String(Math.floor(range.startMs / 1000)),
  end: String(Math.ceil(range.endMs / 1000)),
});
const nsParams = ({ range }: Ask) => ({ start: nsOfMs(range.startMs), end: nsOfMs(range.endMs) });

export async function searchTraces(ask: Ask, query: string, limit: number): Promise<TraceHit[]> {
  const params = { ...secondsParams(ask), q: query, limit: String(limit), spss: '1' };
  const { traces } = await get<{ traces: TraceHit[] }>(ask, 'api/search', params);
  return traces.map((hit) => ({ ...hit, traceID: hit.traceID.padStart(32, '0') }));
}

/** A trace that does not exist has no spans. */
export async function traceById(ask: Ask, id: string): Promise<Trace> {
  return traceOf(id, (await get<{ trace?: WireTrace }>(ask, `api/v2/traces/${encodeURIComponent(id)}`)).trace ?? {});
}

export async function spanMetricsRange(ask: Ask, query: string, stepMs: number): Promise<Frame> {
  const params = { ...nsParams(ask), q: query, step: `${stepMs}ms` };
  const { series } = await get<{ series: WireSeries[] }>(ask, 'api/metrics/query_range', params);
  const all = series.map((one) => {
    const labels = attributesOf(one.labels);
    const points = (one.samples ?? []).map((s): [number, number] => [Number(s.timestampMs), Number(s.value ?? 0)]);
    return { name: selectorOf(labels), labels, points };
  });
  return frameOf(all, ask.range, stepMs);
}

/** Returns one value for each series, over the whole range. */
export async function spanMetrics(ask: Ask, query: string): Promise<{ labels: Labels; value: number }[]> {
  const { series } = await get<{ series: WireSeries[] }>(ask, 'api/metrics/query', { ...nsParams(ask), q: query });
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
