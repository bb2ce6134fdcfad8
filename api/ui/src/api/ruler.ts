// Changes of single rules. The ruler APIs store whole groups, so each change reads its group just before it writes it.
import { get, HttpError, send } from '../core/http';
import type { Labels } from '../core/quote';
import { labelsKey } from './alerting';
import type { Signal } from './rules';

/** A rule as a rule file has it. */
export interface StoredRule {
  alert?: string;
  record?: string;
  expr: string;
  for?: string;
  keep_firing_for?: string;
  labels?: Labels;
  annotations?: Labels;
}

/** A group as a rule file has it. It may have more fields, which every change must keep. */
export interface StoredGroup {
  name: string;
  interval?: string;
  labels?: Labels;
  rules: StoredRule[];
}

export interface GroupKey {
  tenant: string;
  signal: Signal;
  namespace: string;
  group: string;
}

export interface RuleKey extends GroupKey {
  kind: 'alert' | 'record';
  rule: string;
  /** Number of earlier rules of the same kind and name in the group. */
  twin: number;
}

/** A rule as it was when the user opened it. */
export interface Original {
  key: GroupKey;
  group: StoredGroup;
  rule: StoredRule;
}

export const INTERVAL_DEFAULT = '1m';
const BASES = { metrics: 'config/v1/rules', logs: 'loki/api/v1/rules' };

export const nameOf = (rule: StoredRule): string => rule.alert ?? rule.record ?? '';

function segment(name: string): string {
  // The browser would resolve these names, and the request would reach a whole namespace.
  if (/^\.{0,2}$/.test(name)) throw new Error(`“${name}” cannot name a namespace or a group. Choose another name.`);
  return encodeURIComponent(name);
}

const namespacePath = (key: GroupKey) => `${BASES[key.signal]}/${segment(key.namespace)}`;
const groupPath = (key: GroupKey) => `${namespacePath(key)}/${segment(key.group)}`;

async function readGroup(key: GroupKey): Promise<StoredGroup | undefined> {
  try {
    return await get<StoredGroup>({ tenant: key.tenant }, groupPath(key), { format: 'json' });
  } catch (error) {
    if (error instanceof HttpError && error.status === 404) return undefined;
    throw error;
  }
}

async function writeGroup(key: GroupKey, group: StoredGroup): Promise<void> {
  const { tenant } = key;
  if (group.rules.length > 0) await send('POST', namespacePath(key), group, { tenant });
  else await send('DELETE', groupPath(key), undefined, { tenant });
}

export async function readRule(key: RuleKey): Promise<Original> {
  const group = await readGroup(key);
  const rule = group?.rules.filter((other) => other[key.kind] === key.rule)[key.twin];
  if (!group || !rule) throw new Error('This tenant has no such rule. Choose one on the page Rules.');
  return { key, group, rule };
}

/** Returns the present group of a rule, and the rule's index in it. */
async function findAgain({ key, rule }: Original): Promise<{ group: StoredGroup; index: number }> {
  const group = await readGroup(key);
  const index = group?.rules.findIndex((other) => JSON.stringify(other) === JSON.stringify(rule)) ?? -1;
  if (!group || index < 0) throw new Error('This rule has changed since you opened it. Load the page again.');
  return { group, index };
}

export async function deleteRule(original: Original): Promise<void> {
  const { group, index } = await findAgain(original);
  group.rules.splice(index, 1);
  await writeGroup(original.key, group);
}

const identity = (rule: StoredRule) => nameOf(rule) + labelsKey(rule.labels ?? {});

function assertDistinct(group: StoredGroup, rule: StoredRule): void {
  if (rule.alert && group.rules.some((other) => identity(other) === identity(rule)))
    throw new Error('The group already has a rule with this name and these labels. Choose another name.');
}

/** Adds, replaces or moves a rule. Without `interval`, the group keeps its own. */
export async function saveRule(
  key: GroupKey,
  rule: StoredRule,
  interval?: string,
  original?: Original,
): Promise<RuleKey> {
  const old = original && (await findAgain(original));
  const moves = original && groupPath(original.key) !== groupPath(key);
  const replaced = moves ? undefined : old;
  const created: StoredGroup = { ...(old?.group ?? { interval: INTERVAL_DEFAULT }), name: key.group, rules: [] };
  const group = replaced?.group ?? (await readGroup(key)) ?? created;
  // A rule that joins another group must keep the labels that it had from its old one.
  const stored = moves && group !== created ? { ...rule, labels: { ...old?.group.labels, ...rule.labels } } : rule;
  if (!original || moves || identity(original.rule) !== identity(rule)) assertDistinct(group, stored);
  const index = replaced?.index ?? group.rules.length;
  group.rules[index] = stored;
  await writeGroup(key, { ...group, interval: interval || group.interval });
  // The old rule goes last, so that a failure in between loses nothing.
  if (moves) await deleteRule(original);
  const kind = rule.record ? 'record' : 'alert';
  const twin = group.rules.slice(0, index).filter((other) => other[kind] === rule[kind]).length;
  return { ...key, kind, rule: nameOf(rule), twin };
}
