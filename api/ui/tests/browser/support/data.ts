// Data that the tests send to their nodes.
import { until } from './nodes';

type Labels = Record<string, string>;
/** A `Node`, or the node of the real data. */
type Receiver = { url: string };

export interface TestSpan {
  id: number;
  parent?: number;
  name: string;
  /** Times since the start of the trace. */
  startMs: number;
  endMs: number;
}

export const nsAgo = (agoMs: number): bigint => BigInt(Date.now() - agoMs) * 1_000_000n;

export const attributes = (labels: Labels) =>
  Object.entries(labels).map(([key, stringValue]) => ({ key, value: { stringValue } }));

export function post(node: Receiver, tenant: string, path: string, document: object): Promise<Response> {
  const headers = { 'content-type': 'application/json', 'x-scope-orgid': tenant };
  return fetch(`${node.url}/${path}`, { method: 'POST', headers, body: JSON.stringify(document) });
}

/** Repeats a request as an agent does, because a busy node may ask for that. */
export async function store(node: Receiver, tenant: string, path: string, document: object): Promise<void> {
  await until(`${path} to take data`, async () => {
    const response = await post(node, tenant, path, document);
    if (!response.ok) throw new Error(await response.text());
    return true;
  });
}

/** Sends lines whose times are one nanosecond apart. */
export function pushLines(
  node: Receiver,
  tenant: string,
  stream: Labels,
  lines: string[],
  firstNs = nsAgo(1),
): Promise<void> {
  const values = lines.map((line, index) => [String(firstNs + BigInt(index)), line]);
  return store(node, tenant, 'loki/api/v1/push', { streams: [{ stream, values }] });
}

/** Sends lines as Loki's API takes them: each with its time, and perhaps with structured metadata. */
export function pushStreams(
  node: Receiver,
  tenant: string,
  streams: { stream: Labels; values: [timeNs: string, line: string, metadata?: Labels][] }[],
): Promise<void> {
  return store(node, tenant, 'loki/api/v1/push', { streams });
}

export function pushTrace(
  node: Receiver,
  tenant: string,
  traceId: string,
  resource: Labels,
  all: TestSpan[],
): Promise<void> {
  const startNs = nsAgo(20_000);
  const hex = (id: number) => id.toString(16).padStart(16, '0');
  const spans = all.map(({ id, parent, name, startMs, endMs }) => ({
    traceId,
    spanId: hex(id),
    parentSpanId: parent ? hex(parent) : undefined,
    name,
    kind: 2,
    startTimeUnixNano: String(startNs + BigInt(startMs * 1e6)),
    endTimeUnixNano: String(startNs + BigInt(endMs * 1e6)),
  }));
  return store(node, tenant, 'v1/traces', {
    resourceSpans: [{ resource: { attributes: attributes(resource) }, scopeSpans: [{ spans }] }],
  });
}

/** Sends a trace in which each span has ten children. */
export function pushLargeTrace(node: Receiver, tenant: string, traceId: string, spansCount: number): Promise<void> {
  const spans = Array.from({ length: spansCount }, (_, index) => ({
    id: index + 1,
    parent: index === 0 ? undefined : Math.ceil(index / 10),
    // Each name makes series of span metrics.
    name: `step ${index % 20}`,
    startMs: index,
    endMs: index === 0 ? spansCount : index + 50,
  }));
  return pushTrace(node, tenant, traceId, { 'service.name': 'batch' }, spans);
}

/** Sends series of a gauge with a sample each minute, up to now. */
export function pushGauge(
  node: Receiver,
  tenant: string,
  name: string,
  series: Labels[],
  samplesCount = 1,
): Promise<void> {
  const nowNs = nsAgo(1000);
  const dataPoints = series.flatMap((labels, index) =>
    Array.from({ length: samplesCount }, (_, minute) => ({
      attributes: attributes(labels),
      timeUnixNano: String(nowNs - BigInt((samplesCount - 1 - minute) * 60e9)),
      asDouble: index + 1 + 20 * Math.sin(index + minute) ** 2,
    })),
  );
  return store(node, tenant, 'v1/metrics', {
    resourceMetrics: [{ scopeMetrics: [{ metrics: [{ name, gauge: { dataPoints } }] }] }],
  });
}

export const numbered = (prefix: string, length: number): string[] =>
  Array.from({ length }, (_, index) => `${prefix} ${index + 1}`);

/** Sends a histogram of seconds, as a classic and a native one. Each second adds 3 to (1, 2] and 1 to (2, 4]. */
export function pushHistograms(node: Receiver, tenant: string, classic: string, native: string): Promise<void> {
  const nowNs = nsAgo(1000);
  const points = (buckets: (counts: number[]) => object) => ({
    aggregationTemporality: 2,
    dataPoints: Array.from({ length: 80 }, (_, index) => ({
      timeUnixNano: String(nowNs - BigInt((79 - index) * 30e9)),
      count: 120 * index,
      sum: 225 * index,
      ...buckets([90 * index, 30 * index]),
    })),
  });
  const histogram = points((counts) => ({ explicitBounds: [1, 2, 4], bucketCounts: [0, ...counts, 0] }));
  const exponentialHistogram = points((bucketCounts) => ({ scale: 0, positive: { offset: 0, bucketCounts } }));
  const metrics = [
    { name: classic, description: 'Time of a job.', histogram },
    { name: native, description: 'Time in the queue.', exponentialHistogram },
  ];
  return store(node, tenant, 'v1/metrics', { resourceMetrics: [{ scopeMetrics: [{ metrics }] }] });
}
