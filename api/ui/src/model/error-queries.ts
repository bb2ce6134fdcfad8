// TraceQL and LogQL queries for exceptions, and for spans that have failed without one.
import { quoted } from '../core/quote';
import { ALL_STREAMS } from './logql';
import { maskingTemplate, patternRegex } from './message-pattern';
import { EXCEPTION, EXCEPTION_TYPE, equals, FAILED, narrowed, piped, SERVICE } from './traceql';

/**
 * A place in which errors are counted.
 *
 * - `spans`: spans with an exception.
 * - `traces`: the same, but a message counts once in a trace, because an exception may pass through several spans.
 * - `statuses`: failed spans without an exception.
 * - `metadata`: log lines with OpenTelemetry's attributes of an exception.
 * - `fields`: log lines in JSON or logfmt with the fields of an exception.
 */
export type Source = 'spans' | 'traces' | 'statuses' | 'metadata' | 'fields';

export interface ErrorKind {
  /** Libraries for spans and for logs may give one exception different types. */
  types: string[];
  pattern: string;
}

export interface Scope {
  service?: string;
  /** Whether only spans with the status error count. */
  isFailed?: boolean;
  only?: ErrorKind;
  /** Kinds of spans that one query counts. Each has one type, which no other has. */
  among?: ErrorKind[];
  without?: ErrorKind[];
  /** Whether the spans of the one kind are still counted by their messages. */
  isByMessage?: boolean;
}

/** The default of `logs.max_query_series`. */
export const LOG_SERIES_MAX = 500;
/** The stable name, and the old one. */
export const HTTP_STATUS_FIELDS = ['span.http.response.status_code', 'span.http.status_code'];

const HAS_EXCEPTION = `(${EXCEPTION_TYPE} != nil || ${EXCEPTION} != nil)`;

const formatted = (label: string, template: string): string => `label_format ${label}=\`${template}\``;
const firstOf = (label: string, others: string[]): string =>
  formatted(label, `{{ or .${[label, ...others].join(' .')} }}`);

/** The names are those of OpenTelemetry, ECS, Datadog and pino. The line filter spares the parsers most lines. */
const FROM_FIELDS = [
  '|= "exception" or "stack" | exception_type="" | exception_message=""',
  'json | logfmt | drop __error__, __error_details__',
  firstOf('exception_type', ['error_type', 'error_kind', 'err_type']),
  firstOf('exception_message', ['error_message', 'err_message']),
  firstOf('exception_stacktrace', ['error_stack_trace', 'error_stack', 'err_stack']),
  'exception_type!=""',
].join(' | ');
const FROM_METADATA = '| exception_type!="" or exception_message!=""';

/** A traceback up to its message. */
const PYTHON_FRAMES = String.raw`(?s)^Traceback.*\n  File [^\n]*\n(?:  [^\n]*\n)*[^\s:]+(?:: )?`;
/** Python's logs may have only the first argument of an exception, such as an errno. Its spans have the traceback's message. */
const PYTHON_MESSAGE = formatted(
  'exception_message',
  `{{ $end := regexReplaceAll ${quoted(PYTHON_FRAMES)} .exception_stacktrace "" }}` +
    '{{ if and (trim $end) (ne $end .exception_stacktrace) }}{{ $end }}{{ else }}{{ .exception_message }}{{ end }}',
);

export const isOfLogs = (source: Source): boolean => source === 'metadata' || source === 'fields';

const either = (terms: string[], operator: string): string =>
  terms.length > 1 ? `(${terms.join(` ${operator} `)})` : terms.join('');

function spanCondition(source: Source, { types, pattern }: ErrorKind): string {
  const regex = quoted(patternRegex(pattern));
  if (source === 'statuses') return `statusMessage =~ ${regex}`;
  const isType = (type: string) =>
    type ? [equals(EXCEPTION_TYPE, type)] : ['nil', '""'].map((none) => `${EXCEPTION_TYPE} = ${none}`);
  const isMessage = [`${EXCEPTION} =~ ${regex}`, ...(pattern ? [] : [`${EXCEPTION} = nil`])];
  return `${either(types.flatMap(isType), '||')} && ${either(isMessage, '||')}`;
}

function spansQuery(source: Source, { service, isFailed, only, among, without = [] }: Scope): string {
  const conditions = [
    service !== undefined && `${SERVICE} = ${quoted(service)}`,
    isFailed && FAILED,
    source === 'statuses' && `!${HAS_EXCEPTION}`,
    // A condition on the message implies this one.
    source !== 'statuses' && !only?.pattern && HAS_EXCEPTION,
    only && spanCondition(source, only),
    among &&
      either(
        among.map((kind) => `(${spanCondition(source, kind)})`),
        '||',
      ),
    ...without.map((kind) => `!(${spanCondition(source, kind)})`),
  ];
  return `{ ${conditions.filter(Boolean).join(' && ')} }`;
}

function linesQuery(source: Source, { service, only, without = [] }: Scope): string {
  const ofTypes = ({ types }: ErrorKind, operator: string) =>
    types.map((type) => `exception_type${operator}${quoted(type)}`);
  const ofMessage = ({ pattern }: ErrorKind, operator: string) =>
    `exception_message${operator}${quoted(patternRegex(pattern))}`;
  const selector = service === undefined ? ALL_STREAMS : `{service_name=${quoted(service || 'unknown_service')}}`;
  const stages = [
    `${selector} ${source === 'fields' ? FROM_FIELDS : FROM_METADATA}`,
    only && ofTypes(only, '=').join(' or '),
    PYTHON_MESSAGE,
    only && ofMessage(only, '=~'),
    ...without.map((kind) => `${either(ofTypes(kind, '!='), 'and')} or ${ofMessage(kind, '!~')}`),
  ];
  return stages.filter(Boolean).join(' | ');
}

/** Returns the query that finds the spans or lines. */
export const searchQuery = (source: Source, scope: Scope): string =>
  isOfLogs(source) ? linesQuery(source, scope) : spansQuery(source, scope);

/** Returns the query that counts them in each step. */
export const trendQuery = (source: Source, scope: Scope, stepMs: number): string =>
  isOfLogs(source)
    ? `sum(count_over_time(${linesQuery(source, scope)} [${stepMs}ms]))`
    : piped(spansQuery(source, scope), 'count_over_time()');

/** Returns the query that counts them by service, type and message. A scope of one kind needs only the service. */
export function countQuery(source: Source, scope: Scope, rangeMs: number): string {
  if (isOfLogs(source)) {
    const by = scope.only ? 'service_name' : 'service_name, exception_type, exception_message';
    const masking = scope.only ? '' : ` | ${formatted('exception_message', maskingTemplate('exception_message'))}`;
    return `topk(${LOG_SERIES_MAX}, sum by (${by}) (count_over_time(${linesQuery(source, scope)}${masking} [${rangeMs}ms])))`;
  }
  const ofException = scope.among ? [EXCEPTION_TYPE] : [EXCEPTION_TYPE, EXCEPTION];
  const ofText = source === 'statuses' ? ['statusMessage', ...HTTP_STATUS_FIELDS] : ofException;
  // A span with an exception and another event passes the filter for statuses. Only its labels give it away.
  const always = source === 'statuses' ? [EXCEPTION_TYPE, EXCEPTION] : [SERVICE];
  const stage = `count_over_time() by (${[...always, ...(scope.only && !scope.isByMessage ? [] : ofText)].join(', ')})`;
  return piped(spansQuery(source, scope), stage, ...(source === 'traces' ? ['per_trace=true'] : []));
}

/** Returns the query for the failed spans of a service that have no message, but this HTTP status or none. */
export function silentSpansQuery(service: string, httpStatus: string): string {
  const ofStatus = httpStatus
    ? either(
        HTTP_STATUS_FIELDS.map((field) => equals(field, httpStatus)),
        '||',
      )
    : HTTP_STATUS_FIELDS.map((field) => `${field} = nil`).join(' && ');
  return narrowed(spansQuery('statuses', { service, isFailed: true, only: { types: [], pattern: '' } }), ofStatus);
}
