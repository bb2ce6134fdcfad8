// Rate, errors, p95 and log volume of each service, from the answers about spans and lines.
import { added, type Frame, grouped, total } from '../core/frame';
import { type Figure, isFailed, roundedDown, sumOf } from './groups';
import { type Label, plainValue } from './links';
import { SERVICE } from './traceql';

/** Share of errors from which a service counts as failing. */
export const FAILING_SHARE = 0.01;

export interface Service {
  name: string;
  /** Kind of the spans that count as requests. */
  kind?: string;
  rates?: (number | null)[];
  errorRates?: (number | null)[];
  requestsCount?: number;
  perSecond?: number;
  errorShare?: number;
  p95Seconds?: number;
  volumes?: (number | null)[];
  logBytes?: number;
}

export interface SpanFigures {
  /** Rates by service, kind and status. */
  rates: Frame;
  /** Counts over the range by service, kind and status. */
  counts: Figure[];
  /** p95 over the range by service and kind. */
  p95: Figure[];
}

/** Requests are a service's server spans, or else its consumer spans, or else the kind that it has most of. */
function requestKind(counts: Figure[]): string {
  const totals = [...grouped(counts, ({ labels }) => labels.kind ?? '')].map(([kind, group]) => ({
    kind,
    sum: sumOf(group),
  }));
  const kinds = totals.sort((a, b) => b.sum - a.sum).map(({ kind }) => kind);
  return ['server', 'consumer'].find((kind) => kinds.includes(kind)) ?? kinds[0] ?? '';
}

/** Leaves out a last step that is not over, because it would look like a drop. It stays if it has the only requests. */
function finished(rates: (number | null)[], { timesMs, range }: Frame): (number | null)[] {
  const before = rates.slice(0, -1);
  return (timesMs.at(-1) ?? 0) > range.endMs && total(before) > 0 ? [...before, null] : rates;
}

/** Returns the share of failed requests in each step. A step without requests is a gap. */
export const errorShares = ({ rates = [], errorRates = [] }: Service): (number | null)[] =>
  rates.map((rate, index) => (rate ? (errorRates[index] ?? 0) / rate : null));

/** Returns the curve of a quantile. Steps without spans are gaps, and so are those with spans from outside the range. */
export function quantileCurve({ series, timesMs, range }: Frame): (number | null)[] {
  const isInside = (index: number) =>
    (timesMs[index - 1] ?? 0) >= range.startMs && (timesMs[index] ?? 0) <= range.endMs;
  return (series[0]?.values ?? []).map((value, index) => (value && isInside(index) ? roundedDown(value) : null));
}

function ofSpans(name: string, counts: Figure[], { rates: frame, p95 }: SpanFigures): Service {
  const kind = requestKind(counts);
  const isRequest = ({ labels }: Pick<Figure, 'labels'>) => labels[SERVICE] === name && labels.kind === kind;
  const curves = frame.series.filter(isRequest);
  const requests = counts.filter(isRequest);
  const requestsCount = sumOf(requests);
  const quantile = p95.find(isRequest);
  return {
    name,
    kind,
    rates: finished(added(curves, frame.timesMs.length), frame),
    errorRates: added(curves.filter(isFailed), frame.timesMs.length),
    requestsCount,
    perSecond: (requestsCount * 1000) / (frame.range.endMs - frame.range.startMs),
    errorShare: sumOf(requests.filter(isFailed)) / (requestsCount || 1),
    p95Seconds: quantile && roundedDown(quantile.value),
  };
}

/** Services with the largest share of errors come first. */
export function servicesOf(spans: SpanFigures | undefined, volume: Frame | undefined, label: Label): Service[] {
  const services = new Map<string, Service>();
  for (const [name, counts] of grouped(spans?.counts ?? [], ({ labels }) => labels[SERVICE] ?? '')) {
    if (spans) services.set(name, ofSpans(name, counts, spans));
  }
  for (const [name, series] of grouped(volume?.series ?? [], ({ labels }) =>
    plainValue(label, labels[label.label] ?? ''),
  )) {
    const volumes = added(series, volume?.timesMs.length ?? 0);
    services.set(name, { name, ...services.get(name), volumes, logBytes: total(volumes) });
  }
  const named = [...services.values()].filter(({ name }) => name);
  return named.sort((a, b) => (b.errorShare ?? 0) - (a.errorShare ?? 0) || a.name.localeCompare(b.name));
}
