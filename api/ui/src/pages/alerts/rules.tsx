// Groups of rules, with the last error of each rule.
import { useAlerting } from '../../api/alerting';
import { type Group, type GroupRule, isFile, type Rule, useRuleGroups } from '../../api/rules';
import { seconds } from '../../core/format';
import { useParam, useView } from '../../core/view';
import { Ago, Badge, Card, Empty, Result, Text, type Tone } from '../../parts/basics';
import { Choice, Filter, useFilter } from '../../parts/forms';
import { Paged, Table } from '../../parts/table';
import { DeliveryNotice, FROM_FILE, ReadOnlyHint, useReadOnlyReason } from './notices';
import { ruleParams } from './rule-key';

const HEALTH: Record<Rule['health'], [string, Tone]> = {
  ok: ['ok', 'good'],
  err: ['error', 'bad'],
  unknown: ['not run', 'plain'],
};

/** The rule's expression as a link to its result, and its last error. */
export function Expression({ group, rule }: GroupRule) {
  const { link } = useView();
  const { tenant } = group;
  const href =
    group.signal === 'logs'
      ? link('ui/logs', { q: rule.query, tenant })
      : link('graph', { 'g0.expr': rule.query, tenant });
  return (
    <>
      <div>
        <a href={href}>
          <code>
            <Text value={rule.query} max={1000} />
          </code>
        </a>
      </div>
      {rule.lastError && (
        <div class="error-text">
          <Text value={rule.lastError} max={2000} />
        </div>
      )}
    </>
  );
}

export function EditLink(source: GroupRule) {
  const { link } = useView();
  if (useReadOnlyReason() || isFile(source.group.file)) return null;
  return (
    <a class="button" href={link('ui/rule', ruleParams(source))}>
      Edit or delete
    </a>
  );
}

export function NoRules() {
  const { link } = useView();
  return (
    <Empty>
      This tenant has no such rules. Choose “Alert on this query” on <a href={link('graph')}>Metrics</a> or{' '}
      <a href={link('ui/logs')}>Logs</a>, or run <code>trine rules load FILE</code>.
    </Empty>
  );
}

export function RulesPage() {
  const loaded = useRuleGroups({ exclude_alerts: 'true' });
  const alerting = useAlerting(0);
  const matches = useFilter('search');
  const health = useParam('health');
  const isShown = (group: Group, rule: Rule) =>
    (!health || rule.health === health) && matches(group.name, rule.name, rule.query);
  const groups = (loaded.data ?? [])
    .map((group) => ({ group, rules: group.rules.filter((rule) => isShown(group, rule)) }))
    .filter(({ rules }) => rules.length > 0);
  return (
    <>
      <DeliveryNotice of={alerting} />
      <div class="tools">
        <Filter parameter="search" label="Filter rules" />
        <Choice
          parameter="health"
          label="Health"
          options={[
            ['', 'All rules'],
            ['err', 'Rules with an error'],
          ]}
        />
        <ReadOnlyHint />
      </div>
      <Result of={loaded}>
        {() =>
          groups.length === 0 ? <NoRules /> : <Paged items={groups}>{(shown) => <GroupCard {...shown} />}</Paged>
        }
      </Result>
    </>
  );
}

function GroupCard({ group, rules }: { group: Group; rules: Rule[] }) {
  const { link } = useView();
  const about = `${group.tenant} · ${group.file} · ${group.signal} · every ${seconds(group.interval)}`;
  return (
    <Card
      label={`Group ${group.name}`}
      title={<Text value={group.name} />}
      tools={
        <span class="dim">
          <Text value={about} />
        </span>
      }
    >
      {isFile(group.file) && <p class="dim">{FROM_FILE}</p>}
      <Table
        rows={rules}
        columns={[
          { name: 'Health', cell: ({ health }) => <Badge tone={HEALTH[health][1]}>{HEALTH[health][0]}</Badge> },
          {
            name: 'Rule',
            look: 'wide',
            cell: (rule) => (
              <>
                <div class="tools small">
                  <strong>
                    {rule.type === 'alerting' ? (
                      <a href={link('ui/alert', ruleParams({ group, rule }))}>
                        <Text value={rule.name} />
                      </a>
                    ) : (
                      <Text value={rule.name} />
                    )}
                  </strong>
                  <span class="dim">{rule.type}</span>
                  <EditLink group={group} rule={rule} />
                </div>
                <Expression group={group} rule={rule} />
              </>
            ),
          },
          { name: 'Last run', look: 'number minor', cell: (rule) => <Ago timeMs={Date.parse(rule.lastEvaluation)} /> },
          { name: 'Duration', look: 'number minor', cell: (rule) => seconds(rule.evaluationTime) },
        ]}
      />
    </Card>
  );
}
