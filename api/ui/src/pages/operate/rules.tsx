// Groups of rules, with the last error of each rule.
import { type Group, type Rule, useRuleGroups } from '../../api/rules';
import { seconds } from '../../core/format';
import { useParam, useView } from '../../core/view';
import { Ago, Badge, Card, Empty, Result, Text, type Tone } from '../../parts/basics';
import { Choice, Filter, useFilter } from '../../parts/forms';
import { Paged, Table } from '../../parts/table';

const HEALTH: Record<Rule['health'], [string, Tone]> = {
  ok: ['ok', 'good'],
  err: ['error', 'bad'],
  unknown: ['not run', 'plain'],
};

/** The rule's expression as a link to its result, and its last error. */
export function Expression({ group, rule }: { group: Group; rule: Rule }) {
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

export const NoRules = () => (
  <Empty>
    This tenant has no such rules. They come from <code>prometheus.config_file</code>, or from Grafana and{' '}
    <code>mimirtool</code>.
  </Empty>
);

export function RulesPage() {
  const loaded = useRuleGroups();
  const matches = useFilter('search');
  const health = useParam('health');
  const isShown = (group: Group, rule: Rule) =>
    (!health || rule.health === health) && matches(group.name, rule.name, rule.query);
  const groups = (loaded.data ?? [])
    .map((group) => ({ ...group, rules: group.rules.filter((rule) => isShown(group, rule)) }))
    .filter(({ rules }) => rules.length > 0);
  return (
    <>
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
      </div>
      <Result of={loaded}>
        {() =>
          groups.length === 0 ? <NoRules /> : <Paged items={groups}>{(group) => <GroupCard group={group} />}</Paged>
        }
      </Result>
    </>
  );
}

function GroupCard({ group }: { group: Group }) {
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
      <Table
        rows={group.rules}
        columns={[
          { name: 'Health', cell: ({ health }) => <Badge tone={HEALTH[health][1]}>{HEALTH[health][0]}</Badge> },
          {
            name: 'Rule',
            look: 'wide',
            cell: (rule) => (
              <>
                <strong>
                  <Text value={rule.name} />
                </strong>{' '}
                <span class="dim">{rule.type}</span>
                <Expression group={group} rule={rule} />
              </>
            ),
          },
          { name: 'Last run', look: 'number minor', cell: (rule) => <Ago timeMs={Date.parse(rule.lastEvaluation)} /> },
          { name: 'Took', look: 'number minor', cell: (rule) => seconds(rule.evaluationTime) },
        ]}
      />
    </Card>
  );
}
