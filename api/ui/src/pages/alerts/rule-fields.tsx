// The inputs of the rule form.
import type { Group, Signal } from '../../api/rules';
import { counted } from '../../core/format';
import type { Draft } from '../../model/rule-draft';
import { Card } from '../../parts/basics';
import { Field } from '../../parts/forms';
import { PairsInput } from './pairs-input';

interface Props {
  draft: Draft;
  set(changes: Partial<Draft>): void;
}

const OPERATORS = [
  ['>', 'is above'],
  ['>=', 'is at least'],
  ['<', 'is below'],
  ['<=', 'is at most'],
  ['==', 'equals'],
  ['!=', 'does not equal'],
  ['', 'has any result'],
];

/** Returns the properties that tie an input to a text of the draft. */
const bound = ({ draft, set }: Props, name: Exclude<keyof Draft, 'isAlert' | 'labels' | 'annotations'>) => ({
  value: draft[name],
  onInput: (event: { currentTarget: { value: string } }) => set({ [name]: event.currentTarget.value }),
});

export function RuleFields(props: Props & { signal: Signal }) {
  const { draft, set, signal } = props;
  return (
    <Card title={draft.isAlert ? 'Alerting rule' : 'Recording rule'}>
      <Field label="Name">
        <input {...bound(props, 'name')} required />
      </Field>
      <Field label={signal === 'logs' ? 'LogQL query' : 'PromQL query'}>
        <textarea {...bound(props, 'query')} class="rule-query" rows={3} spellcheck={false} required />
      </Field>
      {draft.isAlert ? (
        <ConditionFields {...props} />
      ) : (
        <PairsInput legend="Labels" noun="label" pairs={draft.labels} onChange={(labels) => set({ labels })} />
      )}
    </Card>
  );
}

function ConditionFields(props: Props) {
  return (
    <>
      <div class="form">
        <Field label="Condition">
          <select {...bound(props, 'operator')}>
            {OPERATORS.map(([operator, name]) => (
              <option key={operator} value={operator}>
                {name}
              </option>
            ))}
          </select>
        </Field>
        {props.draft.operator && (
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
      <p class="dim">A series fires once it has met the condition for the time in “For”.</p>
    </>
  );
}

export function NotificationFields(props: Props) {
  const { draft, set } = props;
  return (
    <Card title="Notification">
      <Field label="Summary">
        <textarea
          rows={2}
          {...bound(props, 'summary')}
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
