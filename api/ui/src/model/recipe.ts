// Queries of one metric that the page can change without typing. The query's text is their only state.
import { labelName, masked, metricSelector, quoted } from '../core/quote';
import { splitSelector, unquoted } from './selector';

export const QUANTILES = ['p50', 'p90', 'p95', 'p99'] as const;
export const AGGREGATES = ['raw', 'rate', 'sum', 'avg', 'min', 'max', 'count'] as const;
export type Show = (typeof QUANTILES)[number] | (typeof AGGREGATES)[number];

export interface Recipe {
  metric: string;
  matchers: string[];
  show: Show;
  /** Label that splits the answer; empty for none. */
  by: string;
  window: string;
}

export const WINDOW_DEFAULT = '5m';

export const isQuantile = ({ show }: Recipe): boolean => QUANTILES.some((name) => name === show);

export function aggregated(operator: string, labels: string[], inner: string): string {
  const names = labels.filter(Boolean).map(labelName);
  return names.length > 0 ? `${operator} by (${names.join(', ')}) (${inner})` : `${operator}(${inner})`;
}

const rateOf = ({ metric, matchers, window }: Recipe) => `rate(${metricSelector(metric, matchers)}[${window}])`;

/** Returns the query for the observations per second in each bucket of a classic or native histogram. */
export const bucketsQuery = (recipe: Recipe): string =>
  aggregated('sum', [recipe.metric.endsWith('_bucket') ? 'le' : '', recipe.by], rateOf(recipe));

export function queryOf(recipe: Recipe): string {
  const { metric, matchers, show, by } = recipe;
  if (isQuantile(recipe)) return `histogram_quantile(${Number(show.slice(1)) / 100}, ${bucketsQuery(recipe)})`;
  if (show === 'rate') return aggregated('sum', [by], rateOf(recipe));
  const selector = metricSelector(metric, matchers);
  return show === 'raw' ? selector : aggregated(show, [by], selector);
}

/** Returns a recipe only if it gives the same query again, so a change never loses a part of the user's query. */
export function recipeOf(query: string): Recipe | undefined {
  const { before, matchers } = splitSelector(query) ?? { before: query, matchers: [] };
  const head = masked(before).replace(/\[.*/s, '');
  const metric = /(?<![\w:])([a-zA-Z_:][\w:]*)[\s)]*$/.exec(head)?.[1] ?? unquoted(matchers.shift() ?? '');
  if (!metric || masked(query).includes("'")) return undefined;
  const label = /\bby\s*\((?:le,\s*)?(\w+|"(?:[^"\\]|\\.)*")\)/.exec(before)?.[1] ?? '';
  const window = /\[(\w+)\]/.exec(masked(query))?.[1] ?? WINDOW_DEFAULT;
  const dense = (text: string) => text.replace(/\s*([(){},])\s*/g, '$1').trim();
  return ['', unquoted(label) ?? label]
    .flatMap((by) => [...AGGREGATES, ...QUANTILES].map((show) => ({ metric, matchers, show, by, window })))
    .find((recipe) => dense(queryOf(recipe)) === dense(query));
}

export function splitBy(recipe: Recipe, by: string): Recipe {
  const total = recipe.metric.endsWith('_total') ? 'rate' : 'sum';
  return { ...recipe, by, show: recipe.show === 'raw' ? total : recipe.show };
}

export function filtered(recipe: Recipe, label: string, value: string, keep: boolean): Recipe {
  const matcher = `${labelName(label)}${keep ? '=' : '!='}${quoted(value)}`;
  return { ...recipe, matchers: [...new Set([...recipe.matchers, matcher])] };
}
