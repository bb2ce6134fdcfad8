// The start of a backup, and of a schedule.
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { submit } from '../../core/view';
import { Notices } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Field, onFields } from '../../parts/forms';
import { OPERATIONS } from './operations';

export function BackupDialog({ directory, onClose }: { directory: string; onClose(): void }) {
  const action = useAction();
  const start = onFields((field) =>
    action.run(async () => {
      const [to, every, keep] = ['to', 'every', 'keep'].map((name) => field(name) || undefined);
      await send('POST', OPERATIONS, { kind: 'backup', to, every, keep });
      onClose();
      submit({ directory: to });
    }),
  );
  return (
    <Dialog title="New backup" onClose={onClose}>
      <form class="stack" onSubmit={start}>
        <div class="form full">
          <Field label="Directory or bucket">
            <input name="to" required autofocus defaultValue={directory} />
          </Field>
        </div>
        <p class="dim">
          All nodes must reach it, as in <code>/mnt/backup</code> or <code>s3://bucket/trine</code>.
        </p>
        <div class="form">
          <Field label="Repeat every">
            <input name="every" placeholder="such as 15m" />
          </Field>
          <Field label="Keep for">
            <input name="keep" placeholder="such as 30d" />
          </Field>
          <button type="submit" class="primary" disabled={action.busy}>
            Start
          </button>
        </div>
        <p class="dim">
          Leave both empty for one backup that does not change the schedule. A new schedule deletes backups older than
          7d by default.
        </p>
      </form>
      <Notices tone="bad" texts={[action.error]} />
    </Dialog>
  );
}
