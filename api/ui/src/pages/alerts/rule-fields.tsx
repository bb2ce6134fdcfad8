// The inputs of the rule form.
import type { Group } from '../../api/rules';
import { counted, cut } from '../../core/format';
import { gapsOf, hasThreshold, OPERATORS } from '../../model/condition';
import { type Draft, summaryIn } from '../../model/rule-draft';
import { scopesOf } from '../../model/scopes';
import { Card } from '../../parts/basics';
import { Field } from '../../parts/forms';
import { PairsInput } from './pairs-input';
import { RuleReading } from './rule-reading';

interface Props {
  draft: Draft;
  set(changes: Partial<Draft>): void;
}

type TextField = { [name in keyof Draft]-?: string extends Draft[name] ? name : never }[keyof Draft];

/** Returns the properties that tie an input to a text of the draft. */
const bound = ({ draft, set }: Props, name: TextField) => ({
  value: draft[name],
  onInput: (event: { currentTarget: { value: string } }) => set({ [name]: event.currentTarget.value }),
});

export function RuleFields(props: Props & { streamLabels?: string[] }) {
  const { draft, set } = props;
  return (
    <Card title={draft.isAlert ? 'Alerting rule' : 'Recording rule'}>
      <Field label="Name">
        <input {...bound(props, 'name')} required />
      </Field>
      <Field label={draft.signal === 'logs' ? 'LogQL query' : 'PromQL query'}>
        <textarea
          value={draft.query}
          onInput={({ currentTarget: { value } }) => set({ query: value, typedQuery: value })}
          class="rule-query"
          rows={3}
          spellcheck={false}
          required
        />
      </Field>
      {draft.isAlert ? (
        <>
          <ConditionFields {...props} />
          <ScopeFields {...props} />
          <RuleReading draft={draft} />
        </>
      ) : (
        <PairsInput legend="Labels" noun="label" pairs={draft.labels} onChange={(labels) => set({ labels })} />
      )}
    </Card>
  );
}

function ConditionFields(props: Props) {
  return (
    <div class="form">
      <Field label="Condition">
        <select {...bound(props, 'operator')}>
          {[...OPERATORS].map(([operator, name]) => (
            <option key={operator} value={operator}>
              {name}
            </option>
          ))}
        </select>
      </Field>
      {hasThreshold(props.draft) && (
        <Field label="Threshold">
          <input {...bound(props, 'threshold')} required />
        </Field>
      )}
      <Field label="For">
        <input {...bound(props, 'for')} placeholder="0s" />
      </Field>
      <Field label="Keep firing for">
        <input {...bound(props, 'keepFiringFor')} placeholder="0s" />
      </Field>
    </div>
  );
}

/** A choice of the scope changes the text of the query, so the rule has no state that its expression lacks. */
function ScopeFields(props: Props & { streamLabels?: string[] }) {
  const { draft, set, streamLabels } = props;
  const offered = draft.operator ? scopesOf(draft.signal, draft.typedQuery, streamLabels) : [];
  // The labels of the streams change with the range, and the chosen scope must stay in the list.
  const scopes =
    offered.length === 0 || offered.some(({ query }) => query === draft.query)
      ? offered
      : scopesOf(draft.signal, draft.query, streamLabels);
  const { needsZeros, remembers } = gapsOf(draft);
  if (scopes.length === 0) return null;
  return (
    <>
      <div class="form">
        <Field label="Alerts">
          <select
            value={scopes.findIndex(({ query }) => query === draft.query)}
            onInput={({ currentTarget: { value } }) => set({ query: scopes[Number(value)]?.query ?? draft.query })}
          >
            {scopes.map(({ name }, index) => (
              <option key={name} value={index}>
                {cut(name, 80)}
              </option>
            ))}
          </select>
        </Field>
        {remembers && (
          <Field label="Remember series for">
            <input {...bound(props, 'memory')} required />
          </Field>
        )}
      </div>
      {needsZeros && (
        <label class="check">
          <input type="checkbox" checked={draft.fillsGaps} onChange={() => set({ fillsGaps: !draft.fillsGaps })} />
          Count {draft.signal === 'logs' ? 'no lines' : 'no data'} as 0
        </label>
      )}
    </>
  );
}

export function NotificationFields(props: Props) {
  const { draft, set } = props;
  return (
    <Card title="Notification">
      <Field label="Summary">
        <textarea
          rows={4}
          {...bound(props, 'summary')}
          value={summaryIn(draft)}
          placeholder="Example: {{ $labels.pod }} is at {{ $value | humanize }}"
        />
      </Field>
      <div class="form">
        <Field label="Severity">
          <input {...bound(props, 'severity')} placeholder="critical, warning or info" />
        </Field>
        <Field label="Runbook URL">
          <input {...bound(props, 'runbook')} inputMode="url" placeholder="https://" />
        </Field>
      </div>
      <PairsInput legend="Other labels" noun="label" pairs={draft.labels} onChange={(labels) => set({ labels })} />
      <PairsInput
        legend="Other annotations"
        noun="annotation"
        pairs={draft.annotations}
        onChange={(annotations) => set({ annotations })}
      />
    </Card>
  );
}

/** `interval` applies if the user enters none. */
export function GroupFields(props: Props & { existing?: Group; interval: string }) {
  const { draft, existing, interval } = props;
  return (
    <Card title="Evaluation">
      <div class="form">
        <Field label="Namespace">
          <input {...bound(props, 'namespace')} required />
        </Field>
        <Field label="Group">
          <input {...bound(props, 'group')} placeholder={draft.name || 'Name of the rule'} />
        </Field>
        <Field label="Interval">
          <input {...bound(props, 'interval')} placeholder={interval} />
        </Field>
      </div>
      {existing && (
        <p class="dim">
          This group has {counted(existing.rules.length, 'rule')}. The interval applies to the whole group.
        </p>
      )}
    </Card>
  );
}
