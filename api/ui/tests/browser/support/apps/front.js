// An Express service that calls `shelf`. Usage: node --require INSTRUMENTATION front.js PORT RECORD SHELF_URL
// All its telemetry comes from the automatic instrumentation. It uses OpenTelemetry's API only to read the trace id.
import { appendFileSync } from 'node:fs';
import { createRequire } from 'node:module';

// The instrumentation hooks `require`, and only `require` finds the packages in NODE_PATH.
const load = createRequire(import.meta.url);
const express = load('express');
const winston = load('winston');
const { trace } = load('@opentelemetry/api');
/** @type {typeof import('node:http')} */
const http = load('http');

/**
 * The parts of Express' types that this service uses.
 * @typedef {{ path: string, url: string, route?: { path: string }, query: Record<string, string> }} Request
 * @typedef {import('node:http').ServerResponse & { locals: { traceId: string } }} Response
 */

const [port, recordPath = '', shelfUrl] = process.argv.slice(2);
const logger = winston.createLogger({ transports: [new winston.transports.Console()] });

/** @type {(kind: string, request: Request, response: Response, fields: object) => void} */
function record(kind, request, response, fields) {
  const entry = { kind, timeMs: Date.now(), traceId: response.locals.traceId, route: request.route?.path ?? '' };
  appendFileSync(recordPath, `${JSON.stringify({ ...entry, ...fields })}\n`);
}

/** @type {(request: Request, response: Response, next: () => void) => void} */
function recordRequest(request, response, next) {
  const startMs = performance.now();
  response.locals.traceId = trace.getActiveSpan().spanContext().traceId;
  response.on('finish', () => {
    const durationMs = performance.now() - startMs;
    record('request', request, response, { path: request.path, status: response.statusCode, durationMs });
  });
  next();
}

/** @type {(request: Request, response: Response) => void} */
function askShelf(request, response) {
  const untilMs = performance.now() + Number(request.query.front_busy_ms ?? 0);
  while (performance.now() < untilMs);
  /** @param {string} reason */
  const fail = (reason) => {
    logger.warn(`shelf has failed for ${request.path}: ${reason}`);
    response.writeHead(502).end();
  };
  const call = http.get(shelfUrl + request.url.replace(/^\/shelf/, ''), (answer) => {
    if (answer.statusCode === 200) answer.pipe(response);
    else answer.resume().on('end', () => fail(`status ${answer.statusCode}`));
  });
  call.on('error', (error) => fail(error.message));
}

/**
 * No book has a cover, so this throws a TypeError.
 * @type {(request: Request, response: Response) => void}
 */
function sendCover(_request, response) {
  const book = JSON.parse('{}');
  response.end(book.cover.url);
}

/** @type {(request: Request) => void} */
function raiseChosen({ query }) {
  throw Object.assign(new Error(query.message), { name: query.type });
}

/**
 * Express knows a handler of errors by its four parameters.
 * @type {(error: Error, request: Request, response: Response, next: unknown) => void}
 */
function answerError({ name, message, stack }, request, response, _next) {
  record('exception', request, response, { type: name, message });
  const fields = { 'exception.type': name, 'exception.message': message, 'exception.stacktrace': stack };
  logger.error(`request for ${request.path} has failed`, fields);
  response.writeHead(500).end();
}

express()
  .use(recordRequest)
  .get('/books/:id', askShelf)
  .get('/shelf/raise', askShelf)
  .get('/covers/:id', sendCover)
  .get('/raise', raiseChosen)
  .use(answerError)
  .listen(Number(port), '127.0.0.1');
