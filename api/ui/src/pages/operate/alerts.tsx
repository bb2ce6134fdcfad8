// Alerting rules with their alerts. Those that fire come first.
import { type Alert, type Group, type Rule, useRuleGroups } from '../../api/rules';
import { inUnit, seconds } from '../../core/format';
import { useParam } from '../../core/view';
import { Ago, Badge, Card, Chips, Result, Stat, Text, type Tone } from '../../parts/basics';
import { Choice, Filter, useFilter } from '../../parts/forms';
import { Paged, Table } from '../../parts/table';
import { Expression, NoRules } from './rules';

const STATES = ['firing', 'pending', 'unknown', 'inactive'];
const TONES: Record<string, Tone> = { firing: 'bad', pending: 'warn', inactive: 'good' };

export function AlertsPage() {
  const loaded = useRuleGroups();
  const matches = useFilter('search');
  const state = useParam('state');
  const all = (loaded.data ?? []).flatMap((group) =>
    group.rules.filter(({ type }) => type === 'alerting').map((rule) => ({ group, rule })),
  );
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
  return (
    <Result of={loaded}>
      {() => (
        <>
          <div class="stats">
            {stat('Rules firing', 'bad', (rule) => rule.state === 'firing')}
            {stat('Pending', 'warn', (rule) => rule.state === 'pending')}
            {stat('Inactive', 'good', (rule) => rule.state === 'inactive')}
            {stat('With an error', 'bad', (rule) => rule.health === 'err')}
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
          </div>
          {shown.length === 0 ? (
            <NoRules />
          ) : (
            <Paged items={shown}>{({ group, rule }) => <RuleCard group={group} rule={rule} />}</Paged>
          )}
        </>
      )}
    </Result>
  );
}

function RuleCard({ group, rule }: { group: Group; rule: Rule }) {
  const badge = (state = 'unknown') => <Badge tone={TONES[state] ?? 'plain'}>{state}</Badge>;
  const about = `${group.tenant} · ${group.name}${rule.duration ? ` · for ${seconds(rule.duration)}` : ''}`;
  const content = ({ labels: { alertname: _, ...labels }, annotations }: Alert) => (
    <>
      {Object.entries(annotations).map(([name, text]) => (
        <div key={name}>
          <span class="dim">
            <Text value={name} />:
          </span>{' '}
          <Text value={text} max={1000} />
        </div>
      ))}
      <Chips labels={labels} />
    </>
  );
  return (
    <Card
      label={`Alert ${rule.name}`}
      title={
        <>
          {badge(rule.state)} <Text value={rule.name} />
        </>
      }
      tools={
        <span class="dim">
          <Text value={about} />
        </span>
      }
    >
      <Expression group={group} rule={rule} />
      {rule.alerts && rule.alerts.length > 0 && (
        <Table
          rows={rule.alerts}
          first={10}
          columns={[
            { name: 'Alert', look: 'wide', cell: content },
            { name: 'State', look: 'minor', cell: (alert) => badge(alert.state) },
            { name: 'Began', look: 'number', cell: (alert) => <Ago timeMs={Date.parse(alert.activeAt)} /> },
            { name: 'Value', look: 'number', cell: (alert) => inUnit(Number(alert.value), 'number') },
          ]}
        />
      )}
    </Card>
  );
}
