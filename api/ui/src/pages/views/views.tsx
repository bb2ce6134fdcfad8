// The saved views of the chosen tenants.
import { useState } from 'preact/hooks';
import { useOverview } from '../../api/overview';
import { deleteView, type SavedView, sharedUrl, useSavedViews } from '../../api/views';
import { pageAt } from '../../core/address';
import { useAction } from '../../core/load';
import { reload, useView } from '../../core/view';
import { KINDS } from '../../model/subject';
import { Ago, Card, Notices, Result, Text } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Confirm, Filter, useFilter } from '../../parts/forms';
import { Table } from '../../parts/table';
import { Share } from './save';

export function ViewsPage() {
  const tenants = useView().tenant.split('|');
  return (
    <>
      <div class="tools">
        <Filter parameter="search" label="Filter views" />
      </div>
      {tenants.map((tenant) => (
        <TenantViews key={tenant} tenant={tenant} />
      ))}
    </>
  );
}

/** Returns the view's page with its query or service. */
function summaryOf({ address }: SavedView): string {
  const page = pageAt(address);
  if (!page) return 'Unknown page';
  return [
    page.title,
    ...['q', 'g0.expr', ...Object.keys(KINDS), 'pod'].flatMap((name) => page.params.get(name) || []),
  ].join(' · ');
}

function TenantViews({ tenant }: { tenant: string }) {
  const loaded = useSavedViews(tenant);
  const mayDelete = useOverview()?.access.rules;
  const matches = useFilter('search');
  const action = useAction();
  const [shared, setShared] = useState('');
  const title = (view: SavedView) => (
    <>
      <a class="strong" href={sharedUrl(tenant, view.id)}>
        <Text value={view.name} />
      </a>
      <p class="dim">
        <Text value={summaryOf(view)} max={160} />
      </p>
    </>
  );
  const tools = ({ id }: SavedView) => (
    <span class="tools small nowrap">
      <button type="button" onClick={() => setShared(sharedUrl(tenant, id))}>
        Share
      </button>
      {mayDelete && (
        <Confirm
          name="Delete"
          question="Delete it for all users?"
          onConfirm={() => action.run(() => deleteView(tenant, id).then(reload))}
        />
      )}
    </span>
  );
  return (
    <Card title={`Views of ${tenant}`}>
      <Notices tone="bad" texts={[action.error]} />
      <Result of={loaded}>
        {({ views }) => (
          <Table
            rows={views
              .filter((view) => matches(view.name, summaryOf(view)))
              .sort((a, b) => a.name.localeCompare(b.name))}
            keyOf={(view) => view.id}
            empty={
              views.length > 0
                ? 'No view matches.'
                : 'No view is saved yet. Open Metrics, Logs or Traces, and click “Save view”.'
            }
            columns={[
              { name: 'View', look: 'wide', cell: title },
              { name: 'Saved by', look: 'minor', cell: (view) => <Text value={view.created_by || '–'} max={40} /> },
              { name: 'Saved', look: 'minor', cell: (view) => <Ago timeMs={view.saved_ms} /> },
              { name: 'Actions', look: 'number', cell: tools },
            ]}
          />
        )}
      </Result>
      {shared && (
        <Dialog title="Share view" onClose={() => setShared('')}>
          <Share url={shared} />
        </Dialog>
      )}
    </Card>
  );
}
