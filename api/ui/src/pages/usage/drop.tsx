// A tenant's drop rules with their counts, and the form of a new one.
import type { DropRuleList } from '../../api/documents';
import { DROP_RULES, type DropReceipt } from '../../api/usage';
import { count, inUnit } from '../../core/format';
import { get } from '../../core/http';
import { useLoad } from '../../core/load';
import { useParam } from '../../core/view';
import { Ago, Card, Notices, Result } from '../../parts/basics';
import { Choice, Field } from '../../parts/forms';
import { Table } from '../../parts/table';
import { OneTenant } from './one-tenant';
import { NewRule, PercentField, RULES_EVERY_MS, RuleText, useRemoval } from './rule-parts';

export const DropPage = () => (
  <OneTenant>
    <Rules />
    <NewDropRule />
  </OneTenant>
);

function Rules() {
  const loaded = useLoad([], (ask) => get<DropRuleList>(ask, DROP_RULES), { everyMs: RULES_EVERY_MS });
  const removal = useRemoval(DROP_RULES, 'Store this data again?');
  return (
    <Card title="Drop rules">
      <p class="dim">
        A rule drops samples or lines as they arrive, and stored data stays. The counts run since the start of each
        node. Removed rules stay listed, because queries of their time still get a warning.
      </p>
      <Notices tone="bad" texts={[removal.error]} />
      <Result of={loaded}>
        {({ rules }) => (
          <Table
            rows={[...rules].sort((a, b) => Number(a.until_ms !== null) - Number(b.until_ms !== null))}
            keyOf={(rule) => `${rule.name} ${rule.from_ms}`}
            empty="The tenant has no drop rules."
            columns={[
              { name: 'Rule', look: 'wide', cell: (rule) => <RuleText name={rule.name} queries={[rule.query]} /> },
              { name: 'Signal', look: 'minor', cell: (rule) => rule.signal },
              { name: 'Keeps', look: 'number minor', cell: (rule) => inUnit(rule.keep, 'share') },
              { name: 'Dropped', look: 'number', cell: (rule) => count(rule.dropped) },
              { name: 'Start', look: 'number minor', cell: (rule) => <Ago timeMs={rule.from_ms} /> },
              {
                name: 'End',
                look: 'number',
                cell: (rule) => (rule.until_ms === null ? removal.button(rule) : <Ago timeMs={rule.until_ms} />),
              },
            ]}
          />
        )}
      </Result>
    </Card>
  );
}

function amountText(amount: DropReceipt['amount']): string {
  if (!amount) return 'The amount could not be counted.';
  if (amount.unit === 'nothing') return 'The rule matches nothing of the last hour.';
  return `The rule matches ${count(amount.matched)} of the ${count(amount.all)} ${amount.unit} of the last hour.`;
}

const effectOf = ({ amount, readers, objections, warnings }: DropReceipt) => (
  <>
    <Notices tone="info" texts={[amountText(amount)]} />
    <Notices tone="warn" texts={[...objections.map((text) => `Take care: ${text}.`), ...warnings]} />
    {readers.length === 0 && <p class="dim">No reader of this data is known.</p>}
  </>
);

function NewDropRule() {
  const signal = useParam('signal') || 'logs';
  const query = useParam('q');
  const isLogs = signal === 'logs';
  const example = isLogs ? '{service_name="cart"} | detected_level="debug"' : '{__name__=~"go_gc_.*"}';
  return (
    <NewRule<DropReceipt>
      path={DROP_RULES}
      ruleOf={(field) => ({ signal, query: field('query'), keep: Number(field('keep')) / 100 })}
      effectOf={effectOf}
      needsForce={(receipt) => receipt.objections.length > 0}
      question="Dropped data cannot be restored. Drop it from now on?"
    >
      <Field label="Signal">
        <Choice
          parameter="signal"
          label="Signal"
          options={[
            ['', 'Logs'],
            ['metrics', 'Metrics'],
          ]}
        />
      </Field>
      <Field label="Data to drop">
        <input name="query" class="query-text" defaultValue={query} placeholder={example} required />
      </Field>
      {isLogs && <PercentField label="Keep in %" name="keep" first="0" />}
    </NewRule>
  );
}
