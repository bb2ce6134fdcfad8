// Retention by age, of the cluster and of each tenant.
import { useState } from 'preact/hooks';
import { type Settings, useAdmin } from '../../api/admin';
import { useOverview } from '../../api/overview';
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { reload } from '../../core/view';
import { Badge, Card, Notices, Result, Text } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Field, Filter, onFields, useFilter } from '../../parts/forms';
import { Table } from '../../parts/table';
import { ClusterNotice } from './cluster';
import { RetentionChanges } from './retention-changes';

const EVERY_MS = 5000;
const SIGNALS = ['Metrics', 'Logs', 'Traces', 'Kept'].map((name) => ({ name, key: `retention.${name.toLowerCase()}` }));

/** A cluster has `retention.kept` only once its upgrade is finalised. */
const signalsOf = ({ cluster }: Settings) => SIGNALS.filter(({ key }) => key in cluster);

/** The empty tenant stands for the cluster. */
const ownValue = ({ cluster, tenants }: Settings, tenant: string, key: string): string =>
  (tenant ? tenants[tenant] : cluster)?.[key] ?? '';

export function RetentionPage() {
  const loaded = useAdmin<Settings>('settings', EVERY_MS);
  const [edited, setEdited] = useState<{ tenant: string; opened: Settings }>();
  return (
    <>
      <ClusterNotice />
      <Result of={loaded}>
        {(settings) => (
          <>
            <RetentionChanges
              title="Waiting changes"
              changes={settings.changes.filter(({ state }) => state === 'waiting')}
            />
            <Periods settings={settings} onEdit={(tenant) => setEdited({ tenant, opened: settings })} />
            <RetentionChanges
              title="Earlier changes"
              changes={settings.changes.filter(({ state }) => state !== 'waiting')}
            />
          </>
        )}
      </Result>
      {edited && <PeriodDialog {...edited} onClose={() => setEdited(undefined)} />}
    </>
  );
}

function Periods({ settings, onEdit }: { settings: Settings; onEdit(tenant: string): void }) {
  const matches = useFilter('search');
  const withData = useOverview()?.tenants.map(({ name }) => name) ?? [];
  const tenants = [...new Set([...withData, ...Object.keys(settings.tenants)])].filter((name) => name && matches(name));
  const period = (tenant: string, key: string) => {
    const own = ownValue(settings, tenant, key);
    if (!own) return <span class="dim">{settings.cluster[key]}</span>;
    return tenant ? <Badge tone="info">{own}</Badge> : <strong>{own}</strong>;
  };
  const edit = (tenant: string) => (
    <button
      type="button"
      class="quiet"
      aria-label={`Change ${tenant || 'the cluster default'}`}
      onClick={() => onEdit(tenant)}
    >
      Change
    </button>
  );
  return (
    <Card title="Retention by tenant" tools={<Filter parameter="search" label="Filter tenants" />}>
      <p class="dim">
        Trine deletes data older than this. “Kept” applies to kept traces and their lines. A badge marks a tenant's own
        value. A size limit such as <code>retention.bytes</code> or a rule for log streams may set another age.
      </p>
      <Table
        rows={['', ...tenants.sort()]}
        keyOf={(tenant) => tenant}
        columns={[
          {
            name: 'Tenant',
            look: 'wide',
            cell: (tenant) => (tenant ? <Text value={tenant} /> : <strong>Cluster default</strong>),
          },
          ...signalsOf(settings).map(({ name, key }) => ({ name, cell: (tenant: string) => period(tenant, key) })),
          { name: 'Action', look: 'number', cell: edit },
        ]}
      />
    </Card>
  );
}

/** Sends only the fields that differ from `opened`, so a change that another user makes meanwhile stays. */
function PeriodDialog({ opened, tenant, onClose }: { opened: Settings; tenant: string; onClose(): void }) {
  const action = useAction();
  const delay = opened.cluster['retention.delay'] ?? '0';
  const save = onFields((field) => {
    const edited = signalsOf(opened).filter(({ key }) => field(key) !== ownValue(opened, tenant, key));
    if (edited.length === 0) return onClose();
    const values = Object.fromEntries(edited.map(({ key }) => [key, field(key) || 'default']));
    action.run(() =>
      send('PATCH', 'admin/v1/settings', { tenant: tenant || undefined, settings: values })
        .then(onClose)
        .then(reload),
    );
  });
  const warning = delay.startsWith('0')
    ? 'A shorter retention deletes data at once, and you cannot undo it.'
    : `A shorter retention deletes data permanently after a delay of ${delay}. You can undo it until then.`;
  return (
    <Dialog title={tenant ? `Retention of ${tenant}` : 'Default retention'} onClose={onClose}>
      <form class="form" onSubmit={save}>
        {signalsOf(opened).map(({ name, key }) => (
          <Field key={key} label={name}>
            <input
              name={key}
              defaultValue={ownValue(opened, tenant, key)}
              placeholder={opened.cluster[key]}
              required={!tenant}
            />
          </Field>
        ))}
        <button type="submit" class="primary" disabled={action.busy}>
          Save
        </button>
      </form>
      <p class="dim">Write 36h, 14d or forever. {tenant && 'An empty field means the cluster default.'}</p>
      <Notices tone="warn" texts={[warning]} />
      <Notices tone="bad" texts={[action.error]} />
    </Dialog>
  );
}
