// Parts that keep rules and drop rules share: the form with its dry run, and the removal.
import type { ComponentChildren } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { reload, useView } from '../../core/view';
import { Card, Notices, Text } from '../../parts/basics';
import { Confirm, Field, onFields } from '../../parts/forms';

export const RULES_EVERY_MS = 3000;

interface Props<Receipt> {
  path: string;
  /** Inputs beside the name. */
  children: ComponentChildren;
  ruleOf(field: (name: string) => string): object;
  effectOf(receipt: Receipt): ComponentChildren;
  needsForce(receipt: Receipt): boolean;
  /** Asked before the rule is added. */
  question: string;
}

/** Only the rule of a dry run can be added. Any edit discards the dry run, also one that is under way. */
export function NewRule<Receipt>({ path, children, ruleOf, effectOf, needsForce, question }: Props<Receipt>) {
  const { tenant } = useView();
  const action = useAction();
  const editsCount = useRef(0);
  const [trial, setTrial] = useState<{ rule: object; receipt: Receipt }>();
  const discard = () => {
    editsCount.current += 1;
    setTrial(undefined);
  };
  const tryOut = async (field: (name: string) => string) => {
    discard();
    const before = editsCount.current;
    const rule = { name: field('name'), ...ruleOf(field) };
    const receipt = await send<Receipt>('POST', path, { ...rule, dry_run: true }, { tenant });
    if (editsCount.current === before) setTrial({ rule, receipt });
  };
  const force = trial !== undefined && needsForce(trial.receipt);
  const add = () => {
    discard();
    action.run(() => send('POST', path, { ...trial?.rule, force }, { tenant }).then(reload));
  };
  return (
    <Card title="New rule">
      <form class="form rule-inputs" onInput={discard} onSubmit={onFields((field) => action.run(() => tryOut(field)))}>
        <Field label="Name">
          <input name="name" autocomplete="off" required />
        </Field>
        {children}
        <button type="submit" class="primary" disabled={action.busy}>
          Dry run
        </button>
      </form>
      {action.busy && <p class="empty loading">Counting…</p>}
      <Notices tone="bad" texts={[action.error]} />
      {trial && (
        <>
          {effectOf(trial.receipt)}
          <div class="tools">
            <span class="dim grow">Nothing has changed yet.</span>
            <Confirm name={force ? 'Add anyway' : 'Add rule'} question={question} onConfirm={add} />
          </div>
        </>
      )}
    </Card>
  );
}

export const PercentField = ({ label, name, first }: { label: string; name: string; first: string }) => (
  <Field label={label}>
    <input name={name} type="number" min={0} max={100} step="any" defaultValue={first} required />
  </Field>
);

export function RuleText({ name, queries }: { name: string; queries: (string | null)[] }) {
  return (
    <>
      <strong class="saving-name">
        <Text value={name} />
      </strong>
      {queries.map(
        (query, index) =>
          query && (
            <div key={index}>
              <code>
                <Text value={query} max={2000} />
              </code>
            </div>
          ),
      )}
    </>
  );
}

export function useRemoval(path: string, question: string) {
  const { tenant } = useView();
  const { run, error } = useAction();
  const remove = (name: string) =>
    send('DELETE', `${path}/${encodeURIComponent(name)}`, undefined, { tenant }).then(reload);
  const button = ({ name }: { name: string }) => (
    <Confirm name="Remove" question={question} onConfirm={() => run(() => remove(name))} />
  );
  return { button, error };
}
