// The page that adds an alerting rule, or changes or deletes a stored rule.
import { useState } from 'preact/hooks';
import { useAlerting } from '../../api/alerting';
import { deleteRule, INTERVAL_DEFAULT, type Original, readRule, saveRule } from '../../api/ruler';
import { isFile, useRuleGroups } from '../../api/rules';
import { go } from '../../core/address';
import { useAction, useLoad } from '../../core/load';
import { useParam, useView } from '../../core/view';
import { type Draft, draftOf, faultOf, newDraft, ruleOf } from '../../model/rule-draft';
import { Notices, Result } from '../../parts/basics';
import { Confirm, onFields } from '../../parts/forms';
import { DeliveryNotice, FROM_FILE, useReadOnlyReason } from './notices';
import { GroupFields, NotificationFields, RuleFields } from './rule-fields';
import { isGroupOf, keyParams, useRuleKey } from './rule-key';
import { RulePreview } from './rule-preview';

const JOINS =
  'The rule moves into another group, whose interval, query_offset and limit then apply. It keeps its labels.';

export function RuleFormPage() {
  const key = useRuleKey();
  const query = useParam('q');
  const reason = useReadOnlyReason() ?? (isFile(key.namespace) ? FROM_FILE : undefined);
  if (reason) return <Notices tone="info" texts={[reason]} />;
  return key.rule ? (
    <StoredRuleForm key={JSON.stringify(key)} />
  ) : (
    <RuleForm key={key.signal + query} first={newDraft(key.signal, query)} />
  );
}

/** Reads the rule only once, because saving must notice the changes of other users since then. */
function StoredRuleForm() {
  const key = useRuleKey();
  const [original, setOriginal] = useState<Original>();
  const loaded = useLoad([], () => readRule(key).then(setOriginal), { skip: original !== undefined });
  return original ? (
    <RuleForm first={draftOf(original)} original={original} />
  ) : (
    <Result of={loaded}>{() => null}</Result>
  );
}

const durationText = (timeS: number): string => {
  if (timeS % 60 === 0) return `${timeS / 60}m`;
  return Number.isInteger(timeS) ? `${timeS}s` : `${Math.round(timeS * 1000)}ms`;
};

function RuleForm({ first, original }: { first: Draft; original?: Original }) {
  const { link, range } = useView();
  const { tenant, signal } = useRuleKey();
  const [draft, setDraft] = useState(first);
  const action = useAction();
  const alerting = useAlerting(0);
  const target = { tenant, signal, namespace: draft.namespace.trim(), group: draft.group.trim() || draft.name.trim() };
  const existing = useRuleGroups({ exclude_alerts: 'true' }, 0).data?.find((group) => isGroupOf(target, group));
  const interval = existing ? durationText(existing.interval) : (original?.group.interval ?? INTERVAL_DEFAULT);
  const joins = original && existing && !isGroupOf(original.key, existing);
  const fields = { draft, set: (changes: Partial<Draft>) => setDraft((old) => ({ ...old, ...changes })) };
  const save = async () => {
    const fault = faultOf(draft);
    if (fault) throw new Error(fault);
    const saved = await saveRule(target, ruleOf(draft, original?.rule), draft.interval.trim(), original);
    // The preview may have been of a past incident, but the rule's alerts begin now.
    const present = range.to === 'now' ? {} : { from: '', to: '' };
    go(
      draft.isAlert ? link('ui/alert', { ...keyParams(saved), ...present }) : link('rules', { search: saved.rule }),
      true,
    );
  };
  const remove = (stored: Original) => action.run(() => deleteRule(stored).then(() => go(link('rules'), true)));
  return (
    <>
      {draft.isAlert && <DeliveryNotice of={alerting} />}
      <form class="rule-form alert-form" onSubmit={onFields(() => action.run(save))}>
        <RuleFields {...fields} signal={signal} />
        <RulePreview
          signal={signal}
          draft={{ ...draft, interval: draft.interval.trim() || interval }}
          group={original?.group}
        />
        <div class="stack">
          {draft.isAlert && <NotificationFields {...fields} />}
          <GroupFields {...fields} existing={existing} interval={interval} />
          {joins && <Notices tone="warn" texts={[JOINS]} />}
          <Notices tone="bad" texts={[action.error]} />
          <div class="tools">
            <button type="submit" class="primary" disabled={action.busy}>
              Save rule
            </button>
            {original && <Confirm name="Delete rule" question="Delete this rule?" onConfirm={() => remove(original)} />}
          </div>
        </div>
      </form>
    </>
  );
}
