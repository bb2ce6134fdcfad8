// Rate, errors, p95 and log volume of each service, from the answers about spans and lines.
import { added, type Frame, grouped, type Series, total } from '../core/frame';
import type { Labels } from '../core/quote';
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
  perSecond?: number;
  errorShare?: number;
  p95Seconds?: number;
  volumes?: (number | null)[];
  logBytes?: number;
}

export interface SpanFigures {
  /** Rates by service, kind and status. */
  rates: Frame;
  stepMs: number;
  /** p95 by service and kind. */
  p95: { labels: Labels; value: number }[];
}

/** Requests are a service's server spans, or else its consumer spans, or else the kind that it has most of. */
function requestKind(series: Series[]): string {
  const totals = [...grouped(series, ({ labels }) => labels.kind ?? '')].map(([kind, group]) => ({
    kind,
    sum: total(group.map(({ values }) => total(values))),
  }));
  const kinds = totals.sort((a, b) => b.sum - a.sum).map(({ kind }) => kind);
  return ['server', 'consumer'].find((kind) => kinds.includes(kind)) ?? kinds[0] ?? '';
}

/** Leaves out a last step that is not over, because it would look like a drop. It stays if it has the only requests. */
function finished(rates: (number | null)[], { timesMs, range }: Frame): (number | null)[] {
  const before = rates.slice(0, -1);
  return (timesMs.at(-1) ?? 0) > range.endMs && total(before) > 0 ? [...before, null] : rates;
}

function ofSpans(name: string, series: Series[], { rates: frame, stepMs, p95 }: SpanFigures): Service {
  const kind = requestKind(series);
  const requests = series.filter(({ labels }) => labels.kind === kind);
  const { length } = frame.timesMs;
  const rates = added(requests, length);
  const errorRates = added(
    requests.filter(({ labels }) => labels.status === 'error'),
    length,
  );
  return {
    name,
    kind,
    rates: finished(rates, frame),
    errorRates,
    perSecond: (total(rates) * stepMs) / (frame.range.endMs - frame.range.startMs),
    errorShare: total(errorRates) / (total(rates) || 1),
    p95Seconds: p95.find(({ labels }) => labels[SERVICE] === name && labels.kind === kind)?.value,
  };
}

/** Services with the largest share of errors come first. */
export function servicesOf(spans: SpanFigures | undefined, volume: Frame | undefined, label: Label): Service[] {
  const services = new Map<string, Service>();
  for (const [name, series] of grouped(spans?.rates.series ?? [], ({ labels }) => labels[SERVICE] ?? '')) {
    if (spans) services.set(name, ofSpans(name, series, spans));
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
