// Expressions that have a result where their query has none. A comparison alone never sees a series that has stopped.
import type { Signal } from '../api/rules';
import { masked, quoted } from '../core/quote';
import { type Expression, isAggregation, labelsOf, nodesOf, operandOf, selectorsOf } from './expression';
import { splitSelector, unquoted } from './selector';

const COUNTS: Record<Signal, RegExp> = {
  metrics: /^(i?rate|increase|count|count_over_time)$/,
  logs: /^(rate|bytes_rate|count|(count|bytes|sum)_over_time)$/,
};

/** Whether the query counts something, so that no data means 0. No data says nothing about a gauge or a quantile. */
export function isCount({ kind, name, args }: Expression, signal: Signal): boolean {
  if (kind === 'call' && COUNTS[signal].test(name)) return true;
  const [inner, ...others] = name === '*' ? args.filter((arg) => arg.kind !== 'number') : args;
  const keepsZero = /^(sum|avg|min|max|[*/])$/.test(name) && others.every((arg) => arg.kind === 'number');
  return keepsZero && inner !== undefined && isCount(inner, signal);
}

/** Returns the labels of the query's only series. Returns nothing if the query can have several. */
export function fixedLabels(root: Expression): [name: string, value: string][] | undefined {
  const [selector, other] = selectorsOf(root);
  const matchers = (other ? undefined : splitSelector(selector?.text ?? '')?.matchers) ?? [];
  const pairs = labelsOf(root)?.map((label): [string, string] => {
    const equal = matchers.map((matcher) => /^(\w+)\s*=\s*(.*)$/s.exec(matcher)).find((found) => found?.[1] === label);
    return [label, unquoted(equal?.[2] ?? '') ?? ''];
  });
  return pairs?.every(([, value]) => value) ? pairs : undefined;
}

const isInstant = ({ kind, text }: Expression): boolean =>
  kind === 'selector' && !/[[@)]|\boffset\b/.test(masked(text));

/** Returns an expression with each series that the query has had within the time `memory`. */
function remembered(root: Expression, signal: Signal, memory: string): string {
  if (signal === 'metrics')
    return `present_over_time(${isInstant(root) ? `${root.text}[${memory}]` : `(${root.text})[${memory}:1m]`})`;
  // LogQL has no subqueries, so the windows themselves grow.
  const text = operandOf(root);
  const mask = masked(text);
  return text.replace(/\[[\w.\s]+\]/g, (window, index) => (mask[index] === '[' ? `[${memory}]` : window));
}

/** Returns the query of a count, with 0 for each series that has stopped, and with one 0 if there is no series. */
export function withZeros(root: Expression, signal: Signal, memory: string): string {
  const zero = fixedLabels(root)?.reduce(
    (inner, [name, value]) =>
      `label_replace(${inner}, ${quoted(name)}, ${quoted(value.split('$').join('$$'))}, "", "")`,
    'vector(0)',
  );
  return `(${root.text} or ${zero ?? `${remembered(root, signal, memory)} * 0 or on () vector(0)`})`;
}

/** A quantile or a quotient is NaN without requests. Graphs show a gap there, so the rule sees one as well. */
function withoutNan(root: Expression): Expression {
  const mayBeNan = nodesOf(root).some(
    ({ name, args }) =>
      /^histogram_(quantile|avg|fraction)$/.test(name) || (name === '/' && args[1]?.kind !== 'number'),
  );
  return mayBeNan ? { kind: 'binary', name: '>', args: [root], start: 0, text: `${operandOf(root)} > -Inf` } : root;
}

/** Returns an expression with one result while the query has none. It has the selector's labels if possible. */
function whollyAbsent(root: Expression, signal: Signal): string {
  const inner = (isAggregation(root) && root.args[0]) || root;
  if (signal === 'metrics') return `absent(${(inner.kind === 'selector' ? inner : root).text})`;
  const [lines] = inner.args;
  const countsLines = lines?.kind === 'selector' && !/\|\s*unwrap\b/.test(masked(lines.text));
  return countsLines ? `absent_over_time(${lines.text})` : `(vector(1) unless on () ${operandOf(root)})`;
}

/** Returns an expression with each series that has stopped, and with one result if there is no series. */
export function absenceOf(root: Expression, signal: Signal, memory: string): string {
  const known = signal === 'metrics' ? withoutNan(root) : root;
  const wholly = whollyAbsent(known, signal);
  if (fixedLabels(root)) return wholly;
  const before = `${remembered(known, signal, memory)}${signal === 'logs' ? ' * 0' : ''}`;
  return `${before} unless ${operandOf(known)} or on () ${wholly}`;
}

/** Returns the queries from which `withZeros` or `absenceOf` may have made an expression. */
export function sourcesOf(root: Expression, signal: Signal): string[] {
  const total = ({ text }: Expression) => (signal === 'logs' ? `sum(count_over_time(${text}))` : `sum(${text})`);
  const parts = nodesOf(root).filter(({ name }) => !name.startsWith('absent'));
  return [...parts.map(({ text }) => text), ...selectorsOf(root).map(total)];
}
