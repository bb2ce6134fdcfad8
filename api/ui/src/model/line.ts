// A log line with its labels and its level.
import type { Labels } from '../core/quote';
import { compareNs, msOfNs } from '../core/range';

export const LEVELS = ['critical', 'error', 'warn', 'info', 'debug', 'trace', 'unknown'] as const;
export type Level = (typeof LEVELS)[number];

export interface Line {
  /** Time and a hash of the content. The address names a line by it. */
  id: string;
  timeNs: string;
  text: string;
  stream: Labels;
  metadata: Labels;
  /** Structured metadata and parsed labels. */
  fields: Labels;
  level: Level;
}

export interface LineField {
  name: string;
  isStream: boolean;
}

const FIRST_FIELDS = ['service_name', 'detected_level', 'pod', 'k8s_pod_name', 'level'];
const SHOWN_LENGTH_MAX = 2000;
const SHOWN_ROWS_MAX = 20;

const LEVEL_STARTS: [RegExp, Level][] = [
  [/^(crit|fatal|panic|emerg|alert)/i, 'critical'],
  [/^err/i, 'error'],
  [/^wa?rn/i, 'warn'],
  [/^(inf|notice)/i, 'info'],
  [/^(debug|dbg)/i, 'debug'],
  [/^trace/i, 'trace'],
];

export function levelOf(labels: Labels): Level {
  const text = labels.detected_level ?? labels.level ?? '';
  return LEVEL_STARTS.find(([start]) => start.test(text))?.[1] ?? 'unknown';
}

/** FNV-1a over UTF-16 units. */
function hash(text: string): number {
  let sum = 0x811c9dc5;
  for (let index = 0; index < text.length; index += 1) sum = Math.imul(sum ^ text.charCodeAt(index), 0x01000193);
  return sum >>> 0;
}

export function lineOf(timeNs: string, text: string, stream: Labels, metadata: Labels, parsed?: Labels): Line {
  const fields = { ...metadata, ...parsed };
  const id = `${timeNs}-${hash(JSON.stringify(stream) + text).toString(36)}`;
  return { id, timeNs, text, stream, metadata, fields, level: levelOf({ ...stream, ...fields }) };
}

export const labelsOf = (line: Line): Labels => ({ ...line.stream, ...line.fields });

export const fieldOf = ({ fields, stream }: Line, name: string): string =>
  [fields, stream].find((labels) => Object.hasOwn(labels, name))?.[name] ?? '';

/** Lists the usual fields first, and then the labels of streams. Errors of parsers cannot be counted. */
export function fieldsOf(lines: Line[], streamLabels: string[]): LineField[] {
  const others = new Set(lines.flatMap((line) => Object.keys(line.fields)));
  const names = new Set([...streamLabels, ...lines.flatMap((line) => Object.keys(line.stream)), ...others]);
  const rank = (name: string) =>
    FIRST_FIELDS.includes(name) ? FIRST_FIELDS.indexOf(name) : FIRST_FIELDS.length + Number(others.has(name));
  return [...names]
    .filter((name) => !name.startsWith('__error'))
    .sort((a, b) => rank(a) - rank(b) || a.localeCompare(b))
    .map((name) => ({ name, isStream: !others.has(name) }));
}

/** Returns the part of a line that a list shows, and the number of characters behind it. */
export function startOf(line: string): { text: string; hiddenCount: number } {
  const whole = line.trimEnd();
  const text = whole.slice(0, SHOWN_LENGTH_MAX).split('\n', SHOWN_ROWS_MAX).join('\n');
  return { text, hiddenCount: whole.length - text.length };
}

export const timeOf = ({ timeNs }: Line): string =>
  new Date(msOfNs(timeNs)).toISOString().replace('Z', `${timeNs.slice(-6).padStart(6, '0')}Z`);

/** Returns the rows that `trine export` writes: the oldest first, and without parsed labels. */
export const exported = (lines: Line[]): string[] =>
  [...lines]
    .sort((a, b) => compareNs(a.timeNs, b.timeNs))
    .map((line) =>
      JSON.stringify({ timestamp: timeOf(line), labels: line.stream, metadata: line.metadata, line: line.text }),
    );
