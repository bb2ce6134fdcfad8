// The progress of operations, with their moves and their controls.
import type { Operation } from '../../api/admin';
import { here } from '../../core/address';
import { bytes, counted, seconds } from '../../core/format';
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { reload, useParam } from '../../core/view';
import { Ago, Badge, Card, Meter, Notices, Text, type Tone } from '../../parts/basics';
import { Confirm } from '../../parts/forms';
import { Paged, Table } from '../../parts/table';

export const OPERATIONS = 'admin/v1/operations';
const TONES: Record<string, Tone> = { running: 'info', copying: 'info', paused: 'warn', done: 'good', failed: 'bad' };

export const Operations = ({ operations, first }: { operations: Operation[]; first: number }) => (
  <Paged items={operations} first={first}>
    {(operation) => <Progress key={operation.id} operation={operation} />}
  </Paged>
);

export function Moves({ operation: { shares, moves } }: { operation: Operation }) {
  const step = (before: string | number, after: string | number) =>
    before === after ? <span class="dim">{before}</span> : `${before} → ${after}`;
  return (
    <>
      {shares.length > 0 && (
        <Table
          rows={shares}
          columns={[
            { name: 'Node', look: 'wide', cell: (share) => <Text value={share.name} /> },
            { name: 'Data', look: 'number', cell: (share) => step(bytes(share.bytes), bytes(share.bytes_after)) },
            { name: 'Replicas', look: 'number', cell: (share) => step(share.replicas, share.replicas_after) },
            { name: 'Leaders', look: 'number', cell: (share) => step(share.leaders, share.leaders_after) },
          ]}
        />
      )}
      {moves.length > 0 && (
        <Table
          rows={moves}
          columns={[
            { name: 'Shard', look: 'number', cell: (move) => move.shard },
            {
              name: 'Move',
              cell: (move) => (
                <span class="nowrap">
                  <Text value={`${move.from} → ${move.to}`} />
                </span>
              ),
            },
            { name: 'Reason', look: 'wide', cell: (move) => <Text value={move.why} /> },
            { name: 'Size', look: 'number minor', cell: (move) => bytes(move.bytes) },
            { name: 'State', cell: (move) => <Badge tone={TONES[move.state] ?? 'plain'}>{move.state}</Badge> },
          ]}
        />
      )}
    </>
  );
}

function shareDone({ state, backfill, done_percent, bytes: all, bytes_done: done, moves }: Operation): number {
  if (state === 'done') return 1;
  if (backfill) return backfill.done_percent / 100;
  if (done_percent !== undefined) return done_percent / 100;
  return all > 0 ? done / all : moves.filter((move) => move.state === 'done').length / (moves.length || 1);
}

function Progress({ operation }: { operation: Operation }) {
  const { id, kind, nodes, state, automatic, moves, eta_s: etaS } = operation;
  const isShown = useParam('operation') === id;
  const action = useAction();
  const steer = (verb: string) => () =>
    action.run(() => send('POST', `${OPERATIONS}/${encodeURIComponent(id ?? '')}/${verb}`).then(reload));
  const tools = (
    <>
      {state === 'running' && (
        <button type="button" disabled={action.busy} onClick={steer('pause')}>
          Pause
        </button>
      )}
      {state === 'paused' && (
        <button type="button" disabled={action.busy} onClick={steer('resume')}>
          Resume
        </button>
      )}
      {(state === 'running' || state === 'paused') && (
        <Confirm name="Cancel" question="Cancel this operation?" onConfirm={steer('cancel')} />
      )}
      {moves.length > 0 && (
        <a class="button" href={here({ operation: isShown ? '' : (id ?? '') })}>
          {isShown ? 'Hide moves' : 'Show moves'}
        </a>
      )}
    </>
  );
  return (
    <Card
      label={`Operation ${id}`}
      title={
        <>
          <Text value={[id, kind, ...nodes].join(' ')} /> <Badge tone={TONES[state] ?? 'plain'}>{state}</Badge>
        </>
      }
      tools={kind !== 'restore' && tools}
    >
      <Meter share={shareDone(operation)} tone={TONES[state] ?? 'plain'} label="Progress" />
      <p class="dim">
        {automatic ? 'Started automatically' : 'Started'} <Ago timeMs={operation.began_unix_ms} />
        {moves.length > 0 &&
          ` · ${moves.filter((move) => move.state === 'done').length} of ${counted(moves.length, 'move')}`}
        {operation.bytes > 0 && ` · ${bytes(operation.bytes_done)} of ${bytes(operation.bytes)}`}
        {etaS !== null && ` · ${bytes(operation.bytes_per_s)}/s, ${seconds(etaS)} left`}
      </p>
      <Notices tone="bad" texts={[action.error]} />
      <Notices tone="warn" texts={operation.problems} />
      {isShown && <Moves operation={operation} />}
    </Card>
  );
}
