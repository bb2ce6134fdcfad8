// The expression of an alert as a query and a threshold, in PromQL and LogQL.
import { masked } from '../core/quote';
import { parseDurationMs } from '../core/range';
import { countable, withStage } from './logql';

export interface Condition {
  query: string;
  /** Empty if every result of the query is an alert. */
  operator: string;
  threshold: string;
}

const NUMBER = String.raw`[-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?`;
const COMPARISON = new RegExp(String.raw`([<>=!]=|[<>])\s*(${NUMBER})\s*$`);
const THRESHOLD = new RegExp(String.raw`^(${NUMBER})\s*(.*?)B?(?:/s)?$`);
const FACTORS = new Map([
  ...Object.entries({ '': 1, '%': 0.01, µs: 1e-6, ms: 1e-3, s: 1, min: 60, h: 3600, d: 86_400 }),
  ...Object.entries({ k: 1e3, M: 1e6, G: 1e9, T: 1e12, Ki: 2 ** 10, Mi: 2 ** 20, Gi: 2 ** 30, Ti: 2 ** 40 }),
]);

/** Returns the query with blanks in place of comments, and of all that stands in brackets. */
function topLevel(query: string): string {
  // `masked` does not know PromQL's single quotes.
  const plain = query.replace(/"(?:[^"\\]|\\.)*"|`[^`]*`|#.*|'(?:[^'\\]|\\.)*'/g, (text) =>
    text.startsWith("'") ? '_'.repeat(text.length) : text,
  );
  let depth = 0;
  return masked(plain).replace(/./gs, (sign) => {
    if (')]}'.includes(sign)) depth -= 1;
    const shown = depth === 0 ? sign : ' ';
    if ('([{'.includes(sign)) depth += 1;
    return shown;
  });
}

/** Only these operators bind more weakly than a comparison. */
const hasSetOperator = (query: string): boolean => /(?<![\w:])(and|or|unless)(?![\w:])/i.test(topLevel(query));

/** Whether the query already has results only when something is wrong. */
export const isCondition = (query: string): boolean =>
  /([<>=!]=|[<>])(?!=|\s*bool\b)|^\s*absent(_over_time)?\s*\(/.test(topLevel(query));

export function conditionOf(expression: string): Condition {
  const query = expression.trim();
  const top = topLevel(query);
  if (/^\(\s*\)$/.test(top)) return conditionOf(query.slice(1, -1));
  const found = hasSetOperator(query) ? null : COMPARISON.exec(top);
  const [, operator = '', threshold = ''] = found ?? [];
  const comments = found ? (query.slice(found.index).match(/#.*/g) ?? []) : [];
  return { query: [query.slice(0, found?.index).trim(), ...comments].join(' '), operator, threshold };
}

/** Reads a number, which may have a suffix as on the axis of a graph: `1.5k`, `250 ms`, `5 %` or `2 GiB`. */
export function parseThreshold(text: string): number | undefined {
  const [, digits, suffix = ''] = THRESHOLD.exec(text.trim()) ?? [];
  const value = Number(digits) * (FACTORS.get(suffix) ?? Number.NaN);
  return Number.isFinite(value) ? Number(value.toPrecision(suffix ? 15 : 17)) : undefined;
}

/** Returns nothing while the threshold is not a number. */
export function expressionOf({ query, operator, threshold }: Condition): string | undefined {
  if (!operator) return query.trim();
  const value = parseThreshold(threshold);
  if (value === undefined) return undefined;
  return withStage(hasSetOperator(query) ? withStage(`( ${query}`, ')') : query, `${operator} ${value}`);
}

const WINDOW_MS_LONG = 15 * 60_000;

/** Returns a window that would make an alert slow. Graphs of long ranges have such windows. */
export const longWindowIn = (query: string): string | undefined =>
  masked(query)
    .match(/(?<=\[)\w+/g)
    ?.find((window) => (parseDurationMs(window) ?? 0) > WINDOW_MS_LONG);

/** Returns the query that counts the lines of a log query. */
export function countOf(logQuery: string): string {
  const hasStages = /\|\s*\w/.test(masked(logQuery));
  const lines = hasStages ? countable(logQuery) : logQuery;
  return `sum by (service_name) (count_over_time(${withStage(lines, '[5m]')}))`;
}
