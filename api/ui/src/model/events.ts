// Kubernetes events, which Trine and Alloy store as log lines in logfmt or JSON.
import { type Labels, quoted, regexOf } from '../core/quote';
import type { Line } from './line';
import { anyOf, oneOf, TENANT } from './readings';

/** A pod or a node. A node has no namespace, and may have several names. */
export interface EventObject {
  kind: 'Pod' | 'Node';
  names: string[];
  namespace?: string;
  place: Labels;
}

export interface KubernetesEvent {
  line: Line;
  type: string;
  reason: string;
  message: string;
  count: number;
}

const JOBS = ['loki.source.kubernetes_events', 'integrations/kubernetes/eventhandler'];
const ESCAPES: Labels = { a: '\x07', b: '\b', f: '\f', n: '\n', r: '\r', t: '\t', v: '\v' };
const CODE_POINT_MAX = 0x10ffff;

/** Returns LogQL's filters for the labels of a cluster. Lines without such a label pass. */
export const placeFilters = (place: Labels): string =>
  Object.entries(place)
    .filter(([name, value]) => value && name !== TENANT && /^[a-zA-Z_]\w*$/.test(name))
    .map(([name, value]) => ` | ${name}=~${anyOf([value, ''])}`)
    .join('');

export function eventsQuery({ names, namespace, place }: EventObject): string {
  const matchers = [oneOf('job', JOBS), ...(namespace ? [oneOf('namespace', [namespace])] : [])];
  const name = `(${names.map(regexOf).join('|')})`;
  return `{${matchers.join(', ')}} |~ ${quoted(`(^| )name=${name} |"name": ?"${name}"`)}${placeFilters(place)}`;
}

/** Reads a string as Go's `%q` writes it. */
function unescaped(text: string): string {
  return text.slice(1, -1).replace(/\\(x[0-9a-f]{2}|u[0-9a-f]{4}|U[0-9a-f]{8}|.)/g, (_, code: string) => {
    if (code.length === 1) return ESCAPES[code] ?? code;
    return String.fromCodePoint(Math.min(Number.parseInt(code.slice(1), 16), CODE_POINT_MAX));
  });
}

function fieldsOf(text: string): Map<string, string> {
  if (!text.startsWith('{')) {
    const pairs = [...text.matchAll(/(\w+)=(?:("(?:[^"\\]|\\.)*")|(\S*))/g)];
    return new Map(pairs.map(([, name = '', string, word = '']) => [name, string ? unescaped(string) : word]));
  }
  try {
    return new Map(Object.entries(JSON.parse(text)).map(([name, value]) => [name, String(value)]));
  } catch {
    return new Map();
  }
}

/**
 * Takes lines with the newest first. Each repeat of an event is a line with a higher count, so only the last one stays.
 * Some reporters give no count, and then each line is one occurrence.
 */
export function eventsOf({ kind, names }: EventObject, lines: Line[]): KubernetesEvent[] {
  const events = new Map<string, KubernetesEvent>();
  for (const line of lines) {
    const fields = fieldsOf(line.text);
    const [type = '', reason = '', message = ''] = ['type', 'reason', 'msg'].map((name) => fields.get(name));
    const key = JSON.stringify([type, reason, message]);
    if (fields.get('kind') !== kind || !names.includes(fields.get('name') ?? '')) continue;
    const newest = events.get(key) ?? { line, type, reason, message, count: 0 };
    const count = Number(fields.get('count'));
    events.set(key, { ...newest, count: count > 0 ? newest.count || count : newest.count + 1 });
  }
  return [...events.values()];
}
