// The fields of the rule form, and the rule that they stand for.
import type { Original, StoredRule } from '../api/ruler';
import type { Signal } from '../api/rules';
import type { Unit } from '../core/format';
import type { Labels } from '../core/quote';
import { parseDurationMs } from '../core/range';
import {
  type Condition,
  conditionOf,
  countOf,
  expressionOf,
  gapsOf,
  hasThreshold,
  isCondition,
  windowsIn,
  withUnit,
} from './condition';
import { isLinesQuery } from './logql';
import type { Metadata } from './promql';
import { gaugeIn } from './scopes';
import { summaryOf } from './sentence';
import { readThreshold } from './threshold';
import { unitOfQuery } from './units';

export type Pair = [name: string, value: string];

export interface Draft extends Condition {
  isAlert: boolean;
  name: string;
  /** The query as it was typed or given, before a choice of its scope. */
  typedQuery: string;
  for: string;
  keepFiringFor: string;
  severity: string;
  /** Missing while the summary follows the condition. */
  summary?: string;
  runbook: string;
  /** Labels and annotations that have no field of their own. */
  labels: Pair[];
  annotations: Pair[];
  namespace: string;
  /** Empty for a group with the name of the rule. */
  group: string;
  /** Empty to leave the interval of the group as it is. */
  interval: string;
}

/** PromQL takes a series for present this long after its last sample. */
const LOOKBACK = '5m';

export const isWebUrl = (text: string): boolean => /^https?:\/\/[^\s/]\S*$/i.test(text.trim());

function fieldsOf(rule: StoredRule, signal: Signal) {
  const isAlert = rule.record === undefined;
  const { severity = '', ...labels } = rule.labels ?? {};
  const { summary = '', runbook_url: runbook = '', ...annotations } = rule.annotations ?? {};
  const condition = isAlert ? conditionOf(rule.expr, signal) : { ...conditionOf('', signal), query: rule.expr };
  return {
    ...condition,
    typedQuery: condition.query,
    isAlert,
    name: rule.alert ?? rule.record ?? '',
    for: rule.for ?? '',
    keepFiringFor: rule.keep_firing_for ?? '',
    severity: isAlert ? severity : '',
    summary,
    runbook,
    // An empty severity removes the label from the alerts, and the field cannot say that.
    labels: Object.entries(isAlert && severity ? labels : (rule.labels ?? {})),
    annotations: Object.entries(annotations),
    interval: '',
  };
}

export function draftOf({ key, rule }: Original, metadata: Metadata = {}): Draft {
  const plain = fieldsOf(rule, key.signal);
  const fields = withUnit(plain, unitOfQuery(key.signal, plain.query, metadata));
  // A summary that the form has written also has the threshold in the user's own unit, such as `0.9 s`.
  const spellings = [
    fields.threshold,
    / (?:is [a-z ]+|equals?) ([-\d][^{]*): \{\{ \$value/.exec(fields.summary)?.[1] ?? '',
  ];
  const written = spellings
    .map((threshold) => ({ ...fields, threshold }))
    .find((guess) => expressionOf(guess) === expressionOf(fields) && summaryOf(guess) === fields.summary);
  return { ...(written ? { ...written, summary: undefined } : fields), namespace: key.namespace, group: key.group };
}

/** A page that names the `unit` has written its query on purpose, so that query keeps its scope. */
export function newDraft(signal: Signal, given: string, metadata: Metadata = {}, unit?: Unit): Draft {
  // A count waits for nothing, because one line leaves its window before `for` is over.
  const rule =
    signal === 'logs' && isLinesQuery(given) ? { expr: `${countOf(given)} > 0` } : { expr: given, for: '5m' };
  const fields = fieldsOf(rule, signal);
  const operator = fields.operator || (isCondition(fields.query) ? '' : '>');
  const query = (signal === 'metrics' && !fields.operator && !unit && gaugeIn(fields.query, metadata)) || fields.query;
  const defaults = { fillsGaps: true, summary: undefined, severity: 'warning', namespace: 'alerts', group: '' };
  return withUnit({ ...fields, ...defaults, query, operator }, unit ?? unitOfQuery(signal, query, metadata));
}

export const summaryIn = (draft: Draft): string => draft.summary ?? summaryOf(draft);

/** Returns the pairs that the user has filled in. */
export const filled = (pairs: Pair[]): Pair[] =>
  pairs.map(([name, value]): Pair => [name.trim(), value]).filter(([name, value]) => name || value);

const withFields = (pairs: Pair[], fields: Labels): Pair[] => [
  ...filled(pairs),
  ...Object.entries(fields).filter(([, value]) => value),
];
const labelsOf = (draft: Draft) => withFields(draft.labels, { severity: draft.severity.trim() });
const annotationsOf = (draft: Draft) =>
  withFields(draft.annotations, { summary: summaryIn(draft), runbook_url: draft.runbook.trim() });

function pairsFault(kind: string, pairs: Pair[]): string | undefined {
  const names = pairs.map(([name]) => name);
  if (names.includes('')) return `Give each ${kind} a name.`;
  const twice = names.find((name, index) => names.indexOf(name) < index);
  return twice && `The ${kind} “${twice}” is there twice. Remove one.`;
}

/** A rule that forgets a series before its window and its `for` are over would never fire for it. */
function memoryFault(draft: Draft): string | undefined {
  const timeMs = (text: string) => parseDurationMs(text.trim()) ?? 0;
  const windowMs = Math.max(...windowsIn(draft.query).map(timeMs), draft.signal === 'metrics' ? timeMs(LOOKBACK) : 0);
  if (!gapsOf(draft).remembers || timeMs(draft.memory) > windowMs + timeMs(draft.for)) return undefined;
  return 'Enter a duration in “Remember series for” that is longer than the window of the query and “For” together.';
}

/** Returns the next thing that the user must do before the rule can be evaluated. */
export function faultOf(draft: Draft): string | undefined {
  if (!draft.query.trim()) return 'Enter a query.';
  if (expressionOf(draft) === undefined)
    return hasThreshold(draft)
      ? readThreshold(draft.threshold, draft.unit).fault
      : 'The query cannot be read. Correct it.';
  const durations = { For: draft.for, 'Keep firing for': draft.keepFiringFor, Interval: draft.interval };
  for (const [name, text] of Object.entries(durations)) {
    if (!['', '0'].includes(text.trim()) && parseDurationMs(text.trim()) === undefined)
      return `Enter a duration in “${name}”, such as 30s or 5m.`;
  }
  return memoryFault(draft) ?? pairsFault('label', labelsOf(draft)) ?? pairsFault('annotation', annotationsOf(draft));
}

/** Returns the rule of a draft without a fault. An unchanged expression keeps its layout and its comments. */
export function ruleOf(draft: Draft, original?: StoredRule): StoredRule {
  const expression = expressionOf(draft) ?? '';
  const expr = original && expressionOf(fieldsOf(original, draft.signal)) === expression ? original.expr : expression;
  const rule = { ...original, expr, labels: Object.fromEntries(labelsOf(draft)) };
  if (!draft.isAlert) return { ...rule, record: draft.name.trim() };
  return {
    ...rule,
    alert: draft.name.trim(),
    for: draft.for.trim() || undefined,
    keep_firing_for: draft.keepFiringFor.trim() || undefined,
    annotations: Object.fromEntries(annotationsOf(draft)),
  };
}
