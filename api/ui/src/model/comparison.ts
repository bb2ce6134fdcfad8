// The answer of TraceQL's `compare()`, as the attributes in which the selected spans differ most from the others.
import { grouped, total } from '../core/frame';
import { attribute } from '../core/quote';
import type { Figure } from './groups';

/** Share of one side's spans that have a value. */
export interface Share {
  share: number;
  /** Whether the answer has left the value out as too rare. The share is then an upper bound. */
  isBound: boolean;
}

export interface ComparedValue {
  value: string;
  selection: Share;
  baseline: Share;
  /** Above 0 if the value is more frequent in the selection. */
  difference: number;
}

export interface ComparedField {
  field: string;
  /** Largest difference of a value, in either direction. */
  difference: number;
  values: ComparedValue[];
}

export interface Comparison {
  spans: Record<Side, number>;
  fields: ComparedField[];
}

type Side = 'selection' | 'baseline';

interface Count {
  type?: string;
  name: string;
  value: string;
  count: number;
}

/** Words for the time that a request took, and for its end. Explain has the same ones in `query/src/explain/names.rs`. */
const DURATION_WORDS = ['duration', 'latency', 'elapsed', 'took'];
const OUTCOME_WORDS = [
  ...['status', 'statuscode', 'error', 'errors', 'err', 'exception', 'outcome', 'result', 'success', 'failed'],
  ...['failures', 'level', 'lvl', 'severity', 'msg', 'message', 'stack', 'stacktrace', ...DURATION_WORDS],
];

/** Capitals and punctuation divide the words of a name. */
function hasWord(name: string, words: string[]): boolean {
  return name.split(/[^a-zA-Z]+|(?<=[a-z])(?=[A-Z])/).some((word) => words.includes(word.toLowerCase()));
}

export const isDuration = (field: string): boolean => hasWord(field, DURATION_WORDS);

/** Whether a field tells how a request ended. That failed requests have the status 500 is no news. */
export function isOutcome(field: string): boolean {
  const isCode =
    field === 'span.code' || (hasWord(field, ['code']) && hasWord(field, ['response', 'http', 'grpc', 'exit']));
  return isCode || hasWord(field, OUTCOME_WORDS);
}

const totalOf = (counts: Count[], side: Side): number =>
  counts.find(({ type }) => type === `${side}_total`)?.count ?? 0;

function shareOf(counts: Count[], side: Side, value: string, spansCount: number): Share {
  const listed = counts.filter(({ type }) => type === side);
  const found = total(listed.filter((one) => one.value === value).map(({ count }) => count));
  const sizes = listed.map(({ count }) => count);
  const count = found || Math.min(totalOf(counts, side) - total(sizes), ...sizes);
  return { share: count / (spansCount || 1), isBound: count > found };
}

/** A bound proves a difference only if it lies below the other share. */
function differenceOf(selection: Share, baseline: Share): number {
  const difference = selection.share - baseline.share;
  return (difference > 0 ? selection : baseline).isBound ? 0 : difference;
}

function compared(name: string, counts: Count[], spans: Comparison['spans']): ComparedField {
  const listed = counts.filter(({ type }) => type === 'selection' || type === 'baseline');
  const values = [...new Set(listed.map(({ value }) => value))].map((value) => {
    const selection = shareOf(counts, 'selection', value, spans.selection);
    const baseline = shareOf(counts, 'baseline', value, spans.baseline);
    return { value, selection, baseline, difference: differenceOf(selection, baseline) };
  });
  // The two values of a field differ by the same amount, apart from rounding. That of the selection comes first.
  const size = ({ difference }: ComparedValue) => Math.round(Math.abs(difference) * 1e9);
  values.sort((a, b) => size(b) - size(a) || b.difference - a.difference);
  // These labels have the names of attributes without quotes.
  const [, scope, key = ''] = /^(span|resource|instrumentation)\.(.*)$/s.exec(name) ?? [];
  return { field: scope ? attribute(scope, key) : name, difference: Math.abs(values[0]?.difference ?? 0), values };
}

/** Shares are of all spans of a side, so an attribute that only one side has is a difference, too. */
export function comparisonOf(figures: Figure[]): Comparison {
  const counts = figures.flatMap(({ labels: { __meta_type: type, __meta_error: error, ...labels }, value: count }) =>
    error ? [] : Object.entries(labels).map(([name, value]) => ({ type, name, value, count })),
  );
  const byName = grouped(counts, ({ name }) => name);
  // Every span has a status.
  const ofAll = byName.get('status') ?? [];
  const spans = { selection: totalOf(ofAll, 'selection'), baseline: totalOf(ofAll, 'baseline') };
  const fields = [...byName].map(([name, ofField]) => compared(name, ofField, spans));
  return { spans, fields: fields.sort((a, b) => b.difference - a.difference || a.field.localeCompare(b.field)) };
}
