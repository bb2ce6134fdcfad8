// Changes to the text of a LogQL query.
import { masked, quoted } from '../core/quote';

/** Selector of all streams. The node gives each stream this label. */
export const ALL_STREAMS = '{service_name=~".+"}';

/** Whether the query gives lines. Otherwise it gives numbers. */
export const isLinesQuery = (query: string): boolean => /^[\s(]*\{/.test(masked(query));

export function selectorIn(query: string): string {
  const found = /\{[^}]*\}/.exec(masked(query));
  return found ? query.slice(found.index, found.index + found[0].length) : ALL_STREAMS;
}

/** Adds a stage at the end. A comment in the last line would swallow it, so it gets a line of its own then. */
export function withStage(query: string, stage: string): string {
  const text = query.trimEnd();
  return `${text}${masked(text).endsWith(' ') ? '\n' : ' '}${stage}`;
}

/** Adds a filter. A label of the stream goes into the selector, where the index can use it. */
export function withFilter(
  query: string,
  name: string,
  value: string,
  how: { keep: boolean; isStream: boolean },
): string {
  const matcher = `${name}${how.keep ? '=' : '!='}${quoted(value)}`;
  const end = masked(query).indexOf('}');
  if (!how.isStream || end < 0) return withStage(query, `| ${matcher}`);
  if (how.keep && query.startsWith(ALL_STREAMS) && value) return `{${matcher}${query.slice(end)}`;
  return `${query.slice(0, end)}, ${matcher}${query.slice(end)}`;
}

/** Returns the query that counts the lines in each step by level. Lines that a parser cannot read count, too. */
export function volumeQuery(query: string, stepMs: number): string {
  const lines = withStage(query, '| drop __error__, __error_details__');
  return `sum by (level, detected_level) (count_over_time(${lines} [${stepMs / 1000}s]))`;
}

/** Names the parser that would find more fields in this line, unless the query has a parser. */
export function parserFor(query: string, text: string): 'json' | 'logfmt' | undefined {
  if (/\|\s*(json|logfmt|pattern|regexp|unpack)\b/.test(masked(query))) return undefined;
  if (/^\s*\{.*\}\s*$/s.test(text)) return 'json';
  return /^[\w.]+=\S.* [\w.]+=/.test(text.slice(0, 500)) ? 'logfmt' : undefined;
}
