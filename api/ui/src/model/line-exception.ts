// The exception of a log line, in the fields of OpenTelemetry or of common logging libraries.
import type { Labels } from '../core/quote';
import { type Json, treeOf } from './json';
import { type Line, labelsOf } from './line';

export interface LineException {
  type: string;
  message: string;
  stack: string;
}

/** Names as LogQL's parsers give them. After OpenTelemetry's come those of ECS, pino, zap, Logback, winston and Python. */
const TYPES = ['exception_type', 'error_type', 'err_type'];
const MESSAGES = ['exception_message', 'error_message', 'err_message'];
const STACKS = [
  ...['exception_stacktrace', 'error_stack_trace', 'error_stack', 'err_stack'],
  ...['stacktrace', 'stack_trace', 'stack', 'exc_info', 'exception'],
];

function stringsOf(json: Json | undefined, name = ''): [name: string, value: string][] {
  if (!json || json.kind === 'array') return [];
  if ('text' in json) return json.kind === 'string' ? [[name.replaceAll('.', '_'), json.text]] : [];
  return json.entries.flatMap(([key, value]) => stringsOf(value, name ? `${name}_${key}` : key));
}

export function exceptionOf(line: Line): LineException | undefined {
  const labels: Labels = { ...Object.fromEntries(stringsOf(treeOf(line.text))), ...labelsOf(line) };
  const first = (names: string[]) => names.map((name) => labels[name]).find(Boolean) ?? '';
  // A field such as `stack` may also name a deployment, but then it has one line.
  const stack = first(STACKS.filter((name) => name === STACKS[0] || labels[name]?.includes('\n')));
  const isException = stack || labels.exception_type || labels.exception_message;
  return isException ? { type: first(TYPES), message: first(MESSAGES), stack } : undefined;
}
