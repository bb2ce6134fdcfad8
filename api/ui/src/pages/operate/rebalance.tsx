// Moves of replicas: the preview of a plan, its start, and the progress of all operations.
import { type ClusterNode, type Operation, useAdmin } from '../../api/admin';
import { change, here } from '../../core/address';
import { bytes, counted, seconds } from '../../core/format';
import { send } from '../../core/http';
import { useAction, useLoad } from '../../core/load';
import { reload, submit, useParam } from '../../core/view';
import { Ago, Badge, Card, Empty, Meter, Notices, Result, Text, type Tone } from '../../parts/basics';
import { Confirm, Field, onFields } from '../../parts/forms';
import { Table } from '../../parts/table';
import { ClusterNotice } from './cluster';

const PATH = 'admin/v1/operations';
const EVERY_MS = 1000;
const LISTED_MAX = 20;
const TONES: Record<string, Tone> = { running: 'info', copying: 'info', paused: 'warn', done: 'good', failed: 'bad' };

export function RebalancePage() {
  const plan = useParam('plan');
  const nodes = useAdmin<ClusterNode[]>('nodes', 5 * EVERY_MS).data ?? [];
  const all = useAdmin<{ balancing_paused: string | null; operations: Operation[] }>('operations', EVERY_MS);
  const tasks = [
    ['rebalance', 'Give each node its share'],
    ['repair', 'Replace the replicas of dead nodes'],
    ...nodes.map(({ name }) => [`drain:${name}`, `Drain ${name}`]),
  ];
  return (
    <>
      <ClusterNotice />
      <Card title="Plan">
        <form class="form" onSubmit={onFields((field) => submit({ plan: field('plan') }))}>
          <Field label="Task">
            <select key={plan} name="plan">
              {tasks.map(([value, name]) => (
                <option key={value} value={value} selected={value === plan}>
                  {name}
                </option>
              ))}
            </select>
          </Field>
          <button type="submit" class={plan ? undefined : 'primary'}>
            Preview
          </button>
        </form>
        {plan ? (
          <Preview plan={plan} />
        ) : (
          <p class="dim">A preview changes nothing. New replicas are made first, and old ones are removed last.</p>
        )}
      </Card>
      <Result of={all}>
        {({ balancing_paused: reason, operations }) => (
          <>
            <Notices tone="info" texts={[reason && `Automatic balancing waits: ${reason}`]} />
            {operations.length === 0 && <Empty>The cluster has run no operation yet.</Empty>}
            {operations.slice(0, LISTED_MAX).map((operation) => (
              <Progress key={operation.id} operation={operation} />
            ))}
          </>
        )}
      </Result>
    </>
  );
}

function Preview({ plan }: { plan: string }) {
  const request = plan.startsWith('drain:') ? { kind: 'drain', nodes: [plan.slice('drain:'.length)] } : { kind: plan };
  const planned = useLoad([plan], () => send<Operation>('POST', PATH, { ...request, dry_run: true }), { everyMs: 0 });
  const action = useAction();
  // The node refuses the generation if replicas have moved since, so the user starts only what the preview has shown.
  const apply = ({ generation }: Operation) =>
    action.run(async () => {
      const { id } = await send<Operation>('POST', PATH, { ...request, generation });
      change({ plan: '', operation: id ?? '' });
    });
  return (
    <Result of={planned}>
      {(operation) => (
        <>
          <div class="tools">
            <strong class="grow">
              {operation.moves.length === 0
                ? 'No replica has to move.'
                : `${counted(operation.moves.length, 'move')}, ${bytes(operation.bytes)} to copy`}
            </strong>
            <button type="button" class="primary" disabled={action.busy} onClick={() => apply(operation)}>
              Apply
            </button>
          </div>
          <Notices tone="bad" texts={[action.error]} />
          <Notices tone="warn" texts={operation.problems} />
          <Moves operation={operation} />
        </>
      )}
    </Result>
  );
}

function Moves({ operation: { shares, moves } }: { operation: Operation }) {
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

function shareDone({ state, backfill, bytes: all, bytes_done: done, moves }: Operation): number {
  if (state === 'done') return 1;
  if (backfill) return backfill.done_percent / 100;
  return all > 0 ? done / all : moves.filter((move) => move.state === 'done').length / (moves.length || 1);
}

function Progress({ operation }: { operation: Operation }) {
  const { id, kind, nodes, state, automatic, moves, eta_s: etaS } = operation;
  const isShown = useParam('operation') === id;
  const action = useAction();
  const steer = (verb: string) => () =>
    action.run(() => send('POST', `${PATH}/${encodeURIComponent(id ?? '')}/${verb}`).then(reload));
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
      tools={tools}
    >
      <Meter share={shareDone(operation)} tone={TONES[state] ?? 'plain'} label="Progress" />
      <p class="dim">
        {automatic ? 'Began by itself' : 'Began'} <Ago timeMs={operation.began_unix_ms} /> ·{' '}
        {moves.length > 0 &&
          `${moves.filter((move) => move.state === 'done').length} of ${counted(moves.length, 'move')} · `}
        {bytes(operation.bytes_done)} of {bytes(operation.bytes)}
        {etaS !== null && ` · ${bytes(operation.bytes_per_s)}/s, ${seconds(etaS)} left`}
      </p>
      <Notices tone="bad" texts={[action.error]} />
      <Notices tone="warn" texts={operation.problems} />
      {isShown && <Moves operation={operation} />}
    </Card>
  );
}
