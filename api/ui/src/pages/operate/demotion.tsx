// The dry run of a demotion, and the labels that are demoted.

import { type Demotion, type DemotionOutcome, useAdmin } from '../../api/admin';
import type { AdminDemotions } from '../../api/documents';
import { change } from '../../core/address';
import { count } from '../../core/format';
import { send } from '../../core/http';
import { useAction, useLoad } from '../../core/load';
import { reload } from '../../core/view';
import { Ago, Badge, Card, Notices, Result, Stat, Text } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Confirm } from '../../parts/forms';
import { Table } from '../../parts/table';

type Target = Pick<Demotion, 'tenant' | 'metric' | 'label'>;

const PATH = 'admin/v1/demotions';
const EVERY_MS = 5000;

export function DemotionDialog({ target }: { target: Target }) {
  const outcome = useLoad([target], () => send<DemotionOutcome>('POST', PATH, { ...target, dry_run: true }), {
    everyMs: 0,
  });
  const action = useAction();
  const close = () => change({ of: '', metric: '', label: '' });
  const demote = (force: boolean) =>
    action.run(() =>
      send('POST', PATH, { ...target, force })
        .then(close)
        .then(reload),
    );
  return (
    <Dialog title="Dry run of a demotion" onClose={close}>
      <p>
        New samples of{' '}
        <code>
          <Text value={target.metric} />
        </code>{' '}
        would lose the label{' '}
        <code>
          <Text value={target.label} />
        </code>
        . Stored samples keep it.
      </p>
      <Result of={outcome}>
        {({ series, series_left: left, shared, objection, warnings }) => (
          <>
            <div class="stats">
              <Stat name="Series now">{count(series)}</Stat>
              <Stat name="Series after" tone="good">
                {count(left)}
              </Stat>
              <Stat name="With several sources" tone={shared > 0 ? 'warn' : 'plain'}>
                {count(shared)}
              </Stat>
            </div>
            <Notices tone="warn" texts={[objection, ...warnings]} />
            <div class="tools">
              <span class="dim grow">Nothing has changed yet.</span>
              <Confirm
                name={objection ? 'Demote anyway' : 'Demote'}
                question="Drop the label from now on?"
                onConfirm={() => demote(objection !== null)}
              />
            </div>
          </>
        )}
      </Result>
      <Notices tone="bad" texts={[action.error]} />
    </Dialog>
  );
}

export function Demotions() {
  const loaded = useAdmin<AdminDemotions>('demotions', EVERY_MS);
  const action = useAction();
  const restore = ({ tenant, metric, label }: Demotion) =>
    action.run(() => send('POST', `${PATH}/restore`, { tenant, metric, label }).then(reload));
  const state = (row: Demotion) =>
    row.in_effect ? 'in effect' : row.until_unix_ms === null ? 'about to begin' : 'ended';
  return (
    <Card title="Demoted labels">
      <Notices tone="bad" texts={[action.error]} />
      <Result of={loaded}>
        {({ demotions }) => (
          <Table
            rows={demotions}
            keyOf={(row) => JSON.stringify([row.tenant, row.metric, row.label, row.from_unix_ms])}
            empty="No label is demoted."
            columns={[
              {
                name: 'Tenant, metric and label',
                look: 'wide',
                cell: (row) => (
                  <code>
                    <Text value={`${row.tenant} · ${row.metric} · ${row.label}`} />
                  </code>
                ),
              },
              { name: 'State', cell: (row) => <Badge tone={row.in_effect ? 'info' : 'plain'}>{state(row)}</Badge> },
              { name: 'Start', look: 'number minor', cell: (row) => <Ago timeMs={row.from_unix_ms} /> },
              {
                name: 'Action',
                look: 'number',
                cell: (row) =>
                  row.until_unix_ms === null && (
                    <Confirm name="Restore" question="Keep the label again?" onConfirm={() => restore(row)} />
                  ),
              },
            ]}
          />
        )}
      </Result>
    </Card>
  );
}
