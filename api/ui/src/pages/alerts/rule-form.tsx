// The page that adds an alerting rule, or changes or deletes a stored rule.
import { useState } from 'preact/hooks';
import { useAlerting } from '../../api/alerting';
import { type Facts, loadFacts, sourcesIn } from '../../api/query-facts';
import { deleteRule, INTERVAL_DEFAULT, type Original, readRule, saveRule } from '../../api/ruler';
import { isFile, useRuleGroups } from '../../api/rules';
import { go } from '../../core/address';
import { isUnit } from '../../core/format';
import type { Ask } from '../../core/http';
import { useAction, useLoad } from '../../core/load';
import { useParam, useView } from '../../core/view';
import { type Draft, draftOf, faultOf, newDraft, ruleOf } from '../../model/rule-draft';
import { unitOfQuery } from '../../model/units';
import { Notices, Result } from '../../parts/basics';
import { Confirm, onFields } from '../../parts/forms';
import { DeliveryNotice, FROM_FILE, useReadOnlyReason } from './notices';
import { GroupFields, NotificationFields, RuleFields } from './rule-fields';
import { isGroupOf, keyParams, useRuleKey } from './rule-key';
import { RulePreview } from './rule-preview';
import { SpanSource } from './span-source';
import { useDebounced } from './use-debounced';

const JOINS =
  'The rule moves into another group, whose interval, query_offset and limit then apply. It keeps its labels.';

/** The content of the form when it opens. */
interface Start {
  first: Draft;
  facts: Facts;
  original?: Original;
}

export function RuleFormPage() {
  const key = useRuleKey();
  const [query, traceql, unit] = [useParam('q'), useParam('traceql'), useParam('unit')];
  const reason = useReadOnlyReason() ?? (isFile(key.namespace) ? FROM_FILE : undefined);
  if (reason) return <Notices tone="info" texts={[reason]} />;
  const readStored = async (ask: Ask): Promise<Start> => {
    const original = await readRule(key);
    const facts = await loadFacts(ask, key.signal, original.rule.expr);
    return { first: draftOf(original, facts.metadata), facts, original };
  };
  const newForm = (text: string) => {
    const read = async (ask: Ask): Promise<Start> => {
      const facts = await loadFacts(ask, key.signal, text);
      return { first: newDraft(key.signal, text, facts.metadata, isUnit(unit) ? unit : undefined), facts };
    };
    return <LoadedForm key={key.signal + unit + text} read={read} />;
  };
  if (key.rule) return <LoadedForm key={JSON.stringify(key)} read={readStored} />;
  return traceql ? <SpanSource traceql={traceql}>{newForm}</SpanSource> : newForm(query);
}

/** Reads only once, because saving must notice the changes of other users since then. */
function LoadedForm({ read }: { read(ask: Ask): Promise<Start> }) {
  const [start, setStart] = useState<Start>();
  const loaded = useLoad([], (ask) => read(ask).then(setStart), { skip: start !== undefined });
  return start ? <RuleForm {...start} /> : <Result of={loaded}>{() => null}</Result>;
}

/** Returns the draft with the unit of its present query, and the facts about that query. */
function useDraft({ first, facts: firstFacts }: Start) {
  const [typed, setTyped] = useState(first);
  const { signal } = first;
  const query = useDebounced(typed.query);
  const sources = sourcesIn(signal, query);
  const skip = sources.join() === sourcesIn(signal, first.query).join();
  const facts = useLoad([sources], (ask) => loadFacts(ask, signal, query), { skip, everyMs: 0 }).data ?? firstFacts;
  // The first unit may come from the page that has written the query, and then it holds only for that query.
  const unit = typed.query === first.query ? first.unit : unitOfQuery(signal, typed.query, facts.metadata);
  const set = (changes: Partial<Draft>) => setTyped((old) => ({ ...old, ...changes }));
  return { draft: { ...typed, unit }, set, streamLabels: facts.streamLabels };
}

const durationText = (timeS: number): string => {
  if (timeS % 60 === 0) return `${timeS / 60}m`;
  return Number.isInteger(timeS) ? `${timeS}s` : `${Math.round(timeS * 1000)}ms`;
};

function RuleForm(start: Start) {
  const { original } = start;
  const { link, range } = useView();
  const { tenant, signal } = useRuleKey();
  const fields = useDraft(start);
  const { draft } = fields;
  const action = useAction();
  const alerting = useAlerting(0);
  const target = { tenant, signal, namespace: draft.namespace.trim(), group: draft.group.trim() || draft.name.trim() };
  const existing = useRuleGroups({ exclude_alerts: 'true' }, 0).data?.find((group) => isGroupOf(target, group));
  const interval = existing ? durationText(existing.interval) : (original?.group.interval ?? INTERVAL_DEFAULT);
  const joins = original && existing && !isGroupOf(original.key, existing);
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
        <RuleFields {...fields} />
        <RulePreview draft={{ ...draft, interval: draft.interval.trim() || interval }} group={original?.group} />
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
