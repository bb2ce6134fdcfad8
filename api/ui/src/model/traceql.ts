// TraceQL queries: those of the search form, and those that pages derive from another query.
import { attribute, masked, quoted, regexOf } from '../core/quote';

/** Fields of the form, which are parameters of the address, too. */
export const FORM_FIELDS = ['service', 'name', 'status', 'min', 'max', 'key', 'value'] as const;
export type SearchForm = Record<(typeof FORM_FIELDS)[number], string>;

export const SERVICE = 'resource.service.name';
export const EXCEPTION = 'event.exception.message';
export const EXCEPTION_TYPE = 'event.exception.type';
export const FAILED = 'status = error';
/** Attributes that name the other end of a call, in the order in which the service graph prefers them for a database. */
export const PEER_NAME_FIELDS = ['span.peer.service', 'span.server.address'];
export const PEER_ADDRESS_FIELDS = ['span.network.peer.address', 'span.network.peer.port'];
export const DATABASE_FIELDS = ['span.db.namespace', 'span.db.name', 'span.db.system', 'span.db.system.name'];

/** Longer values are matched by their start, so that a query fits into an address. */
const VALUE_LENGTH_MAX = 300;

/** Throws an error that names the parameter if a field cannot be part of a query. */
export function queryOfForm(form: SearchForm): string {
  const conditions: string[] = [];
  if (form.service) conditions.push(`${SERVICE} = ${quoted(form.service)}`);
  if (form.name) conditions.push(`name = ${quoted(form.name)}`);
  if (form.status) {
    if (!/^(error|ok|unset)$/.test(form.status)) throw new Error('The parameter “status” must be error, ok or unset.');
    conditions.push(`status = ${form.status}`);
  }
  for (const [field, operator] of [
    ['min', '>='],
    ['max', '<='],
  ] as const) {
    const duration = form[field].replaceAll(' ', '');
    if (!duration) continue;
    if (!/^\d+(\.\d+)?(ns|us|ms|s|m|h)$/.test(duration))
      throw new Error(`The parameter “${field}” is not a duration. Use 250ms or 1.5s.`);
    conditions.push(`duration ${operator} ${duration}`);
  }
  if (form.key) conditions.push(attributeCondition(attribute('', form.key), form.value));
  return conditions.length > 0 ? `{ ${conditions.join(' && ')} }` : '{ }';
}

/** The form cannot know the type of an attribute, so `200` finds the number and the text. */
function attributeCondition(name: string, value: string): string {
  if (!value) return `${name} != nil`;
  const asText = `${name} = ${quoted(value)}`;
  return /^(-?\d{1,18}(\.\d+)?|true|false)$/.test(value) ? `(${name} = ${value} || ${asText})` : asText;
}

export const METRICS_STAGE = /\|\s*(rate|compare|\w+_over_time)\s*\(/;

/** Whether the query gives numbers. Otherwise it finds traces. */
export const isMetricsQuery = (query: string): boolean => METRICS_STAGE.test(masked(query));

/** Whether the text is one intrinsic or attribute, and nothing more. */
export const isField = (text: string): boolean => /^[\w.:/-]+("([^"\\]|\\.)*")?$/.test(text);

/** Returns the condition that a field has a value, which an answer has given as text. */
export function equals(field: string, value: string): string {
  if (/^(span:)?(status|kind|childCount)$/.test(field) && /^\w+$/.test(value)) return `${field} = ${value}`;
  const start = [...value].slice(0, VALUE_LENGTH_MAX).join('');
  if (start !== value) return `${field} =~ ${quoted(`${regexOf(start)}(?s:.*)`)}`;
  return value && field.includes('.') ? attributeCondition(field, value) : `${field} = ${quoted(value)}`;
}

/** Splits off the hints, which must stay at the end. Comments are dropped, because they would swallow an addition. */
function partsOf(query: string): { body: string; hints: string[] } {
  const text = query
    .replace(/("(?:[^"\\]|\\.)*"|`[^`]*`)|\/\/.*|\/\*[\s\S]*?\*\//g, (_, string = ' ') => string)
    .trim();
  const found = /\bwith\s*\([^()]*\)$/.exec(masked(text));
  if (!found) return { body: text, hints: [] };
  return { body: text.slice(0, found.index).trim(), hints: [text.slice(text.indexOf('(', found.index) + 1, -1)] };
}

const joined = (body: string, hints: string[]): string =>
  hints.length > 0 ? `${body} with (${hints.join(', ')})` : body;

export function piped(query: string, stage: string, ...moreHints: string[]): string {
  const { body, hints } = partsOf(query);
  return joined(`${body} | ${stage}`, [...moreHints, ...hints]);
}

/** Returns the query for those of its spans that also fulfil a condition. */
export function narrowed(query: string, condition: string): string {
  const { body, hints } = partsOf(query);
  if (!/^\{[^{}|]*\}$/.test(masked(body))) return piped(query, `{ ${condition} }`);
  const before = body.slice(1, -1).trim();
  return joined(`{ ${before && `${before} && `}${condition} }`, hints);
}

/** Without the hint, a quantile is an estimate between two powers of two. */
export const p95Query = (query: string, by = ''): string =>
  piped(query, `quantile_over_time(duration, 0.95) ${by}`.trim(), 'precise=true');

export const spansOf = (service: string): string => `{ ${SERVICE} = ${quoted(service)} }`;

/** Returns queries for the spans at the other end of a service's calls, and for calls to peers that send no spans. */
export function callQueries(service: string): Record<'callers' | 'callees' | 'peers', string> {
  const own = spansOf(service);
  const others = `{ ${SERVICE} != ${quoted(service)} }`;
  return {
    callers: `${own} < ${others}`,
    callees: `${own} > ${others}`,
    peers: narrowed(own, '(kind = client || kind = producer) && span:childCount = 0'),
  };
}

/** Divides calls by the attributes that name their peers, because one query cannot group by all of them. */
export function peerQueries(service: string): { query: string; fields: string[] }[] {
  const { peers } = callQueries(service);
  const isNamed = PEER_NAME_FIELDS.map((field) => `${field} != nil`).join(' || ');
  const isUnnamed = PEER_NAME_FIELDS.map((field) => `${field} = nil`).join(' && ');
  const [address] = PEER_ADDRESS_FIELDS;
  return [
    { query: narrowed(peers, `(${isNamed})`), fields: PEER_NAME_FIELDS },
    { query: narrowed(peers, `${isUnnamed} && ${address} != nil`), fields: PEER_ADDRESS_FIELDS },
    { query: narrowed(peers, `${isUnnamed} && ${address} = nil`), fields: DATABASE_FIELDS },
  ];
}
