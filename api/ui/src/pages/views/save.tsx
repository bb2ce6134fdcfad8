// The dialog that saves the present view, and the address to share.
import { useEffect, useRef, useState } from 'preact/hooks';
import { saveView, sharedUrl, useSavedViews } from '../../api/views';
import { here, ROOT } from '../../core/address';
import { nowMs } from '../../core/clock';
import { useAction } from '../../core/load';
import { resolve, textOf } from '../../core/range';
import { useView } from '../../core/view';
import { CopyButton, Notices, Text } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Field, onFields } from '../../parts/forms';

export function SaveDialog({ maySave, hasRange, onClose }: { maySave: boolean; hasRange: boolean; onClose(): void }) {
  const { tenant } = useView();
  const [url, setUrl] = useState(maySave ? '' : here({ tenant }));
  return (
    <Dialog title="Save view" onClose={onClose}>
      <Notices tone="good" texts={[maySave && url ? 'The view is saved.' : undefined]} />
      {!maySave && <p>Saving needs a token with the scope rules or write. You can still share the page's address.</p>}
      {url ? <Share url={url} /> : <SaveForm hasRange={hasRange} onSaved={setUrl} />}
    </Dialog>
  );
}

function SaveForm({ hasRange, onSaved }: { hasRange: boolean; onSaved(url: string): void }) {
  const { tenant, range } = useView();
  const [owner = tenant] = tenant.split('|');
  const [name, setName] = useState('');
  const isTaken = useSavedViews(owner).data?.views.some((view) => view.name === name.trim());
  const action = useAction();
  const save = onFields((field) => {
    const times = field('fixed') ? textOf(resolve(range, nowMs())) : {};
    const address = here({ tenant, ...times }).slice(ROOT.href.length);
    action.run(async () => onSaved(sharedUrl(owner, (await saveView(owner, field('name'), address)).id)));
  });
  return (
    <form class="stack" onSubmit={save}>
      <div class="form full">
        <Field label="Name">
          <input
            name="name"
            required
            autofocus
            autocomplete="off"
            onInput={(event) => setName(event.currentTarget.value)}
          />
        </Field>
        <button type="submit" class="primary" disabled={action.busy}>
          Save
        </button>
      </div>
      {hasRange && [range.from, range.to].some((time) => time.startsWith('now')) && (
        <label class="check">
          <input type="checkbox" name="fixed" />
          Lock the time range
        </label>
      )}
      <p class="dim">
        All users of the tenant <Text value={owner} /> will see this view.
      </p>
      <Notices tone="warn" texts={[isTaken ? 'A view with this name exists. Saving replaces it.' : undefined]} />
      <Notices tone="bad" texts={[action.error]} />
    </form>
  );
}

export function Share({ url }: { url: string }) {
  const input = useRef<HTMLInputElement>(null);
  const select = () => input.current?.select();
  useEffect(() => input.current?.focus(), []);
  return (
    <div class="form full">
      <Field label="Address">
        <input ref={input} readOnly value={url} onFocus={select} />
      </Field>
      <CopyButton text={url} select={select} />
    </div>
  );
}
