// The expression of an alert as a query and a threshold, in PromQL and LogQL.
import type { Signal } from '../api/rules';
import type { Unit } from '../core/format';
import { masked } from '../core/quote';
import { parseDurationMs } from '../core/range';
import { parsed } from './expression';
import { absenceOf, fixedLabels, isCount, sourcesOf, withZeros } from './gaps';
import { countable, withStage } from './logql';
import { exactText, readThreshold } from './threshold';

export interface Condition {
  signal: Signal;
  query: string;
  /** Unit of the query's values. */
  unit: Unit;
  /** A comparison or `ABSENT`. Empty if every result of the query is an alert. */
  operator: string;
  threshold: string;
  /** Whether a count without data is 0. */
  fillsGaps: boolean;
  /** Time for which the rule knows a series after its last data. */
  memory: string;
}

export const ABSENT = 'absent';
export const OPERATORS = new Map([
  ['>', 'is above'],
  ['>=', 'is at least'],
  ['<', 'is below'],
  ['<=', 'is at most'],
  ['==', 'equals'],
  ['!=', 'does not equal'],
  [ABSENT, 'has no data'],
  ['', 'has any result'],
]);

const MEMORY_DEFAULT = '1h';
/** Each guess reads the query again, so a huge expression gets only so many. */
const GUESSES_MAX = 400;
const NUMBER = String.raw`[-+]?(?:\d+\.?\d*|\.\d+)(?:[eE][-+]?\d+)?`;
const COMPARISON = new RegExp(String.raw`([<>=!]=|[<>])\s*(${NUMBER})\s*$`);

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

export const hasThreshold = ({ operator }: Condition): boolean => operator !== '' && operator !== ABSENT;

/** Returns the threshold in the unit of the query. Returns nothing if there is none, or if it has a fault. */
export const limitOf = (condition: Condition): number | undefined =>
  hasThreshold(condition) ? readThreshold(condition.threshold, condition.unit).value : undefined;

/** Whether a value of the query meets the threshold. */
export function holds(condition: Condition, value: number): boolean {
  const limit = limitOf(condition);
  if (limit === undefined) return false;
  if (condition.operator === '!=') return value !== limit;
  return condition.operator.includes(value === limit ? '=' : value < limit ? '<' : '>');
}

interface Gaps {
  /** Whether 0 meets the condition, and the query is a count, which has no result instead of 0. */
  needsZeros: boolean;
  /** Whether the rule fires without data. */
  isCovered: boolean;
  /** Whether the rule looks back for series that have stopped. */
  remembers: boolean;
}

export function gapsOf(condition: Condition): Gaps {
  const root = parsed(condition.query, condition.signal);
  const needsZeros = root !== undefined && holds(condition, 0) && isCount(root, condition.signal);
  const isCovered = condition.operator === ABSENT || (needsZeros && condition.fillsGaps);
  return { needsZeros, isCovered, remembers: isCovered && root !== undefined && !fixedLabels(root) };
}

/** Returns the query whose values the rule compares with its threshold. It has the zeros that stand for missing data. */
export function comparedOf(condition: Condition): string {
  const { signal, query, memory } = condition;
  const root = hasThreshold(condition) && gapsOf(condition).isCovered && parsed(query, signal);
  return root ? withZeros(root, signal, memory.trim()) : query;
}

/** Returns nothing while the threshold has a fault, or if “has no data” cannot read the query. */
export function expressionOf(condition: Condition): string | undefined {
  const { signal, query, operator } = condition;
  if (!operator) return query.trim();
  const root = parsed(query, signal);
  const memory = condition.memory.trim();
  if (operator === ABSENT) return root && absenceOf(root, signal, memory);
  const limit = limitOf(condition);
  if (limit === undefined) return undefined;
  if (gapsOf(condition).isCovered) return `${comparedOf(condition)} ${operator} ${limit}`;
  return withStage(hasSetOperator(query) ? withStage(`( ${query}`, ')') : query, `${operator} ${limit}`);
}

function comparisonOf(expression: string): Pick<Condition, 'query' | 'operator' | 'threshold'> {
  const query = expression.trim();
  const top = topLevel(query);
  if (/^\(\s*\)$/.test(top)) return comparisonOf(query.slice(1, -1));
  const found = hasSetOperator(query) ? null : COMPARISON.exec(top);
  const [, operator = '', threshold = ''] = found ?? [];
  const comments = found ? (query.slice(found.index).match(/#.*/g) ?? []) : [];
  return { query: [query.slice(0, found?.index).trim(), ...comments].join(' '), operator, threshold };
}

/** Returns the condition that covers gaps and gives the same expression again, so saving it changes nothing. */
function coveringCondition(expression: string, plain: Condition): Condition | undefined {
  const root = /\b(absent\w*|vector)\s*\(/.test(expression) ? parsed(expression, plain.signal) : undefined;
  if (!root) return undefined;
  const dense = (text = '') => text.replace(/\s/g, '');
  const memories = [...new Set([MEMORY_DEFAULT, ...windowsIn(expression)])];
  return sourcesOf(root, plain.signal)
    .flatMap((query) => memories.map((memory) => ({ ...plain, query, memory, operator: plain.operator || ABSENT })))
    .slice(0, GUESSES_MAX)
    .find((guess) => dense(expressionOf(guess)) === dense(expression) && gapsOf(guess).isCovered);
}

/** Reads an expression. Its threshold is a plain number, until `withUnit` is applied. */
export function conditionOf(expression: string, signal: Signal = 'metrics'): Condition {
  const plain: Condition = {
    ...comparisonOf(expression),
    signal,
    unit: 'number',
    fillsGaps: true,
    memory: MEMORY_DEFAULT,
  };
  return coveringCondition(expression, plain) ?? { ...plain, fillsGaps: !gapsOf(plain).needsZeros };
}

/** Writes the plain threshold of a condition as a user would, such as `900 ms`. */
export const withUnit = <T extends Condition>(condition: T, unit: Unit): T => ({
  ...condition,
  unit,
  threshold: condition.threshold && exactText(Number(condition.threshold), unit),
});

export const windowsIn = (query: string): string[] => masked(query).match(/(?<=\[)\w+/g) ?? [];

const WINDOW_MS_LONG = 15 * 60_000;

/** Returns a window that would make an alert slow. Graphs of long ranges have such windows. */
export const longWindowIn = (query: string): string | undefined =>
  windowsIn(query).find((window) => (parseDurationMs(window) ?? 0) > WINDOW_MS_LONG);

/** Returns the query that counts the lines of a log query. */
export function countOf(logQuery: string): string {
  const hasStages = /\|\s*\w/.test(masked(logQuery));
  const lines = hasStages ? countable(logQuery) : logQuery;
  return `sum by (service_name) (count_over_time(${withStage(lines, '[5m]')}))`;
}
