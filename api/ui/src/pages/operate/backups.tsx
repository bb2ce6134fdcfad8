// The backups of a directory, their schedule, and the operations that make and verify them.

import { useState } from 'preact/hooks';
import { type Backup, type Backups, useAdmin } from '../../api/admin';
import type { AdminOperations } from '../../api/documents';
import { bytes, dateTime, seconds } from '../../core/format';
import { get, HttpError, send } from '../../core/http';
import { useAction, useLoad } from '../../core/load';
import { reload, submit, useParam, useView } from '../../core/view';
import { Ago, Badge, Card, Empty, Notices, Result, Stat, Text } from '../../parts/basics';
import { Confirm, onFields } from '../../parts/forms';
import { Table } from '../../parts/table';
import { BackupDialog } from './backup-dialog';
import { ClusterNotice } from './cluster';
import { OPERATIONS, Operations } from './operations';

const OPERATIONS_MS = 1000;
/** Each load lists the directory, which may be a bucket that charges for it. */
const CATALOGUE_MS = 60_000;

export function BackupsPage() {
  const from = useParam('directory');
  const all = useAdmin<AdminOperations>('operations', OPERATIONS_MS);
  const operations = all.data?.operations.filter(({ kind }) => ['backup', 'verify', 'restore'].includes(kind)) ?? [];
  const ended = operations.filter(({ state }) => state !== 'running' && state !== 'paused');
  const lastBackup = ended.find(({ kind }) => kind === 'backup');
  const loaded = useLoad(
    [from, ended.map(({ id }) => id)],
    ({ signal }) => get<Backups>({ signal }, 'admin/v1/backups', { from }),
    { everyMs: CATALOGUE_MS, skip: !all.data && !all.error },
  );
  const [starting, setStarting] = useState(false);
  return (
    <>
      <ClusterNotice />
      {lastBackup?.state === 'failed' && (
        <Notices tone="bad" texts={[`The last backup has failed: ${lastBackup.problems.join('; ')}`]} />
      )}
      <form class="tools" onSubmit={onFields((field) => submit({ directory: field('directory') }))}>
        <button type="button" class="primary" onClick={() => setStarting(true)}>
          New backup
        </button>
        <span class="grow" />
        <span class="joined">
          <input
            key={from}
            name="directory"
            aria-label="Another directory"
            placeholder="Another directory"
            size={15}
            defaultValue={from}
          />
          <button type="submit">List</button>
        </span>
      </form>
      {loaded.error instanceof HttpError && loaded.error.status === 400 ? (
        <Card title="No backups">
          <Empty>No backup was found. Click “New backup” to make one, or list another directory.</Empty>
          <details class="dim" open={from !== '' || lastBackup !== undefined}>
            <summary>Reason</summary>
            <Text value={loaded.error.message} max={2000} />
          </details>
        </Card>
      ) : (
        <Result of={loaded}>{(found) => <Catalogue found={found} />}</Result>
      )}
      <Result of={all}>{() => <Operations operations={operations} first={3} />}</Result>
      {starting && <BackupDialog directory={loaded.data?.directory ?? from} onClose={() => setStarting(false)} />}
    </>
  );
}

function Summary({ found: { backups, schedule, archived_until_ms: untilMs } }: { found: Backups }) {
  const newestMs = backups.at(-1)?.time_ms;
  return (
    <div class="stats">
      <Stat name="Last backup">
        <Ago timeMs={newestMs} />
      </Stat>
      <Stat name="Newest restorable time">
        <Ago timeMs={untilMs ?? newestMs} />
      </Stat>
      <Stat name="Schedule" tone={schedule ? 'good' : 'warn'}>
        {schedule ? `every ${seconds(schedule.every_ms / 1000)}` : 'none'}
      </Stat>
      {schedule && <Stat name="Kept for">{schedule.keep_ms > 0 ? seconds(schedule.keep_ms / 1000) : 'forever'}</Stat>}
    </div>
  );
}

function Catalogue({ found }: { found: Backups }) {
  const { directory, schedule, backups, problems, damaged_files: damaged } = found;
  const { utc } = useView();
  const action = useAction();
  const verify = (backup?: Backup) => (
    <button
      type="button"
      class={backup && 'quiet'}
      disabled={action.busy}
      onClick={() =>
        action.run(() => send('POST', OPERATIONS, { kind: 'verify', from: directory, backup: backup?.id }).then(reload))
      }
    >
      {backup ? 'Verify' : 'Verify all'}
    </button>
  );
  const endSchedule = () => action.run(() => send('DELETE', 'admin/v1/backups/schedule').then(reload));
  const tools = (
    <>
      {backups.length > 0 && verify()}
      {schedule && <Confirm name="Stop schedule" question="Stop making backups?" onConfirm={endSchedule} />}
    </>
  );
  const time = (backup: Backup) => (
    <>
      {dateTime(backup.time_ms, utc)} {backup.damaged && <Badge tone="bad">damaged</Badge>}
    </>
  );
  return (
    <>
      <Summary found={found} />
      <Card title="Backups" tools={tools}>
        <p class="dim">
          These backups are in{' '}
          <code>
            <Text value={directory} />
          </code>
          . {schedule && schedule.to !== directory && <Text value={`The schedule writes to ${schedule.to}. `} />}
          To restore one, run <code>trine backup restore</code> on a new cluster.
        </p>
        <Notices
          tone="bad"
          texts={[
            action.error,
            problems.join('; '),
            damaged[0] && `Replace these damaged files from a copy, or make a new backup: ${damaged.join(', ')}`,
          ]}
        />
        <Table<Backup>
          rows={backups.toReversed()}
          first={10}
          keyOf={({ id }) => id}
          empty="This directory has no backups yet."
          columns={[
            { name: 'Time', cell: time },
            { name: 'Restorable from', look: 'minor', cell: (backup) => dateTime(backup.restorable_from_ms, utc) },
            { name: 'Size', look: 'number', cell: (backup) => bytes(backup.bytes) },
            { name: 'New blocks', look: 'number minor', cell: (backup) => bytes(backup.copied_bytes) },
            { name: 'Write-ahead log', look: 'number minor', cell: (backup) => bytes(backup.log_bytes) },
            { name: 'Action', look: 'number', cell: verify },
          ]}
        />
      </Card>
    </>
  );
}
