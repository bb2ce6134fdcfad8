// Changes to the text of a LogQL query.
import { masked, quoted, regexOf } from '../core/quote';
import { filterOfTerm, SEARCH_BEGIN, SEARCH_END, termOfFilter, termsOf } from './search';
import { splitSelector, unquoted } from './selector';

/** Selector of all streams. The node gives each stream this label. */
export const ALL_STREAMS = '{service_name=~".+"}';

/** Whether the query gives lines. Otherwise it gives numbers. */
export const isLinesQuery = (query: string): boolean => /^[\s(]*\{/.test(masked(query));

export function selectorIn(query: string): string {
  const parts = splitSelector(query);
  return parts ? query.slice(parts.before.length, query.length - parts.after.length) : ALL_STREAMS;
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

/** Adds a search that requires each word or quoted phrase, in the line or in one of its fields. */
export function withSearch(query: string, text: string): string {
  const filters = termsOf(text).map((term) => `| ${filterOfTerm(term)}`);
  if (filters.length === 0) return query;
  const stages = [...filters, SEARCH_END].join(' ');
  const endsWithSearch = query.includes(SEARCH_BEGIN) && masked(query).endsWith(SEARCH_END);
  return endsWithSearch ? query.slice(0, -SEARCH_END.length) + stages : withStage(query, `${SEARCH_BEGIN} ${stages}`);
}

/** Replaces the query's searches by line filters, with which the node can skip most lines unread. */
export function inTextOnly(query: string): string {
  const found = filtersIn(query).find(({ term }) => term);
  return found?.term ? inTextOnly(withStage(found.without, `|~ ${quoted(`(?i)${regexOf(found.term)}`)}`)) : query;
}

/** Whether the user has typed a text to find. LogQL has a selector, or else begins with a function or is arithmetic. */
export const isSearch = (input: string): boolean =>
  !/\{|\bvector\s*\(|^(sum|avg|min|max|count|topk|\w*rate|\w+_over_time)\s*((by|without)\s*)?\(|^[\d.\s]+[+*][\d.\s+*]+$/.test(
    masked(input.replaceAll('#', '_')),
  );

export function queryOfInput(input: string): string {
  const text = input.trim();
  if (!text) return ALL_STREAMS;
  if (isSearch(text)) return withSearch(ALL_STREAMS, text);
  // The box already has a selector, so users type their words behind it. In LogQL, only an operator can follow there.
  const { before, after = '' } = splitSelector(text) ?? {};
  const hasWords = before === '' && /^\s*[\p{L}\p{N}"“„]/u.test(after);
  return hasWords ? withSearch(text.slice(0, -after.length), after.trim()) : text;
}

interface QueryFilter {
  text: string;
  /** The word or phrase, if the filter is part of a search. */
  term?: string;
  without: string;
}

/** Lists the matchers and the simple filters of a query for lines, each with the query that lacks it. */
export function filtersIn(query: string): QueryFilter[] {
  const { before = '', matchers = [], after = '' } = splitSelector(query) ?? {};
  const all = ALL_STREAMS.slice(1, -1);
  const inSelector = matchers
    .filter((text) => text !== all)
    .map((text) => {
      const rest = matchers.filter((other) => other !== text);
      // A selector needs a matcher that an empty value fails.
      const needed = rest.some((other) => /^\w+\s*=~?\s*["`](?!(\.\*)?["`])/.test(other)) ? [] : [all];
      return { text, without: `${before}{${[...needed, ...rest].join(', ')}}${after}` };
    });
  const stages = masked(query).matchAll(/(\|[=~>]|!>|\|\s*\w+\s*(=~?|![=~]))\s*" *"(?=\s*($|\||!>))/g);
  const inPipeline = [...stages].map(({ index, 0: { length } }) => {
    const text = query.slice(index, index + length).replace(/^\|\s+/, '');
    const rest = query.slice(0, index).replace(/ $/, '') + query.slice(index + length);
    return { text, term: termOfFilter(text), without: rest.replace(` ${SEARCH_BEGIN} ${SEARCH_END}`, '') };
  });
  return [...inSelector, ...inPipeline];
}

/** Returns one group that finds the query's searched texts. Users' own regular expressions could stall the page. */
export function searchIn(query: string): RegExp | undefined {
  const sources = filtersIn(query).flatMap(({ text, term }) => {
    if (term) return regexOf(term);
    const value = unquoted(text.slice(2).trim()) ?? '';
    if (text.startsWith('|=')) return regexOf(value) || [];
    const source = value.replace(/^\(\?i\)/, '');
    return source && text.startsWith('|~') && regexOf(source.replace(/\\(.)/g, '$1')) === source ? source : [];
  });
  return sources.length > 0 ? new RegExp(`(${sources.join('|')})`, 'i') : undefined;
}

/** A metric query fails at a line that its parser cannot read, unless the error is dropped. */
export const countable = (query: string): string => withStage(query, '| drop __error__, __error_details__');

export const volumeQuery = (query: string, windowMs: number): string =>
  `sum by (level, detected_level) (count_over_time(${countable(query)} [${windowMs}ms]))`;

/** Returns the query that counts the lines of the most frequent values of a field that contain `part`. */
export function valuesQuery(query: string, field: string, part: string, max: number, windowMs: number): string {
  const filter = part && ` | ${field}=~${quoted(`(?is).*${regexOf(part)}.*`)}`;
  return `topk(${max}, sum by (${field}) (count_over_time(${countable(query)}${filter} [${windowMs}ms])))`;
}

export const rateByQuery = (query: string, field: string): string =>
  `topk(10, sum by (${field}) (rate(${countable(query)} [5m])))`;

/** Names the parser that would find more fields in this line, unless the query has a parser. */
export function parserFor(query: string, text: string): 'json' | 'logfmt' | undefined {
  if (/\|\s*(json|logfmt|pattern|regexp|unpack)\b/.test(masked(query))) return undefined;
  if (/^\s*\{.*\}\s*$/s.test(text)) return 'json';
  return /^[\w.]+=\S.* [\w.]+=/.test(text.slice(0, 500)) ? 'logfmt' : undefined;
}
