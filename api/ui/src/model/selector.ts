// The first selector of a query in PromQL or LogQL.
import { masked } from '../core/quote';

/** Returns the matchers between the first braces, and the text on both sides of these. */
export function splitSelector(query: string): { before: string; matchers: string[]; after: string } | undefined {
  const found = /\{[^}]*\}/.exec(masked(query));
  if (!found) return undefined;
  const matchers = [...found[0].matchAll(/[^{},\s]([^,}]*[^,}\s])?/g)].map(({ index, 0: { length } }) =>
    query.slice(found.index + index, found.index + index + length),
  );
  return { before: query.slice(0, found.index), matchers, after: query.slice(found.index + found[0].length) };
}

/** Reads a string in backticks, or one with the escapes of JSON. */
export function unquoted(text: string): string | undefined {
  if (/^`[^`]*`$/.test(text)) return text.slice(1, -1);
  try {
    return text.startsWith('"') ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}
