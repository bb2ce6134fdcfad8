// A log line with its labels and its level.
import type { Labels } from '../core/quote';

export const LEVELS = ['critical', 'error', 'warn', 'info', 'debug', 'trace', 'unknown'] as const;
export type Level = (typeof LEVELS)[number];

export interface Line {
  /** Time and a hash of the content. The address names a line by it. */
  id: string;
  timeNs: string;
  text: string;
  stream: Labels;
  /** Structured metadata and parsed labels. */
  fields: Labels;
  level: Level;
}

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

export function lineOf(timeNs: string, text: string, stream: Labels, fields: Labels): Line {
  const id = `${timeNs}-${hash(JSON.stringify(stream) + text).toString(36)}`;
  return { id, timeNs, text, stream, fields, level: levelOf({ ...stream, ...fields }) };
}

export const labelsOf = (line: Line): Labels => ({ ...line.stream, ...line.fields });
