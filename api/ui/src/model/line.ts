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
  /** The class of its level, which gives the colour. */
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

/** Returns the level as it is stored, so that the list, the legend and the fields have one name for it. */
export const levelNameOf = (labels: Labels): string => labels.detected_level || labels.level || 'unknown';

export function levelOf(labels: Labels): Level {
  return LEVEL_STARTS.find(([start]) => start.test(levelNameOf(labels)))?.[1] ?? 'unknown';
}

/** FNV-1a over UTF-16 units. */
export function hash(text: string): string {
  let sum = 0x811c9dc5;
  for (let index = 0; index < text.length; index += 1) sum = Math.imul(sum ^ text.charCodeAt(index), 0x01000193);
  return (sum >>> 0).toString(36);
}

export function lineOf(timeNs: string, text: string, stream: Labels, metadata: Labels, parsed?: Labels): Line {
  const fields = { ...metadata, ...parsed };
  const id = `${timeNs}-${hash(JSON.stringify(stream) + text)}`;
  return { id, timeNs, text, stream, metadata, fields, level: levelOf({ ...stream, ...fields }) };
}

/** Adds a hash of the fields to the ids of lines that differ only in these. */
export function withUniqueIds(lines: Line[]): Line[] {
  const counts = new Map<string, number>();
  for (const { id } of lines) counts.set(id, (counts.get(id) ?? 0) + 1);
  return lines.map((line) =>
    counts.get(line.id) === 1 ? line : { ...line, id: `${line.id}-${hash(JSON.stringify(line.fields) + line.text)}` },
  );
}

/** Returns the index of the line with this id. The id may come from a list in which the line had other neighbours. */
export function indexOfLine(lines: Line[], id: string): number {
  const start = id.split('-', 2).join('-');
  const index = lines.findIndex((line) => line.id === id);
  return index >= 0
    ? index
    : lines.findIndex((line) => line.id === start || (id === start && line.id.startsWith(`${id}-`)));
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

/** Returns the fields in which a search finds a text that the line itself lacks. */
export function fieldsFound(line: Line, search: RegExp): [name: string, value: string][] {
  const foundIn = (text: string) => [...text.matchAll(new RegExp(search, 'gi'))].map(([hit]) => hit.toLowerCase());
  const known = new Set(foundIn(line.text));
  // Short values come first, because a stack trace also has the type and the message of its exception.
  const fields = Object.entries(labelsOf(line)).sort((a, b) => a[1].length - b[1].length);
  return fields.filter(([, value]) => {
    const knownCount = known.size;
    for (const hit of foundIn(value)) known.add(hit);
    return known.size > knownCount;
  });
}

/** Removes the carriage returns that belong to line ends of Windows. */
export const withPlainEnds = (text: string): string => text.replace(/\r(?=\n|$)/g, '');

/** Returns the part of a line that a list shows, and the number of characters behind it. */
export function startOf(line: string): { text: string; hiddenCount: number } {
  const whole = withPlainEnds(line).trimEnd();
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
