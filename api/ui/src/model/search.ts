// A plain search as LogQL. A line filter sees only the line, so the search joins the line and its fields in one label.
import { quoted, regexOf } from '../core/quote';

/** The bar keeps a phrase within one field, and marks the end of the line. */
export const SEARCH_BEGIN = '| label_format __text=`{{__line__}}{{range .}}¦{{.}}{{end}}`';
export const SEARCH_END = '| drop __text';

const TERM = /"((?:[^"\\]|\\.)*)"(?=\s|$)|[“„]([^“”]*)[“”](?=\s|$)|`([^`]*)`(?=\s|$)|\S+/g;

/** Returns the trace id that a word is, or that it has as the header `traceparent`. */
export function traceIdOf(word: string): string | undefined {
  const found = /^([0-9a-f]{32}|[0-9a-f]{16})$|^00-([0-9a-f]{32})-[0-9a-f]{16}-[0-9a-f]{2}$/i.exec(word);
  const id = (found?.[1] ?? found?.[2])?.toLowerCase();
  // Programs with ids of 64 bits write them without the zeros in front.
  return id && /[^0]/.test(id) ? id.replace(/^0{16}/, '') : undefined;
}

/** Splits a search into its words and its phrases in quotes. */
export function termsOf(text: string): string[] {
  const terms = [...text.matchAll(TERM)].map(
    ([word, straight, curly, raw]) => straight?.replace(/\\(["\\])/g, '$1') ?? curly ?? raw ?? traceIdOf(word) ?? word,
  );
  return [...new Set(terms.filter(Boolean))];
}

/** A word such as 502 occurs in many ids and timestamps by chance, so a field must have it as a whole word. */
const isLikePartOfId = (term: string): boolean => /^[0-9a-f]{1,7}$/i.test(term);

/** Returns the label filter that requires a term, whatever its case. */
export function filterOfTerm(term: string): string {
  const source = isLikePartOfId(term) ? `[^¦]*${term}.*|.*\\b${term}\\b.*` : `.*${regexOf(term)}.*`;
  return `__text=~${quoted(`(?is)${source}`)}`;
}

/** Returns the term of a filter that `filterOfTerm` has made. */
export function termOfFilter(filter: string): string | undefined {
  const found = /^__text=~"\(\?is\)(?:\[\^¦\]\*(\w+)\.\*\|.*|\.\*(.+)\.\*)"$/s.exec(filter);
  try {
    const term = found?.[1] ?? JSON.parse(`"${found?.[2] ?? ''}"`).replace(/\\(.)/gs, '$1');
    return term && filterOfTerm(term) === filter ? term : undefined;
  } catch {
    return undefined;
  }
}
