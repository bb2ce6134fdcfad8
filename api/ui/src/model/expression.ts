// The tree of a query in PromQL or of a metric query in LogQL. The node checks queries, so this reader is lenient.
import type { Signal } from '../api/rules';
import { splitSelector, unquoted } from './selector';

export interface Expression {
  /** A `selector` of LogQL includes its stages and its window. */
  kind: 'number' | 'string' | 'selector' | 'call' | 'binary';
  /** Name of the metric or the function, or the operator. A comparison with `bool` has the name `bool`. */
  name: string;
  args: Expression[];
  /** Place and text in the query, without parentheses around it. */
  start: number;
  text: string;
  grouping?: { isWithout: boolean; labels: string[] };
}

const TOKEN =
  /#.*|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`|\.?\d[\w.]*(?:(?<=[eE])[-+]\d+)?|[a-zA-Z_:][\w:]*|[=!<>]=|\S/g;
export const COMPARISONS = ['==', '!=', '<', '<=', '>', '>='];
/** Operators from the weakest to the strongest. */
const LEVELS = [['or'], ['and', 'unless'], COMPARISONS, ['+', '-'], ['*', '/', '%', 'atan2'], ['^']];
const READS_LINES = /^(rate|rate_counter|bytes_rate|\w+_over_time)$/;
const MERGES_SERIES = /^(sum|avg|min|max|count|count_values|group|stddev|stdvar|quantile)$/;
/** The bound keeps the recursion of all readers of the tree within the stack. */
const TOKENS_MAX = 2000;

class Reader {
  private readonly tokens: RegExpMatchArray[];
  private index = 0;

  constructor(
    private readonly query: string,
    private readonly signal: Signal,
  ) {
    this.tokens = [...query.matchAll(TOKEN)].filter(([text]) => !text.startsWith('#'));
  }

  whole(): Expression | undefined {
    const root = this.tokens.length <= TOKENS_MAX ? this.binary(0) : undefined;
    return this.peek() ? undefined : root;
  }

  private peek(): string {
    return this.tokens[this.index]?.[0].toLowerCase() ?? '';
  }

  private take(): string {
    const token = this.tokens[this.index++];
    if (!token) throw new SyntaxError('the query ends too early');
    return token[0];
  }

  private eat(...words: string[]): boolean {
    return words.includes(this.peek()) && Boolean(this.take());
  }

  /** Takes all tokens up to a closing bracket, and leaves that bracket. */
  private upTo(closing: string): string[] {
    const taken: string[] = [];
    for (let depth = 0; depth > 0 || this.peek() !== closing;) {
      depth += Number(this.peek() === '(') - Number(this.peek() === ')');
      taken.push(this.take());
    }
    return taken;
  }

  private bracketed(opening: string, closing: string): string[] | undefined {
    if (!this.eat(opening)) return undefined;
    const taken = this.upTo(closing);
    this.take();
    return taken;
  }

  /** Returns the node from the token `first` to the last one that was taken. */
  private node(first: number, kind: Expression['kind'], name = '', args: Expression[] = []): Expression {
    const start = this.tokens[first]?.index ?? 0;
    const last = this.tokens[this.index - 1];
    return { kind, name, args, start, text: this.query.slice(start, (last?.index ?? 0) + (last?.[0].length ?? 0)) };
  }

  private binary(level: number): Expression {
    const operators = LEVELS[level];
    if (!operators) return this.operand();
    const first = this.index;
    let left = this.binary(level + 1);
    while (operators.includes(this.peek())) {
      const operator = this.take().toLowerCase();
      const name = this.eat('bool') ? 'bool' : operator;
      while (this.eat('on', 'ignoring', 'group_left', 'group_right')) this.bracketed('(', ')');
      left = this.node(first, 'binary', name, [left, this.binary(level + 1)]);
    }
    return left;
  }

  private operand(): Expression {
    const first = this.index;
    if (this.eat('-', '+')) {
      const inner = this.operand();
      return inner.kind === 'number' ? this.node(first, 'number') : this.node(first, 'call', 'sign', [inner]);
    }
    const found = this.primary();
    // Windows and offsets change neither labels nor units.
    while (this.peek() === '[' || this.eat('offset', '@')) {
      if (!this.bracketed('[', ']')) this.operand();
    }
    return found.kind === 'selector' ? this.node(first, 'selector', found.name) : found;
  }

  private primary(): Expression {
    const first = this.index;
    if (this.eat('(')) {
      const inner = this.binary(0);
      if (!this.eat(')')) throw new SyntaxError('a parenthesis stays open');
      return inner;
    }
    const word = this.peek() === '{' ? '' : this.take();
    if (/^(\.?\d|inf$|nan$)/i.test(word)) return this.node(first, 'number');
    if (/^["'`]/.test(word)) return this.node(first, 'string');
    if (!/^[\w:]*$/.test(word)) throw new SyntaxError('an operand is missing');
    if (['(', 'by', 'without'].includes(this.peek())) return this.call(first, word.toLowerCase());
    this.bracketed('{', '}');
    const selector = this.node(first, 'selector', word);
    return word ? selector : { ...selector, name: nameInBraces(selector.text) };
  }

  private call(first: number, name: string): Expression {
    const before = this.grouping();
    const args: Expression[] = [];
    this.take();
    while (!this.eat(')')) {
      const start = this.index;
      const isLines = this.signal === 'logs' && READS_LINES.test(name) && ['{', '('].includes(this.peek());
      if (isLines) this.upTo(')');
      args.push(isLines ? this.node(start, 'selector') : this.binary(0));
      this.eat(',');
    }
    const grouping = before ?? this.grouping();
    return { ...this.node(first, 'call', name, args), grouping };
  }

  private grouping(): Expression['grouping'] {
    const isWithout = this.peek() === 'without';
    if (!this.eat('by', 'without')) return undefined;
    const words = (this.bracketed('(', ')') ?? []).filter((word) => word !== ',');
    return { isWithout, labels: words.map((word) => unquoted(word) ?? word) };
  }
}

function nameInBraces(selector: string): string {
  const matchers = splitSelector(selector)?.matchers ?? [];
  return matchers.map((matcher) => unquoted(matcher.replace(/^__name__\s*=\s*/, ''))).find(Boolean) ?? '';
}

/** Returns nothing if the query cannot be read. */
export function parsed(query: string, signal: Signal): Expression | undefined {
  try {
    return new Reader(query, signal).whole();
  } catch {
    return undefined;
  }
}

export const nodesOf = (root?: Expression): Expression[] => (root ? [root, ...root.args.flatMap(nodesOf)] : []);
export const selectorsOf = (root?: Expression): Expression[] => nodesOf(root).filter(({ kind }) => kind === 'selector');
export const isAggregation = ({ kind, name }: Expression): boolean => kind === 'call' && MERGES_SERIES.test(name);

/** Returns the text in a form that can stand beside any operator. */
export const operandOf = ({ kind, text }: Expression): string => (kind === 'binary' ? `(${text})` : text);

/** Returns the labels that tell the series of the answer apart. Returns nothing if only the data can tell. */
export function labelsOf(node: Expression): string[] | undefined {
  const { kind, name, grouping, args } = node;
  if (grouping && !/k$/.test(name)) return grouping.isWithout ? undefined : grouping.labels;
  if (kind === 'selector' || (kind === 'call' && name.startsWith('label_'))) return undefined;
  if (isAggregation(node) || (kind === 'call' && /^(scalar|absent\w*)$/.test(name))) return [];
  const sides = (['and', 'unless'].includes(name) ? args.slice(0, 1) : args).map(labelsOf);
  if (sides.includes(undefined)) return undefined;
  const labels = [...new Set(sides.flatMap((side) => side ?? []))];
  return name.startsWith('histogram_') ? labels.filter((label) => label !== 'le') : labels;
}
