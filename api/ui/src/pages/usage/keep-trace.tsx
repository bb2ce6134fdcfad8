// The button that keeps one trace beyond the retention.
import { useState } from 'preact/hooks';
import { useRestricted } from '../../api/overview';
import { KEEP_TRACES, type KeptTrace } from '../../api/usage';
import { counted } from '../../core/format';
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { useView } from '../../core/view';
import { Notice, Notices } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Field, onFields } from '../../parts/forms';
import { keptFor } from './keep';
import { OneTenant } from './one-tenant';

interface Props {
  id: string;
  /** Query of the trace's log lines. */
  linesQuery?: string;
}

export function KeepButton(props: Props) {
  const [isOpen, setOpen] = useState(false);
  if (useRestricted()) return null;
  return (
    <>
      <button type="button" title="Keep this trace beyond the retention" onClick={() => setOpen(true)}>
        Keep
      </button>
      {isOpen && (
        <Dialog title="Keep this trace" onClose={() => setOpen(false)}>
          <OneTenant>
            <KeepForm {...props} />
          </OneTenant>
        </Dialog>
      )}
    </>
  );
}

function KeepForm({ id, linesQuery }: Props) {
  const { tenant } = useView();
  const action = useAction();
  const [kept, setKept] = useState<KeptTrace>();
  const keep = onFields((field) => {
    setKept(undefined);
    action.run(() =>
      send<KeptTrace>('POST', `${KEEP_TRACES}/${id}`, { with_logs: field('logs') || null }, { tenant }).then(setKept),
    );
  });
  return (
    <>
      <p class="dim">A copy of the trace outlasts the retention, and opens at the same address.</p>
      <form class="form rule-inputs" onSubmit={keep}>
        <Field label="With its lines in (LogQL; default: as in the keep rules)">
          <input name="logs" class="query-text" defaultValue={linesQuery} />
        </Field>
        <button type="submit" class="primary" disabled={action.busy}>
          Keep trace
        </button>
      </form>
      <Notices tone="bad" texts={[action.error]} />
      {kept && (
        <Notice tone="good">
          Kept {counted(kept.spans, 'span')} and {counted(kept.lines, 'log line')}. {keptFor(kept.retention_ms)}
        </Notice>
      )}
    </>
  );
}
