// A rule in plain words: the sentence that the form reads back, and the summary of its notifications.
import type { Signal } from '../api/rules';
import { cut, seconds, UNITS, type Unit } from '../core/format';
import { masked, quoted } from '../core/quote';
import { parseDurationMs } from '../core/range';
import { ABSENT, type Condition, gapsOf, holds, OPERATORS, windowsIn } from './condition';
import { type Expression, labelsOf, nodesOf, parsed, selectorsOf } from './expression';
import { fixedLabels } from './gaps';
import { ALL_STREAMS, filtersIn } from './logql';
import { eachOf, TOTALS } from './scopes';
import { readThreshold } from './threshold';

const SOURCE_LENGTH_MAX = 200;

/** A duration that would be rounded stays as the user has typed it. */
function durationText(text: string): string {
  const timeMs = parseDurationMs(text.trim());
  const shown = timeMs ? seconds(timeMs / 1000) : '';
  return shown.includes('.') ? text.trim() : shown;
}

/** Names the words of a plain search in place of its LogQL. */
function withWords(query: string, words: string[] = []): string {
  const found = filtersIn(query).find(({ term }) => term);
  if (found) return withWords(found.without, [...words, `“${found.term}”`]);
  return words.length > 0 ? `${query === ALL_STREAMS ? 'any service' : query} with ${words.join(' and ')}` : query;
}

/** Returns a selector without its window, and without the stage that only keeps a count from failing. */
function sourceOf({ text }: Expression): string {
  const window = /\s*\[[^\]]*\]/.exec(masked(text));
  const rest = window ? text.slice(0, window.index) + text.slice(window.index + window[0].length) : text;
  return cut(withWords(rest.replace(' | drop __error__, __error_details__', '')), SOURCE_LENGTH_MAX);
}

function rangePhrase(name: string, selector: Expression, signal: Signal): string | undefined {
  const source = sourceOf(selector);
  const window = durationText(windowsIn(selector.text)[0] ?? '');
  const phrases = {
    metrics: { rate: `the rate of ${source}`, increase: `the increase of ${source} in ${window}` },
    logs: {
      rate: `the rate of lines of ${source}`,
      count_over_time: `the number of lines of ${source} in ${window}`,
      bytes_rate: `the data rate of ${source}`,
      bytes_over_time: `the size of the lines of ${source} in ${window}`,
    },
  };
  const isPlain = window && !/\|\s*unwrap\b/.test(masked(selector.text));
  return isPlain ? new Map(Object.entries(phrases[signal])).get(name) : undefined;
}

/** Returns nothing for a query that no short phrase describes. */
function phraseOf(node: Expression, signal: Signal): string | undefined {
  const { kind, name, args } = node;
  const [first, second] = args;
  if (kind === 'selector') return sourceOf(node);
  if (kind !== 'call' || !first) return undefined;
  if (name === 'histogram_quantile' && first.kind === 'number') {
    const [buckets, other] = selectorsOf(second);
    const percent = Number((Number(first.text) * 100).toPrecision(12));
    return buckets && !other ? `the p${percent} of ${sourceOf(buckets).replace(/_bucket\b/, '')}` : undefined;
  }
  if (!TOTALS.has(name)) return first.kind === 'selector' ? rangePhrase(name, first, signal) : undefined;
  const inner = phraseOf(first, signal);
  if (name === 'sum' && first.kind === 'call' && signal === 'logs') return inner;
  return inner && `the ${TOTALS.get(name)} of ${inner}`.replace(/^the sum of the (?=rate|increase)/, 'the total ');
}

function subjectOf({ signal, query, operator }: Condition): string {
  const root = parsed(query, signal);
  return (root && phraseOf(root, signal)) ?? (operator === ABSENT ? 'the query' : 'the value of the query');
}

function absenceText(condition: Condition): string {
  const selectors = condition.signal === 'logs' ? selectorsOf(parsed(condition.query, 'logs')) : [];
  const [lines] = selectors;
  const window = durationText(windowsIn(condition.query)[0] ?? '');
  return lines && window && selectors.length === 1
    ? `${sourceOf(lines)} has no lines within ${window}`
    : `${subjectOf(condition)} has no data`;
}

function limitText({ operator, threshold, unit }: Condition): string {
  const reading = readThreshold(threshold, unit);
  return `${OPERATORS.get(operator)} ${reading.fault === undefined ? reading.text : '…'}`;
}

/** Says how many alerts there are, and which missing data the rule notices. */
function coverageText(condition: Condition): string {
  const { signal, query, operator, memory } = condition;
  const root = parsed(query, signal);
  if (!root) return '';
  const data = signal === 'logs' ? 'lines' : 'data';
  const nothing = signal === 'logs' ? 'there are no lines at all' : 'there is no data at all';
  const each = fixedLabels(root) ? '' : `, with one alert for each ${eachOf(labelsOf(root))}`;
  const { isCovered } = gapsOf(condition);
  if (isCovered && each)
    return `${each} that had ${data} in the last ${durationText(memory) || '…'}, or with one if ${nothing}`;
  if (isCovered) return operator === ABSENT ? '' : `, also if ${nothing}`;
  // An `or` may be the user's own way to fill gaps.
  const missesGaps = holds(condition, 0) && !nodesOf(root).some(({ name }) => name === 'or');
  return missesGaps ? `${each}, but not without ${data}` : each;
}

function eventText(condition: Condition): string {
  if (!condition.operator) return 'the query has a result';
  return condition.operator === ABSENT ? absenceText(condition) : `${subjectOf(condition)} ${limitText(condition)}`;
}

export function sentenceOf(rule: Condition & { for: string; keepFiringFor: string }): string {
  const [wait, keep] = [rule.for, rule.keepFiringFor].map(durationText);
  const end = keep && `, and keeps firing for another ${keep}`;
  return `Fires when ${eventText(rule)}${wait && ` for ${wait}`}${coverageText(rule)}${end}.`;
}

const SYMBOLS: { [unit in Unit]?: string } = {
  nanoseconds: ' ns',
  microseconds: ' µs',
  milliseconds: ' ms',
  minutes: ' min',
  hours: ' h',
  days: ' d',
  rate: '/s',
  perMinute: '/min',
  mebibyteRate: ' MiB/s',
  percent: '%',
};
const VALUES: { [unit in Unit]?: string } = {
  seconds: '{{ $value | humanizeDuration }}',
  bytes: '{{ $value | humanize1024 }}B',
  byteRate: '{{ $value | humanize1024 }}B/s',
  bitRate: '{{ $value | humanize }}bit/s',
  share: '{{ $value | humanizePercentage }}',
  timestamp: '{{ $value | humanizeTimestamp }}',
};
const LABELS = '{{ range $k, $v := $labels }}{{ if ne $k "__name__" }} {{ $k }}={{ $v }}{{ end }}{{ end }}';

const valueTemplate = (unit: Unit): string =>
  VALUES[unit] ?? `{{ $value | printf "%.5g" }}${SYMBOLS[unit] ?? (UNITS[unit][0] === 'bytes' ? ` ${unit}` : '')}`;

/** Keeps braces in a user's query from opening an action of the template. */
const literal = (text: string): string =>
  text.replace(/^the /, 'The ').replace(/\{{2,}/g, (braces) => `{{ ${quoted(braces)} }}`);

/** Returns the template of a summary with the value, the threshold, and the labels of the series. */
export function summaryOf(condition: Condition): string {
  const { operator, unit } = condition;
  if (operator === ABSENT) return `${literal(absenceText(condition))}.${LABELS}`;
  if (!operator) return `The value is ${valueTemplate(unit)}.${LABELS}`;
  return `${literal(subjectOf(condition))} ${limitText(condition)}: ${valueTemplate(unit)}.${LABELS}`;
}
