// A metrics query of TraceQL as PromQL on the span metrics, because rules cannot evaluate TraceQL.
import type { Unit } from '../core/format';
import { labelName, masked, metricSelector, quoted } from '../core/quote';
import { aggregated, WINDOW_DEFAULT } from './recipe';
import { unquoted } from './selector';

/** Names and labels of the tenant's span metrics. */
export interface SpanMetrics {
  names: string[];
  labels: string[];
}

export const SPAN_METRICS = '{__name__=~"traces_spanmetrics_.+"}';
const CALLS = 'traces_spanmetrics_calls_total';
const LATENCY = 'traces_spanmetrics_latency';
const INTRINSICS = new Map(Object.entries({ name: 'span_name', kind: 'span_kind', status: 'status_code' }));
const DIMENSIONS = 'metrics_generator.processor.span_metrics.dimensions';

/** The message says what span metrics lack, and what the user can do. */
export class NotInSpanMetrics extends Error {}

function labelOf(field: string, { labels }: SpanMetrics): string {
  const intrinsic = INTRINSICS.get(field.replace(/^span:/, ''));
  if (intrinsic) return intrinsic;
  const [, written] = /^(?:resource|span)?\.(.+)$/.exec(field) ?? [];
  if (!written)
    throw new NotInSpanMetrics(`Span metrics cannot tell spans apart by “${field}”. Remove it from the query.`);
  const attribute = unquoted(written) ?? written;
  if (attribute === 'service.name') return 'service';
  const label = [attribute.replace(/\W/g, '_'), attribute].find((name) => labels.includes(name));
  if (label) return label;
  throw new NotInSpanMetrics(
    `Span metrics have no label for “${attribute}”. Remove it from the query, or ask an operator to add it to the setting ${DIMENSIONS}.`,
  );
}

function matcherOf(condition: string, stored: SpanMetrics): string {
  const [, field = '', operator = '', value = ''] =
    /^([\w.:/-]+(?:"[^"]*")?)\s*(=~|!~|!=|=)\s*("(?:[^"\\]|\\.)*"|`[^`]*`|-?\w+)$/.exec(condition) ?? [];
  if (!field)
    throw new NotInSpanMetrics(
      `Span metrics cannot select spans by “${condition}”. Use only =, !=, =~ and !~, joined by &&. For slow spans, alert on quantile_over_time(duration, 0.95).`,
    );
  const label = labelOf(field, stored);
  const name = labelName(label);
  if (label === 'span_kind' || label === 'status_code')
    return `${name}${operator}${quoted(`${label}_${value}`.toUpperCase())}`;
  const matcher = `${name}${operator}${/^["`]/.test(value) ? value : quoted(value === 'nil' ? '' : value)}`;
  // In TraceQL, a span without the attribute fails every comparison.
  const isOptional = label !== 'service' && label !== 'span_name' && value !== 'nil';
  return isOptional && operator.startsWith('!') ? `${matcher}, ${name}!=""` : matcher;
}

/** Splits a text at a separator outside of its strings. */
function split(text: string, separator: string): string[] {
  let start = 0;
  const parts = masked(text)
    .split(separator)
    .map(({ length }) => {
      start += length + separator.length;
      return text.slice(start - length - separator.length, start - separator.length).trim();
    });
  return parts.filter(Boolean);
}

const SHAPE =
  /^\s*\{(?<filter>[^{}]*)\}\s*\|\s*(?<name>\w+)\s*\((?<args>[^()]*)\)\s*(?:by\s*\((?<by>[^()]*)\))?\s*(?:with\s*\([^()]*\))?\s*$/d;

function partsOf(traceql: string): Record<'filter' | 'name' | 'args' | 'by', string> {
  const places = SHAPE.exec(masked(traceql))?.indices?.groups;
  if (!places)
    throw new NotInSpanMetrics(
      'Span metrics count single spans. Use one filter and one function, as in { status = error } | rate() by (resource.service.name).',
    );
  const part = (name: string) => traceql.slice(...(places[name] ?? [0, 0]));
  return { filter: part('filter'), name: part('name'), args: part('args'), by: part('by') };
}

/** Returns the unit of the values of a metrics query of TraceQL. */
export function unitOfTraceql(traceql: string): Unit {
  if (/\|\s*rate\s*\(/.test(masked(traceql))) return 'rate';
  return /\|\s*(min|max|avg|sum|quantile)_over_time\s*\(\s*(span:)?duration\b/.test(masked(traceql))
    ? 'seconds'
    : 'number';
}

/** With `isErrorShare`, the answer is the share of the query's spans that fail. Throws `NotInSpanMetrics`. */
export function promqlOfSpans(traceql: string, stored: SpanMetrics, isErrorShare = false): string {
  const { filter, name, args, by } = partsOf(traceql);
  const matchers = split(filter, '&&').flatMap((one) => (one === 'true' ? [] : matcherOf(one, stored)));
  const labels = split(by, ',').map((field) => labelOf(field, stored));
  const total = (change: string, metric: string, more: string[] = [], bound = '') =>
    aggregated(
      'sum',
      [bound, ...labels],
      `${change}(${metricSelector(metric, [...matchers, ...more])}[${WINDOW_DEFAULT}])`,
    );
  const needing = (metric: string, query: string) => {
    if (stored.names.length === 0 || stored.names.some((one) => one.startsWith(metric))) return query;
    throw new NotInSpanMetrics(
      `This tenant has no metric ${metric}. Ask an operator to add span-metrics to the setting metrics_generator.processors.`,
    );
  };

  const calls = total('rate', CALLS);
  // A service that has never failed has no series of errors.
  const failed = `(${total('rate', CALLS, ['status_code="STATUS_CODE_ERROR"'])} or ${calls} * 0)`;
  if (name === 'rate') return needing(CALLS, isErrorShare ? `${failed} / ${calls}` : calls);
  if (name === 'count_over_time') return needing(CALLS, total('increase', CALLS));

  const [field = '', quantile = '', ...more] = split(args, ',');
  const isNative = stored.names.includes(LATENCY) && !stored.names.includes(`${LATENCY}_bucket`);
  const part = (change: string, suffix: string) =>
    isNative ? `histogram_${suffix}(${total(change, LATENCY)})` : total(change, `${LATENCY}_${suffix}`);
  const buckets = isNative ? total('rate', LATENCY) : total('rate', `${LATENCY}_bucket`, [], 'le');
  const query = new Map([
    ['quantile_over_time', `histogram_quantile(${Number(quantile)}, ${buckets})`],
    ['avg_over_time', `${part('rate', 'sum')} / ${part('rate', 'count')}`],
    ['sum_over_time', part('increase', 'sum')],
  ]).get(name);
  if (!query || !/^(span:)?duration$/.test(field))
    throw new NotInSpanMetrics(
      `Span metrics cannot give ${name}(${args}). Use rate(), count_over_time(), or a quantile, the average or the sum of duration.`,
    );
  if (more.length > 0) throw new NotInSpanMetrics('A rule has one threshold. Keep one quantile in the query.');
  return needing(LATENCY, query);
}
