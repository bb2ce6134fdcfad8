// The parameters by which an address names a rule.
import type { RuleKey } from '../../api/ruler';
import type { Group, GroupRule } from '../../api/rules';
import type { Changes } from '../../core/address';
import { useView } from '../../core/view';

export const keyParams = (key: RuleKey): Changes => ({
  ...key,
  kind: key.kind === 'record' ? 'record' : '',
  signal: key.signal === 'logs' ? 'logs' : '',
  twin: key.twin > 0 ? String(key.twin) : '',
});

export function ruleParams({ group, rule }: GroupRule): Changes {
  const { tenant, signal, file: namespace } = group;
  const twin = group.rules.filter(({ name, type }) => name === rule.name && type === rule.type).indexOf(rule);
  const kind = rule.type === 'recording' ? 'record' : 'alert';
  return keyParams({ tenant, signal, namespace, group: group.name, kind, rule: rule.name, twin });
}

export function useRuleKey(): RuleKey {
  const { tenant, params } = useView();
  const read = (name: string) => params.get(name) ?? '';
  const signal = read('signal') === 'logs' ? 'logs' : 'metrics';
  return {
    tenant,
    signal,
    namespace: read('namespace'),
    group: read('group'),
    kind: read('kind') === 'record' ? 'record' : 'alert',
    rule: read('rule'),
    twin: Number(read('twin')),
  };
}

export const isGroupOf = (key: Pick<RuleKey, 'signal' | 'namespace' | 'group'>, group: Group): boolean =>
  group.signal === key.signal && group.file === key.namespace && group.name === key.group;
