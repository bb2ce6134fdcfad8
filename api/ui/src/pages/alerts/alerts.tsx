// Alerting rules with their alerts. Those that fire come first.
import { alertingOf, useAlerting } from '../../api/alerting';
import { useRestricted } from '../../api/overview';
import { alertingRules, type GroupRule, type Rule, useRuleGroups } from '../../api/rules';
import { useParam } from '../../core/view';
import { Empty, Result, Stat, type Tone } from '../../parts/basics';
import { Choice, Filter, useFilter } from '../../parts/forms';
import { Paged } from '../../parts/table';
import { DeliveryNotice, ReadOnlyHint } from './notices';
import { RuleCard } from './rule-card';
import { ruleParams } from './rule-key';
import { NoRules } from './rules';
import { useSilenceDialog } from './silence-dialog';

const STATES = ['firing', 'pending', 'unknown', 'inactive'];

export function AlertsPage() {
  const loaded = useRuleGroups({ type: 'alert' });
  const matches = useFilter('search');
  const state = useParam('state');
  const alerting = useAlerting();
  const { dialog, open } = useSilenceDialog();
  const isRestricted = useRestricted();
  const all = alertingRules(loaded.data);
  const shown = all
    .filter(({ group, rule }) => (!state || rule.state === state) && matches(group.name, rule.name))
    .sort((a, b) => STATES.indexOf(a.rule.state ?? '') - STATES.indexOf(b.rule.state ?? ''));
  const stat = (name: string, tone: Tone, isCounted: (rule: Rule) => boolean) => {
    const { length } = all.filter(({ rule }) => isCounted(rule));
    return (
      <Stat name={name} tone={length > 0 ? tone : 'plain'}>
        {length}
      </Stat>
    );
  };
  const none = isRestricted ? <Empty>No alert about your data is firing or pending.</Empty> : <NoRules />;
  const card = (source: GroupRule) => (
    <RuleCard
      key={JSON.stringify(ruleParams(source))}
      {...source}
      onSilence={open}
      alerting={alertingOf(alerting, source.group.tenant)}
    />
  );
  return (
    <>
      <Result of={loaded}>
        {() => (
          <>
            <DeliveryNotice of={alerting} />
            <div class="stats">
              {stat('Rules firing', 'bad', (rule) => rule.state === 'firing')}
              {stat('Pending', 'warn', (rule) => rule.state === 'pending')}
              {!isRestricted && stat('Inactive', 'good', (rule) => rule.state === 'inactive')}
              {!isRestricted && stat('With an error', 'bad', (rule) => rule.health === 'err')}
            </div>
            <div class="tools">
              <Filter parameter="search" label="Filter alerts" />
              <Choice
                parameter="state"
                label="State"
                options={[
                  ['', 'All states'],
                  ['firing', 'Firing'],
                  ['pending', 'Pending'],
                  ['inactive', 'Inactive'],
                ]}
              />
              <ReadOnlyHint />
            </div>
            {shown.length === 0 ? none : <Paged items={shown}>{card}</Paged>}
          </>
        )}
      </Result>
      {dialog}
    </>
  );
}
