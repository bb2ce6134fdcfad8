// Limits of a tenant with their use, and changes of them.

import { useState } from 'preact/hooks';
import { type Limit, useAdmin } from '../../api/admin';
import type { AdminLimits } from '../../api/documents';
import { inUnit } from '../../core/format';
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { reload, useParam, useView } from '../../core/view';
import { Badge, Card, Meter, Notices, Result, Text } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Choice, Field, Filter, onFields, useFilter } from '../../parts/forms';
import { Table } from '../../parts/table';
import { ClusterNotice } from './cluster';
import { SharedPools } from './pools';

const EVERY_MS = 5000;
const NEAR_SHARE = 0.9;

export function LimitsPage() {
  return (
    <>
      <ClusterNotice />
      <div class="tools">
        <Filter parameter="search" label="Filter limits" />
        <Choice
          parameter="only"
          label="Limits to show"
          options={[
            ['', 'All limits'],
            ['set', 'Limits that apply'],
          ]}
        />
      </div>
      <SharedPools />
      {useView()
        .tenant.split('|')
        .map((tenant) => (
          <TenantLimits key={tenant} tenant={tenant} />
        ))}
    </>
  );
}

const isOff = ({ value, applies }: Limit): boolean => value === 'off' && !applies;

function Value({ limit }: { limit: Limit }) {
  return (
    <>
      <span class={isOff(limit) ? 'dim' : 'strong limit'}>
        <Text value={limit.applies ?? limit.value} max={1000} />
      </span>{' '}
      {limit.applies && <Badge tone="plain">node limit</Badge>} <Use limit={limit} />
    </>
  );
}

function Use({ limit: { used, value } }: { limit: Limit }) {
  if (used === undefined) return null;
  const share = used / Number(value);
  return (
    <span class="figure dim">
      ({inUnit(used, 'number')} used)
      {Number.isFinite(share) && (
        <Meter share={share} tone={share >= NEAR_SHARE ? 'bad' : 'info'} label="Use of the limit" />
      )}
    </span>
  );
}

function TenantLimits({ tenant }: { tenant: string }) {
  const loaded = useAdmin<AdminLimits>('limits', EVERY_MS, { tenant });
  const matches = useFilter('search');
  const onlySet = useParam('only') === 'set';
  const [edited, setEdited] = useState<Limit>();
  return (
    <Card
      label={`Limits of ${tenant}`}
      title={
        <>
          Tenant <Text value={tenant} />
        </>
      }
    >
      <Result of={loaded}>
        {({ limits }) => (
          <Table
            rows={limits.filter((limit) => matches(limit.name, limit.description) && !(onlySet && isOff(limit)))}
            empty="No limit matches."
            columns={[
              {
                name: 'Limit',
                look: 'wide',
                cell: (limit) => (
                  <>
                    <span class="limit-name">{limit.name}</span>{' '}
                    {limit.tenant !== null && <Badge tone="info">own value</Badge>}
                  </>
                ),
              },
              { name: 'Value', cell: (limit) => <Value limit={limit} /> },

              { name: 'Description', look: 'minor', cell: (limit) => <span class="dim">{limit.description}</span> },
              {
                name: 'Action',
                look: 'number',
                cell: (limit) => (
                  <button
                    type="button"
                    class="quiet"
                    aria-label={`Change ${limit.name}`}
                    onClick={() => setEdited(limit)}
                  >
                    Change
                  </button>
                ),
              },
            ]}
          />
        )}
      </Result>
      {edited && <LimitDialog tenant={tenant} limit={edited} onClose={() => setEdited(undefined)} />}
    </Card>
  );
}

function LimitDialog({ tenant, limit, onClose }: { tenant: string; limit: Limit; onClose(): void }) {
  const action = useAction();
  const save = onFields((field) => {
    const request = { tenant: field('tenant') || undefined, settings: { [limit.name]: field('value') } };
    action.run(() => send('PATCH', 'admin/v1/settings', request).then(onClose).then(reload));
  });
  return (
    <Dialog title={limit.name} onClose={onClose}>
      <p>{limit.description}</p>
      <form class="form" onSubmit={save}>
        <Field label="Value">
          <input name="value" defaultValue={limit.value} required />
        </Field>
        <Field label="For">
          <select name="tenant">
            <option value={tenant}>the tenant {tenant}</option>
            <option value="">all tenants without their own value</option>
          </select>
        </Field>
        <button type="submit" class="primary" disabled={action.busy}>
          Save
        </button>
      </form>
      <p class="dim">
        The value <code>off</code> leaves only the node's limit, if it has one, and <code>default</code> removes the
        tenant's own value.
      </p>
      <Notices tone="bad" texts={[action.error]} />
    </Dialog>
  );
}
