// The fields of the rule form, and the rule that they stand for.
import type { Original, StoredRule } from '../api/ruler';
import type { Signal } from '../api/rules';
import type { Labels } from '../core/quote';
import { parseDurationMs } from '../core/range';
import { type Condition, conditionOf, countOf, expressionOf, isCondition } from './condition';
import { isLinesQuery } from './logql';

export type Pair = [name: string, value: string];

export interface Draft extends Condition {
  isAlert: boolean;
  name: string;
  for: string;
  keepFiringFor: string;
  severity: string;
  summary: string;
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

export const isWebUrl = (text: string): boolean => /^https?:\/\/[^\s/]\S*$/i.test(text.trim());

function fieldsOf(rule: StoredRule) {
  const isAlert = rule.record === undefined;
  const { severity = '', ...labels } = rule.labels ?? {};
  const { summary = '', runbook_url: runbook = '', ...annotations } = rule.annotations ?? {};
  return {
    ...(isAlert ? conditionOf(rule.expr) : { query: rule.expr, operator: '', threshold: '' }),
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

export const draftOf = ({ key, rule }: Original): Draft => ({
  ...fieldsOf(rule),
  namespace: key.namespace,
  group: key.group,
});

export function newDraft(signal: Signal, query: string): Draft {
  // A count waits for nothing, because one line leaves its window before `for` is over.
  const rule =
    signal === 'logs' && isLinesQuery(query) ? { expr: `${countOf(query)} > 0` } : { expr: query, for: '5m' };
  const fields = fieldsOf(rule);
  const operator = fields.operator || (isCondition(fields.query) ? '' : '>');
  return { ...fields, operator, severity: 'warning', namespace: 'alerts', group: '' };
}

/** Returns the pairs that the user has filled in. */
export const filled = (pairs: Pair[]): Pair[] =>
  pairs.map(([name, value]): Pair => [name.trim(), value]).filter(([name, value]) => name || value);

const withFields = (pairs: Pair[], fields: Labels): Pair[] => [
  ...filled(pairs),
  ...Object.entries(fields).filter(([, value]) => value),
];
const labelsOf = (draft: Draft) => withFields(draft.labels, { severity: draft.severity.trim() });
const annotationsOf = (draft: Draft) =>
  withFields(draft.annotations, { summary: draft.summary, runbook_url: draft.runbook.trim() });

function pairsFault(kind: string, pairs: Pair[]): string | undefined {
  const names = pairs.map(([name]) => name);
  if (names.includes('')) return `Give each ${kind} a name.`;
  const twice = names.find((name, index) => names.indexOf(name) < index);
  return twice && `The ${kind} “${twice}” is there twice. Remove one.`;
}

/** Returns the next thing that the user must do before the rule can be evaluated. */
export function faultOf(draft: Draft): string | undefined {
  if (!draft.query.trim()) return 'Enter a query.';
  if (expressionOf(draft) === undefined) return 'Enter a threshold, such as 0.5, 20k, 250 ms or 400 MiB.';
  const durations = { For: draft.for, 'Keep firing for': draft.keepFiringFor, Interval: draft.interval };
  for (const [name, text] of Object.entries(durations)) {
    if (!['', '0'].includes(text.trim()) && parseDurationMs(text.trim()) === undefined)
      return `Enter a duration in “${name}”, such as 30s or 5m.`;
  }
  return pairsFault('label', labelsOf(draft)) ?? pairsFault('annotation', annotationsOf(draft));
}

/** Returns the rule of a draft without a fault. An unchanged expression keeps its layout and its comments. */
export function ruleOf(draft: Draft, original?: StoredRule): StoredRule {
  const expression = expressionOf(draft) ?? '';
  const expr = original && expressionOf(fieldsOf(original)) === expression ? original.expr : expression;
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
