// The form of a new silence.
import { useState } from 'preact/hooks';
import { addSilence } from '../../api/alerting';
import { useOverview } from '../../api/overview';
import { activeAlerts } from '../../api/rules';
import { counted } from '../../core/format';
import { useAction, useLoad } from '../../core/load';
import type { Labels } from '../../core/quote';
import { parseDurationMs } from '../../core/range';
import { reload, useView } from '../../core/view';
import { filled } from '../../model/rule-draft';
import { Notices } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Field, onFields } from '../../parts/forms';
import { PairsInput } from './pairs-input';

/** The page must draw `dialog` outside of its loaded data, so that a failed refresh does not close it. */
export function useSilenceDialog() {
  const [labels, open] = useState<Labels>();
  return { open, dialog: labels && <SilenceDialog labels={labels} onClose={() => open(undefined)} /> };
}

function SilenceDialog({ labels, onClose }: { labels: Labels; onClose(): void }) {
  const { tenant } = useView();
  const hasToken = Boolean(useOverview()?.access.token);
  const [pairs, setPairs] = useState(Object.entries(labels));
  const action = useAction();
  const matchers = filled(pairs).map(([name, value]) => ({ name, value }));
  const hasValue = matchers.some(({ value }) => value);
  const matched = useLoad([], activeAlerts).data?.filter((alert) =>
    matchers.every(({ name, value }) => (alert.labels[name] ?? '') === value),
  );
  const save = async (field: (name: string) => string) => {
    const durationMs = parseDurationMs(field('duration'));
    if (!durationMs) throw new Error('Enter a duration such as 30m, 2h or 7d.');
    if (!hasValue) throw new Error('Enter at least one label with a value.');
    await addSilence(tenant, {
      matchers,
      duration_ms: durationMs,
      comment: field('comment'),
      created_by: field('author') || undefined,
    });
    onClose();
    reload();
  };
  return (
    <Dialog title="New silence" onClose={onClose}>
      <form class="stack alert-form" onSubmit={onFields((field) => action.run(() => save(field)))}>
        <PairsInput
          legend="Silence alerts that have all of these labels"
          noun="label"
          pairs={pairs}
          onChange={setPairs}
        />
        <p class="dim" role="status">
          {matched && hasValue && `This matches ${counted(matched.length, 'active alert')}.`}
        </p>
        <div class="form">
          <Field label="Duration">
            <input name="duration" defaultValue="2h" required />
          </Field>
          {!hasToken && (
            <Field label="Your name">
              <input name="author" autocomplete="name" />
            </Field>
          )}
        </div>
        <Field label="Comment">
          <input name="comment" placeholder="Reason for the silence" required />
        </Field>
        <Notices tone="bad" texts={[action.error]} />
        <div>
          <button type="submit" class="primary" disabled={action.busy}>
            Create silence
          </button>
        </div>
      </form>
    </Dialog>
  );
}
