// Moves of replicas: the preview of a plan, its start, and the progress of all operations.

import { type ClusterNode, type Operation, useAdmin } from '../../api/admin';
import type { AdminOperations } from '../../api/documents';
import { change } from '../../core/address';
import { bytes, counted } from '../../core/format';
import { send } from '../../core/http';
import { useAction, useLoad } from '../../core/load';
import { submit, useParam } from '../../core/view';
import { Card, Empty, Notices, Result } from '../../parts/basics';
import { Field, onFields } from '../../parts/forms';
import { ClusterNotice } from './cluster';
import { Moves, OPERATIONS, Operations } from './operations';

const EVERY_MS = 1000;

export function RebalancePage() {
  const plan = useParam('plan');
  const nodes = useAdmin<ClusterNode[]>('nodes', 5 * EVERY_MS).data ?? [];
  const all = useAdmin<AdminOperations>('operations', EVERY_MS);
  const tasks = [
    ['rebalance', 'Balance the nodes'],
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
            <Operations operations={operations} first={20} />
          </>
        )}
      </Result>
    </>
  );
}

/** Without moves, a plan may still hand over leaders, or take an empty node out of use. */
const hasEffect = ({ kind, moves, shares, problems }: Operation): boolean =>
  moves.length > 0 ||
  shares.some((share) => share.leaders !== share.leaders_after) ||
  (kind === 'drain' && problems.length === 0);

function Preview({ plan }: { plan: string }) {
  const request = plan.startsWith('drain:') ? { kind: 'drain', nodes: [plan.slice('drain:'.length)] } : { kind: plan };
  const planned = useLoad([plan], () => send<Operation>('POST', OPERATIONS, { ...request, dry_run: true }), {
    everyMs: 0,
  });
  const action = useAction();
  // The node refuses the generation if replicas have moved since, so the user starts only what the preview has shown.
  const apply = ({ generation }: Operation) =>
    action.run(async () => {
      const { id } = await send<Operation>('POST', OPERATIONS, { ...request, generation });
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
            {hasEffect(operation) && (
              <button type="button" class="primary" disabled={action.busy} onClick={() => apply(operation)}>
                Apply
              </button>
            )}
          </div>
          <Notices tone="bad" texts={[action.error]} />
          <Notices tone="warn" texts={operation.problems} />
          <Moves operation={operation} />
        </>
      )}
    </Result>
  );
}
