// The services `front` and `shelf`, with OpenTelemetry's automatic instrumentation. Their sources are in `apps`.
//
//   route of front               outcome
//   /books/1 to /books/100       200, after a call of shelf and a query of SQLite
//   /books/1?shelf_busy_ms=      the same, after a busy loop in shelf; front_busy_ms has one in front
//   /books/101 and higher        shelf raises KeyError("no shelf for book 101"), and front answers 502
//   /covers/ID                   front throws a TypeError, and answers 500
//   /raise?type=&message=        front throws that exception, and answers 500
//   /shelf/raise?type=&message=  shelf raises that exception, and front answers 502
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join, resolve } from 'node:path';
import { freePorts, Program, until } from './nodes';

/** An instrumented service. */
export interface App {
  /** Its `service.name`. */
  name: string;
  /** Its `host.name`. */
  host: string;
  url: string;
  /** A file with one line of JSON for each request and each exception, which the service itself writes. */
  record: string;
}

/** The Node service `front` calls the Python service `shelf`. */
export interface Apps {
  front: App;
  shelf: App;
}

/** A line of a service's record. Python quotes the message of a KeyError here and in spans, but not in logs. */
export type Entry = { timeMs: number; traceId: string; route: string } & (
  | { kind: 'request'; path: string; status: number; durationMs: number }
  | { kind: 'exception'; type: string; message: string }
);

export type Conventions = 'old' | 'stable';

/** Paths are relative to the root of the repository, in which `.ci/browser` runs the tests. */
const SOURCES = resolve('api/ui/tests/browser/support/apps');
const PYTHON_PROGRAMS = resolve('target/venv-apps/bin');
const NODE_PACKAGES = resolve('target/node-apps/node_modules');

export function entriesOf({ record }: App): Entry[] {
  // The piece after the last line feed is empty, or the service is still writing it.
  const lines = readFileSync(record, 'utf8').split('\n').slice(0, -1);
  return lines.map((line) => JSON.parse(line));
}

/** The SDKs round the clock differently. */
const ROUNDING_MS = 20;

/** All requests so far. The spans of a request start, and its lines are written, between its two times. */
const calls: { startMs: number; endMs: number }[] = [];
let trafficHeld: Promise<unknown> | undefined;

/** Sends a request to a service, and returns the status of its answer. */
export async function call(app: App, path: string): Promise<number> {
  await trafficHeld;
  const times = { startMs: Date.now() - ROUNDING_MS, endMs: Number.POSITIVE_INFINITY };
  calls.push(times);
  try {
    const response = await fetch(app.url + path, { headers: { connection: 'close' } });
    await response.arrayBuffer();
    return response.status;
  } finally {
    times.endMs = Date.now() + ROUNDING_MS;
  }
}

/** Holds new requests back until a whole second has come that no request lies across. Returns its time. */
export function quietSecondMs(): Promise<number> {
  const found = until('a second between requests', () => {
    const secondMs = Math.floor((Date.now() - ROUNDING_MS - 1) / 1000) * 1000;
    return calls.every(({ endMs }) => endMs < secondMs) ? secondMs : undefined;
  });
  trafficHeld = found;
  return found;
}

/** Returns the earliest and the latest time that a span or a line of a recorded entry may have. */
export function boundsOf({ timeMs }: Entry): { startMs: number; endMs: number } {
  const running = calls.filter(({ startMs, endMs }) => startMs <= timeMs && timeMs <= endMs);
  return {
    startMs: Math.min(timeMs, ...running.map(({ startMs }) => startMs)),
    endMs: Math.max(timeMs, ...running.map(({ endMs }) => endMs)),
  };
}

/** Makes one service raise an exception in a request to `front`. Returns the id of the trace. */
export async function raise(apps: Apps, service: keyof Apps, type: string, message: string): Promise<string> {
  const knownCount = entriesOf(apps[service]).length;
  await call(apps.front, `${service === 'shelf' ? '/shelf' : ''}/raise?${new URLSearchParams({ type, message })}`);
  const entry = entriesOf(apps[service])
    .slice(knownCount)
    .find((added) => added.kind === 'exception' && added.type === type && added.message === message);
  if (!entry) throw new Error(`${apps[service].name} has not recorded the ${type}`);
  return entry.traceId;
}

function environmentOf(app: App, conventions: Conventions, nodeUrl: string, tenant: string): Record<string, string> {
  return {
    PATH: process.env.PATH ?? '',
    NODE_PATH: NODE_PACKAGES,
    OTEL_SERVICE_NAME: app.name,
    OTEL_RESOURCE_ATTRIBUTES: `host.name=${app.host}`,
    OTEL_SEMCONV_STABILITY_OPT_IN: conventions === 'stable' ? 'http,database' : '',
    OTEL_EXPORTER_OTLP_ENDPOINT: nodeUrl,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf',
    OTEL_EXPORTER_OTLP_HEADERS: `x-scope-orgid=${tenant}`,
    OTEL_TRACES_EXPORTER: 'otlp',
    OTEL_METRICS_EXPORTER: 'otlp',
    OTEL_LOGS_EXPORTER: 'otlp',
    OTEL_BSP_SCHEDULE_DELAY: '500',
    OTEL_BLRP_SCHEDULE_DELAY: '500',
    OTEL_METRIC_EXPORT_INTERVAL: '2000',
    OTEL_METRIC_EXPORT_TIMEOUT: '2000',
    // The default detectors would ask the metadata servers of clouds.
    OTEL_NODE_RESOURCE_DETECTORS: 'env,process,serviceinstance',
    OTEL_NODE_ENABLED_INSTRUMENTATIONS: 'http,express,winston',
  };
}

/** A connection without a request leaves no span and no entry in the record. */
async function listens({ url }: App): Promise<boolean> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  await once(socket, 'connect');
  socket.destroy();
  return true;
}

/**
 * Starts both services, which are named like `front-old`. They send all three signals to the tenant.
 * `via` gives the address at which front calls shelf.
 */
export async function startApps(
  conventions: Conventions,
  nodeUrl: string,
  tenant: string,
  via = (shelfUrl: string) => shelfUrl,
): Promise<{ apps: Apps; programs: Program[] }> {
  const programs: Program[] = [];
  const start = (service: keyof Apps, command: string[], ...args: string[]): App => {
    const name = `${service}-${conventions}`;
    const program = new Program(name);
    const port = freePorts();
    const record = join(program.folder, 'record.jsonl');
    const app = { name, host: `${name}-1`, url: `http://127.0.0.1:${port}`, record };
    writeFileSync(record, '');
    program.launch([...command, String(port), record, ...args], environmentOf(app, conventions, nodeUrl, tenant));
    programs.push(program);
    return app;
  };
  const python = ['opentelemetry-instrument', 'python'].map((name) => join(PYTHON_PROGRAMS, name));
  const node = [process.execPath, '--require', '@opentelemetry/auto-instrumentations-node/register'];
  const shelf = start('shelf', [...python, join(SOURCES, 'shelf.py')]);
  const front = start('front', [...node, join(SOURCES, 'front.js')], via(shelf.url));
  await programs[0]?.until('shelf to listen', () => listens(shelf));
  await programs[1]?.until('front to listen', () => listens(front));
  return { apps: { front, shelf }, programs };
}

/** Of each ten requests, the first raises the KeyError, and the second throws the TypeError. */
export function pathOfRequest(index: number): string {
  if (index % 10 === 0) return `/books/${101 + index}`;
  return `/${index % 10 === 1 ? 'covers' : 'books'}/${1 + (index % 100)}`;
}
