// A tenant's keep rules with their progress, and the form of a new one.
import { KEEP_RULES, type KeepReceipt, type KeepRule, type KeepRuleList } from '../../api/usage';
import { counted, inUnit, seconds } from '../../core/format';
import { get } from '../../core/http';
import { useLoad } from '../../core/load';
import { Ago, Badge, Card, Meter, Notices, Result } from '../../parts/basics';
import { Field } from '../../parts/forms';
import { Table } from '../../parts/table';
import { useReadOnlyReason } from '../alerts/notices';
import { OneTenant } from './one-tenant';
import { NewRule, PercentField, RULES_EVERY_MS, RuleText, useRemoval } from './rule-parts';

export const keptFor = (retentionMs: number): string =>
  `Kept data ${retentionMs ? `expires at the age of ${seconds(retentionMs / 1000)}` : 'does not expire'}.`;

export function KeepPage() {
  const reason = useReadOnlyReason();
  return (
    <OneTenant>
      <Rules mayChange={!reason} />
      {reason ? <p class="dim">{reason}</p> : <NewKeepRule />}
    </OneTenant>
  );
}

const progressOf = ({ progress }: KeepRule) =>
  progress >= 1 ? (
    <Badge tone="good">copied</Badge>
  ) : (
    <span class="figure nowrap">
      {Math.floor(progress * 100)} %<Meter share={progress} label="Progress" />
    </span>
  );

function Rules({ mayChange }: { mayChange: boolean }) {
  const loaded = useLoad([], (ask) => get<KeepRuleList>(ask, KEEP_RULES), {
    everyMs: RULES_EVERY_MS,
  });
  const removal = useRemoval(KEEP_RULES, 'Keep no further traces?');
  return (
    <Card title="Keep rules">
      <Notices tone="bad" texts={[removal.error]} />
      <Result of={loaded}>
        {({ rules, spans, lines, retention_ms: retentionMs }) => (
          <>
            <p class="dim">
              A rule copies whole traces once they are an hour old, so that they outlast the retention.{' '}
              {keptFor(retentionMs)}
            </p>
            <p>
              Kept in all: {counted(spans, 'span')} and {counted(lines, 'log line')}.
            </p>
            <Notices tone="warn" texts={rules.map(({ name, error }) => error && `${name}: ${error}`)} />
            <Table
              rows={rules}
              keyOf={(rule) => rule.name}
              empty="The tenant has no keep rules."
              columns={[
                {
                  name: 'Rule',
                  look: 'wide',
                  cell: (rule) => <RuleText name={rule.name} queries={[rule.traces, rule.with_logs]} />,
                },
                { name: 'Matches kept', look: 'number', cell: (rule) => inUnit(rule.share, 'share') },
                { name: 'Earlier traces', cell: progressOf },
                {
                  name: 'Copied until',
                  look: 'number minor',
                  cell: (rule) => (rule.copied_until_ms ? <Ago timeMs={rule.copied_until_ms} /> : '–'),
                },
                { name: 'Action', look: 'number', cell: (rule) => mayChange && removal.button(rule) },
              ]}
            />
          </>
        )}
      </Result>
    </Card>
  );
}

function effectOf({ estimate, needs_force: needsForce, warnings }: KeepReceipt) {
  const amount =
    estimate &&
    `The rule would keep about ${inUnit(estimate.share, 'share')} of the last day's bytes: ${counted(estimate.traces, 'trace')} with ${counted(estimate.spans, 'span')}.`;
  return (
    <>
      <Notices tone="info" texts={[amount ?? 'The amount could not be counted.']} />
      <Notices tone="warn" texts={warnings} />
      {needsForce && (
        <Notices tone="warn" texts={['Over 20 % is rarely meant. Narrow the query, or lower the share.']} />
      )}
    </>
  );
}

function NewKeepRule() {
  return (
    <NewRule<KeepReceipt>
      path={KEEP_RULES}
      ruleOf={(field) => ({
        traces: field('traces'),
        with_logs: field('logs') || null,
        share: Number(field('share')) / 100,
      })}
      effectOf={effectOf}
      needsForce={(receipt) => receipt.needs_force}
      question="Keep these traces, the stored ones too?"
    >
      <Field label="Traces (TraceQL)">
        <input name="traces" class="query-text" placeholder="{ status = error }" required />
      </Field>
      <Field label="With their lines in (LogQL, optional)">
        <input name="logs" class="query-text" placeholder='{namespace="shop"}' />
      </Field>
      <PercentField label="Share in %" name="share" first="100" />
    </NewRule>
  );
}
