// One alerting rule: its alerts, its graph and its history.
import { useEffect, useMemo, useState } from 'preact/hooks';
import { alertingOf, useAlerting } from '../../api/alerting';
import { useUnit } from '../../api/query-facts';
import { EVERY_MS, type GroupRule, isFile, useRuleGroups } from '../../api/rules';
import { useView } from '../../core/view';
import { conditionOf, withUnit } from '../../model/condition';
import { Card, Empty, Result } from '../../parts/basics';
import { History } from './history';
import { DeliveryNotice, FROM_FILE, ReadOnlyHint } from './notices';
import { RuleCard } from './rule-card';
import { RuleGraph } from './rule-graph';
import { isGroupOf, useRuleKey } from './rule-key';
import { useSilenceDialog } from './silence-dialog';

/** A rule that was just saved takes a moment to start, so the page asks more often at its start. */
const EVERY_MS_FIRST = 1000;

export function AlertPage() {
  const { link } = useView();
  const key = useRuleKey();
  const [everyMs, setEveryMs] = useState(EVERY_MS_FIRST);
  useEffect(() => {
    const timer = setTimeout(() => setEveryMs(EVERY_MS), EVERY_MS);
    return () => clearTimeout(timer);
  }, []);
  const filter = { type: 'alert', 'file[]': key.namespace, 'rule_group[]': key.group, 'rule_name[]': key.rule };
  const loaded = useRuleGroups(filter, everyMs);
  const alerting = useAlerting();
  const { dialog, open } = useSilenceDialog();
  const group = loaded.data?.find((one) => isGroupOf(key, one));
  const rule = group?.rules.filter(({ name }) => name === key.rule)[key.twin];
  return (
    <>
      <Result of={loaded}>
        {() =>
          group && rule?.type === 'alerting' ? (
            <>
              <DeliveryNotice of={alerting} />
              <RuleCard group={group} rule={rule} onSilence={open} alerting={alertingOf(alerting, group.tenant)} />
              {rule.query && <Graph group={group} rule={rule} />}
              {rule.query && <History key={JSON.stringify(key)} group={group} rule={rule} />}
              {isFile(group.file) && <p class="dim">{FROM_FILE}</p>}
              <ReadOnlyHint />
            </>
          ) : (
            <Empty>
              A new rule starts within seconds, and then appears here. No running rule has this name yet.{' '}
              <a href={link('alerts')}>Show all alerts</a>.
            </Empty>
          )
        }
      </Result>
      {dialog}
    </>
  );
}

function Graph({ group: { tenant, signal }, rule }: GroupRule) {
  const condition = useMemo(() => conditionOf(rule.query, signal), [rule.query, signal]);
  const unit = useUnit(signal, condition.query, tenant);
  return (
    <Card title="Graph">
      <RuleGraph tenant={tenant} condition={withUnit(condition, unit)} />
    </Card>
  );
}
