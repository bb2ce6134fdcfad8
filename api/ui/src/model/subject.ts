// Subjects of Explain, as parameters of its page and of its route.
import { type Labels, masked } from '../core/quote';
import { METRICS_STAGE } from './traceql';

export const EXPLAIN_PATH = 'ui/explain';
export const KINDS = {
  service: 'Service',
  alert: 'Alert',
  promql: 'PromQL',
  logql: 'LogQL',
  traceql: 'TraceQL',
} as const;
export type Kind = keyof typeof KINDS;
/** One kind with its text. A link may also replace the page's tenant and range. */
export type Subject = { [name in Kind | 'tenant' | 'from' | 'to']?: string } & { label?: string[] };

export const kindsIn = (params: URLSearchParams): Kind[] =>
  (Object.keys(KINDS) as Kind[]).filter((kind) => params.get(kind));

/** Whether the node chooses the range, because only it knows the start of the alert. */
export const isSinceAlert = (path: string, params: URLSearchParams): boolean =>
  path === EXPLAIN_PATH && params.has('alert') && !params.has('from') && !params.has('to');

export const alertSubject = (alert: string, { alertname: _, ...labels }: Labels): Subject => ({
  alert,
  label: Object.entries(labels).map((pair) => pair.join('=')),
});

/** Returns the spans behind a search or a graph. All spans of a service differ from others only by that service. */
export function spansSubject(query: string): Subject {
  const traceql = query.slice(0, METRICS_STAGE.exec(masked(query))?.index).trim();
  const service = /^\{\s*resource\.service\.name\s*=\s*"([^"\\]+)"\s*\}$/.exec(traceql)?.[1];
  return service ? { service } : { traceql };
}
