// One alerting rule: its alerts, its graph and its history.
import { useEffect, useState } from 'preact/hooks';
import { alertingOf, useAlerting } from '../../api/alerting';
import { EVERY_MS, isFile, useRuleGroups } from '../../api/rules';
import { useView } from '../../core/view';
import { conditionOf } from '../../model/condition';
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
              <Card title="Graph">
                <RuleGraph tenant={group.tenant} signal={group.signal} condition={conditionOf(rule.query)} />
              </Card>
              <History key={JSON.stringify(key)} group={group} rule={rule} />
              {isFile(group.file) && <p class="dim">{FROM_FILE}</p>}
              <ReadOnlyHint />
            </>
          ) : (
            <Empty>
              This rule is not running. A new rule appears here within seconds.{' '}
              <a href={link('alerts')}>Show all alerts</a>.
            </Empty>
          )
        }
      </Result>
      {dialog}
    </>
  );
}
