// Exceptions that tests send as OpenTelemetry's spans and log records.
import { randomBytes } from 'node:crypto';
import { attributes, store } from './data';

export interface Thrown {
  /** The attributes of the resource. */
  resource: Record<string, string>;
  timeMs: number;
  type: string;
  message: string;
  stack?: string;
  /** By default, each exception has a trace of its own. */
  traceId?: string;
}

const BATCH = 1000;

const fieldsOf = ({ type, message, stack = `${type}: ${message}\n    at run (job.js:1:1)` }: Thrown) =>
  attributes({ 'exception.type': type, 'exception.message': message, 'exception.stacktrace': stack });

function spanOf(thrown: Thrown) {
  const timeUnixNano = `${thrown.timeMs}000000`;
  const span = {
    traceId: thrown.traceId ?? randomBytes(16).toString('hex'),
    spanId: randomBytes(8).toString('hex'),
    name: 'run',
    kind: 2,
    startTimeUnixNano: timeUnixNano,
    endTimeUnixNano: `${thrown.timeMs + 5}000000`,
    status: { code: 2, message: `${thrown.type}: ${thrown.message}` },
    events: [
      { name: 'retry', timeUnixNano },
      { name: 'exception', timeUnixNano, attributes: fieldsOf(thrown) },
    ],
  };
  return { resource: { attributes: attributes(thrown.resource) }, scopeSpans: [{ spans: [span] }] };
}

function recordOf(thrown: Thrown) {
  const body = { stringValue: `job ${randomBytes(8).toString('hex')} has failed` };
  const record = {
    timeUnixNano: `${thrown.timeMs}000000`,
    body,
    traceId: thrown.traceId,
    attributes: fieldsOf(thrown),
  };
  return { resource: { attributes: attributes(thrown.resource) }, scopeLogs: [{ logRecords: [record] }] };
}

export async function pushThrown(
  node: { url: string },
  tenant: string,
  signal: 'spans' | 'logs',
  all: Thrown[],
): Promise<void> {
  for (let start = 0; start < all.length; start += BATCH) {
    const batch = all.slice(start, start + BATCH);
    if (signal === 'spans') await store(node, tenant, 'v1/traces', { resourceSpans: batch.map(spanOf) });
    else await store(node, tenant, 'v1/logs', { resourceLogs: batch.map(recordOf) });
  }
}

/** Returns a different word without digits for each number. */
export const wordOf = (number: number): string =>
  String(number).replace(/\d/g, (digit) => 'ghijklmnop'.charAt(Number(digit)));
