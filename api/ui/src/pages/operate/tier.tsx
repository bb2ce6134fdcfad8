// The tier, which keeps old blocks in a bucket.
import { type Sweep, type Tier, type TierNode, useAdmin } from '../../api/admin';
import { bytes, counted } from '../../core/format';
import { total } from '../../core/frame';
import { Ago, Card, Copyable, Meter, Notice, Notices, Pairs, Stat, Text, type Tone } from '../../parts/basics';
import { Table } from '../../parts/table';

const EVERY_MS = 5000;
const TONES: Record<Tier['state'], Tone> = { off: 'plain', on: 'good', disabled: 'warn', halted: 'bad' };

/** Loads the tier. Returns nothing if the cluster does not use one, or if the route fails, as on an older node. */
export function useTier(): Tier | undefined {
  const tier = useAdmin<Tier>('tier', EVERY_MS).data;
  // A node that is down has a problem even in a cluster without a bucket.
  return tier?.state !== 'off' || tier.nodes.some((node) => node.reachable && node.problem) ? tier : undefined;
}

export function HaltedNotice({ tier }: { tier?: Tier }) {
  if (tier?.state !== 'halted') return null;
  return (
    <Notice tone="bad">
      <div class="stack">
        <p>
          <strong>Object storage is halted.</strong> Another cluster with the same id uses the folder, so uploads,
          evictions and sweeps have stopped. Stop that cluster for good, and then run:
        </p>
        <Copyable text={`trine admin tier resume --confirm-cluster ${tier.cluster}`} />
      </div>
    </Notice>
  );
}

export function TierCard({ tier: { state, folder, nodes, last_sweep: sweep } }: { tier: Tier }) {
  const bound = nodes.every((node) => node.reachable) ? '' : '≥ ';
  const sum = (figure: (node: TierNode) => number) => bound + bytes(total(nodes.map(figure)));
  return (
    <Card title="Object storage">
      {sweep && <SweepNotices sweep={sweep} />}
      <Notices tone="warn" texts={nodes.map(({ node, problem }) => problem && `${node}: ${problem}`)} />
      <div class="stats">
        <Stat name="State" tone={TONES[state]}>
          {state}
        </Stat>
        <Stat name="In the bucket">{sum((node) => node.stored_bytes)}</Stat>
        <Stat name="To upload">{sum((node) => node.backlog_bytes)}</Stat>
        {nodes.some((node) => node.fetch_bytes > 0) && (
          <Stat name="To download">{sum((node) => node.fetch_bytes)}</Stat>
        )}
        <Stat name="Last sweep" tone={sweep?.problem ? 'warn' : 'plain'}>
          <Ago timeMs={sweep?.time_ms} />
        </Stat>
      </div>
      {folder && <Pairs labels={{ Folder: folder }} />}
      <NodeTable nodes={nodes} />
    </Card>
  );
}

function SweepNotices({ sweep: { missing, problem } }: { sweep: Sweep }) {
  return (
    <>
      {missing > 0 && <Notice tone="bad">The bucket lacks {counted(missing, 'object')} that replicas need.</Notice>}
      <Notices tone="warn" texts={[problem && `The last sweep has ended early: ${problem}`]} />
    </>
  );
}

function Blocks({ node: { node, local_bytes: local, cold_bytes: cold } }: { node: TierNode }) {
  return (
    <div class="gauge">
      <span>{bytes(local)} local</span>
      <Meter share={local / (local + cold)} label={`Local share of ${node}`} />
      <span class="dim">{bytes(cold)} cold</span>
    </div>
  );
}

function NodeTable({ nodes }: { nodes: TierNode[] }) {
  return (
    <Table
      rows={nodes}
      columns={[
        {
          name: 'Node',
          cell: ({ node }) => (
            <span class="nowrap">
              <Text value={node} max={40} />
            </span>
          ),
        },
        { name: 'Blocks', look: 'wide', cell: (node) => (node.reachable ? <Blocks node={node} /> : 'no answer') },
        { name: 'To upload', look: 'number', cell: (node) => (node.reachable ? bytes(node.backlog_bytes) : '–') },
        {
          name: 'Cache',
          look: 'number minor',
          cell: (node) => (node.reachable ? `${bytes(node.cache_bytes)} of ${bytes(node.cache_bytes_max)}` : '–'),
        },
      ]}
    />
  );
}
