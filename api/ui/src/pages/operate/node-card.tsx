// One node on the map, with a tile for each of its replicas.
import type { ClusterNode, Healing, Replica, Shard } from '../../api/admin';
import { bytes, count, counted } from '../../core/format';
import { Badge, Meter, Text, type Tone } from '../../parts/basics';

/** A busy shard's followers are always some entries behind. */
const LAGGING_ENTRIES = 100;
const FULL_SHARE = 0.85;

/** Returns the committed entries that a replica has not applied yet. */
export const lagOf = (shard: Shard, { matched }: Replica): number =>
  matched === null ? 0 : Math.max(0, (shard.committed ?? 0) - matched);

const replicasOn = (node: ClusterNode, shards: Shard[]) =>
  shards.flatMap((shard) =>
    shard.replicas.filter((replica) => replica.node === node.name).map((replica) => ({ shard, replica })),
  );

/** Gossip takes some seconds to miss a node. Replicas that all do not answer show its death sooner. */
export function isDown(node: ClusterNode, shards: Shard[]): boolean {
  const replicas = replicasOn(node, shards);
  return !node.alive || (replicas.length > 0 && replicas.every(({ replica }) => replica.matched === null));
}

function stateOf(node: ClusterNode, shards: Shard[]): [string, Tone] {
  if (node.drained) return ['drained', 'plain'];
  if (!node.alive) return ['down', 'bad'];
  if (isDown(node, shards)) return ['no answer', 'bad'];
  if (node.disk_full) return ['disk full', 'bad'];
  if (node.draining) return ['draining', 'warn'];
  if (node.maintenance_until_unix_ms !== null) return ['maintenance', 'warn'];
  if (node.ready && node.slow) return [`slow ${node.slow}`, 'warn'];
  return node.ready ? ['ready', 'good'] : ['not ready', 'warn'];
}

function replicaState(shard: Shard, replica: Replica, healing?: Healing): string {
  if (replica.matched === null) return 'silent';
  const isDamaged = healing?.records.some(
    (record) => record.node === replica.node && record.shard === shard.shard && record.state !== 'healed',
  );
  if (isDamaged || !replica.voter) return 'healing';
  if (shard.leader === replica.node) return 'leader';
  return lagOf(shard, replica) > LAGGING_ENTRIES ? 'lagging' : 'follower';
}

interface Usage {
  name: string;
  used: number;
  all: number;
}

export const Fill = ({ name, used, all }: Usage) => (
  <Meter share={used / all} tone={used / all > FULL_SHARE ? 'bad' : 'info'} label={name} />
);

export function Gauge({ name, used, all }: Usage) {
  return (
    <div class="gauge">
      <span class="dim">{name}</span>
      <Fill name={name} used={used} all={all} />
      <span>
        {bytes(used)} <span class="dim">of {bytes(all)}</span>
      </span>
    </div>
  );
}

export function NodeCard({
  node,
  shards,
  healing,
  leadsMetadata,
}: {
  node: ClusterNode;
  shards: Shard[];
  healing?: Healing;
  leadsMetadata: boolean;
}) {
  const [state, tone] = stateOf(node, shards);
  const replicas = replicasOn(node, shards);
  const led = replicas.filter(({ shard }) => shard.leader === node.name).length;
  const lag = Math.max(0, ...replicas.map(({ shard, replica }) => lagOf(shard, replica)));
  return (
    <article class={`card member ${tone}`} aria-label={`Node ${node.name}`}>
      <header>
        <h2>
          <Text value={node.name} max={60} />
        </h2>
        <Badge tone={tone}>{state}</Badge>
      </header>
      <p class="dim">
        <Text
          value={[node.address, node.version, leadsMetadata && 'leads the metadata'].filter((part) => part).join(' · ')}
        />
      </p>
      <div class="replicas">
        {replicas.map(({ shard, replica }) => {
          const kind = replicaState(shard, replica, healing);
          return (
            <span
              key={replica.replica}
              class={`replica ${kind}`}
              title={`Shard ${shard.shard}: ${kind}, lag ${count(lagOf(shard, replica))}`}
            >
              {shard.shard}
            </span>
          );
        })}
      </div>
      {!isDown(node, shards) && (
        <>
          <p class="dim">
            Leads {led} of {counted(replicas.length, 'shard')} · lag {counted(lag, 'entry', 'entries')}
          </p>
          <Gauge name="Disk" used={node.disk_used_bytes} all={node.disk_used_bytes + node.disk_free_bytes} />
          <Gauge name="Memory" used={node.memory_bytes} all={node.memory_budget_bytes} />
        </>
      )}
    </article>
  );
}
