// Requests to the node. Each answer's warnings and missing shards are noted, so that no view can forget them.
import { type Changes, urlOf } from './address';
import { cut } from './format';
import { missingShards, type Notes } from './notes';
import type { Range } from './range';

/** Context of one load. */
export interface Ask {
  /** One tenant, or several as `a|b`. */
  tenant: string;
  range: Range;
  signal?: AbortSignal;
  /** Whether the page has chosen the query by itself. The usage report does not count it as a read. */
  isPreview?: boolean;
  /** Gets the warnings and missing shards of each answer. */
  note?(notes: Notes): void;
}

export class HttpError extends Error {
  /** The status is 0 if the node did not answer. */
  constructor(
    readonly status: number,
    message: string,
    readonly errorType?: string,
  ) {
    super(message);
  }

  /** Whether the browser or a proxy has no connection to the node. */
  get isUnreachable(): boolean {
    return [0, 502].includes(this.status);
  }

  /** Whether the same request may work later. A query that has timed out would only time out again. */
  get isPassing(): boolean {
    return [0, 429, 502, 503].includes(this.status) && this.errorType !== 'timeout';
  }
}

/** Fields in which the APIs of Prometheus, Loki and Tempo report the faults of an answer. */
interface Envelope {
  error?: string;
  errorType?: string;
  warnings?: string[];
  infos?: string[];
  status?: string;
  message?: string;
}

const ERROR_LENGTH_MAX = 2000;

async function errorOf(response: Response): Promise<HttpError> {
  const text = (await response.text()).trim();
  let message = text || `The node answered with status ${response.status}.`;
  let errorType: string | undefined;
  try {
    const body: Envelope = JSON.parse(text);
    message = body.error ?? body.message ?? message;
    errorType = body.errorType;
  } catch {
    // Loki and Tempo send their errors as plain text.
  }
  return new HttpError(response.status, cut(message, ERROR_LENGTH_MAX), errorType);
}

interface Answer {
  text: string;
  headers: Headers;
}

async function request(url: string, init: RequestInit): Promise<Answer> {
  const response = await fetch(url, { cache: 'no-store', ...init }).catch(() => {
    throw new HttpError(0, 'The node does not answer.');
  });
  if (!response.ok) throw await errorOf(response);
  const text = await response.text().catch(() => {
    throw new HttpError(0, 'The answer of the node broke off.');
  });
  return { text, headers: response.headers };
}

function parsed<T>({ text, headers }: Answer, note: Ask['note']): T {
  const body: T & Envelope = JSON.parse(text || '{}');
  const partial = body.status === 'PARTIAL' && body.message ? [body.message] : [];
  const warnings = [...(body.warnings ?? []), ...partial];
  // Tempo's answers have no field for warnings.
  const first = headers.get('x-trine-warning');
  if (first && warnings.length === 0) warnings.push(first);
  note?.({
    shards: missingShards(headers.get('x-trine-shards') ?? ''),
    warnings: [...warnings, ...(body.infos ?? [])],
  });
  return body;
}

function headersOf({ tenant, isPreview }: Partial<Ask>, headers: HeadersInit): Headers {
  const all = new Headers({ accept: 'application/json', ...headers });
  if (tenant) all.set('x-scope-orgid', tenant);
  if (isPreview) all.set('x-trine-ignore-usage', '1');
  return all;
}

export async function get<T>(
  ask: Partial<Ask>,
  path: string,
  params: Changes = {},
  headers: HeadersInit = {},
): Promise<T> {
  return parsed(await request(urlOf(path, params), { headers: headersOf(ask, headers), signal: ask.signal }), ask.note);
}

/** Reads the field `data` of an answer of Prometheus or Loki. */
export async function getData<T>(ask: Ask, path: string, params: Changes = {}, headers: HeadersInit = {}): Promise<T> {
  return (await get<{ data: T }>(ask, path, params, headers)).data;
}

/** An object is sent as JSON, and a text as YAML. The admin API needs no tenant. */
type Sent = [
  method: 'POST' | 'PUT' | 'PATCH' | 'DELETE',
  path: string,
  content?: object | string,
  ask?: Partial<Ask>,
  params?: Changes,
];

function answerTo([method, path, content, ask = {}, params]: Sent): Promise<Answer> {
  const isText = typeof content === 'string';
  const headers = headersOf(ask, { 'content-type': isText ? 'application/yaml' : 'application/json' });
  const body = isText ? content : JSON.stringify(content);
  return request(urlOf(path, params), { method, headers, body, signal: ask.signal });
}

export async function send<T>(...sent: Sent): Promise<T> {
  const [, , , ask] = sent;
  return parsed(await answerTo(sent), ask?.note);
}

export const sendForText = async (...sent: Sent): Promise<string> => (await answerTo(sent)).text;
