// The map of zones, nodes and shards.
import { type Cluster, type ClusterNode, type Healing, type Shard, useAdmin } from '../../api/admin';
import { queryInstant } from '../../api/metrics';
import { mayReadAllTenants, useOverview } from '../../api/overview';
import { nowMs } from '../../core/clock';
import { bytes, count, counted } from '../../core/format';
import { grouped, total } from '../../core/frame';
import { useLoad } from '../../core/load';
import { spansZones, trafficPerDay, ZONE_TRAFFIC_QUERY } from '../../model/zones';
import { Badge, Card, Notice, Notices, Result, Stat, Text } from '../../parts/basics';
import { Table } from '../../parts/table';
import { HealingCard } from './healing';
import { isDown, lagOf, NodeCard } from './node-card';
import { HaltedNotice, TierCard, useTier } from './tier';

const EVERY_MS = 1000;
const TRAFFIC_EVERY_MS = 30_000;

/** Names the shards without a leader. The admin API has no header for them, so each operator's page shows this. */
export function LeaderlessNotice({ cluster }: { cluster?: Cluster }) {
  const shards = cluster?.shards_without_leader ?? [];
  if (shards.length === 0) return null;
  return (
    <Notice tone="bad">
      <strong>{shards.length === 1 ? `Shard ${shards[0]} is` : `Shards ${shards.join(', ')} are`} missing.</strong> A
      shard without a leader takes no writes and answers no queries. It returns when most of its nodes run.
    </Notice>
  );
}

export const ClusterNotice = () => <LeaderlessNotice cluster={useAdmin<Cluster>('cluster', 5 * EVERY_MS).data} />;

export function ClusterPage() {
  // Each document is loaded by itself, because some of them wait for nodes that do not answer.
  const cluster = useAdmin<Cluster>('cluster', EVERY_MS).data;
  const nodes = useAdmin<ClusterNode[]>('nodes', EVERY_MS);
  const shards = useAdmin<Shard[]>('shards', EVERY_MS);
  const healing = useAdmin<Healing>('healing', 2 * EVERY_MS);
  const tier = useTier();
  const all = shards.data ?? [];
  return (
    <>
      <LeaderlessNotice cluster={cluster} />
      <HaltedNotice tier={tier} />
      <Notices tone="warn" texts={cluster?.warnings ?? []} />
      <Result of={nodes}>
        {(found) => (
          <>
            {cluster && <ReplicasNotice wanted={cluster.replicas} nodes={found} shards={all} />}
            <Summary cluster={cluster} nodes={found} shards={all} />
            <div class="zones">
              {[
                ...grouped(
                  [...found].sort((a, b) => a.zone.localeCompare(b.zone) || a.name.localeCompare(b.name)),
                  (node) => node.zone,
                ),
              ].map(([zone, members]) => (
                <section
                  key={zone}
                  class="zone"
                  aria-label={zone ? `Zone ${zone}` : 'No zone'}
                  style={{ '--nodes': members.length }}
                >
                  <h3>
                    {zone ? (
                      <>
                        Zone <Text value={zone} max={60} />
                      </>
                    ) : (
                      'No zone'
                    )}
                  </h3>
                  <div class="nodes">
                    {members.map((node) => (
                      <NodeCard
                        key={node.id}
                        node={node}
                        shards={all}
                        healing={healing.data}
                        leadsMetadata={cluster?.metadata_leader === node.name}
                      />
                    ))}
                  </div>
                </section>
              ))}
            </div>
            <div class="legend">
              {['leader', 'follower', 'lagging', 'healing', 'silent'].map((state) => (
                <span key={state}>
                  <span class={`replica ${state}`} />
                  {state}
                </span>
              ))}
            </div>
          </>
        )}
      </Result>
      {tier && <TierCard tier={tier} />}
      <HealingCard healing={healing} />
      <Card title="Shards">
        <Result of={shards}>{(found) => <ShardTable shards={found} />}</Result>
      </Card>
    </>
  );
}

const votersOf = (shard: Shard) => shard.replicas.filter(({ voter }) => voter);

function ReplicasNotice({ wanted, nodes, shards }: { wanted: number; nodes: ClusterNode[]; shards: Shard[] }) {
  const short = shards.map((shard) => votersOf(shard).length).filter((replicas) => replicas < wanted);
  const lacking = wanted - nodes.filter((node) => !node.drained).length;
  if (short.length === 0) return null;
  return (
    <Notice tone="warn">
      <strong>
        {counted(short.length, 'shard has', 'shards have')} fewer than {wanted} replicas.
      </strong>{' '}
      {short.includes(1) && 'The loss of one disk loses data. '}
      {lacking > 0 ? `Add ${counted(lacking, 'node')}.` : 'The cluster adds replicas while enough nodes are up.'}
    </Notice>
  );
}

function Summary({ cluster, nodes, shards }: { cluster?: Cluster; nodes: ClusterNode[]; shards: Shard[] }) {
  const inUse = nodes.filter((node) => !node.drained);
  const up = inUse.filter((node) => !isDown(node, shards)).length;
  const led = cluster && cluster.shards_count - cluster.shards_without_leader.length;
  const answering = Math.min(
    ...shards.map((shard) => votersOf(shard).filter(({ matched }) => matched !== null).length),
  );
  const versions = [...new Set(inUse.map((node) => node.version.split('+')[0]).filter((version) => version))];
  return (
    <div class="stats">
      <Stat name="Nodes up" tone={up === inUse.length ? 'good' : 'bad'}>
        {up} of {inUse.length}
      </Stat>
      {cluster && (
        <Stat name="Shards with a leader" tone={led === cluster.shards_count ? 'good' : 'bad'}>
          {led} of {cluster.shards_count}
        </Stat>
      )}
      {cluster && shards.length > 0 && (
        <Stat name="Replicas of a shard" tone={answering < cluster.replicas ? 'warn' : 'good'}>
          {answering} of {cluster.replicas}
        </Stat>
      )}
      <Stat name="Disk used">{bytes(total(nodes.map((node) => node.disk_used_bytes)))}</Stat>
      {cluster && led === cluster.shards_count && spansZones(inUse) && <ZoneTraffic />}
      <Stat name="Version" tone={versions.length > 1 ? 'warn' : 'plain'}>
        <Text value={versions.join(', ')} max={40} />
      </Stat>
    </div>
  );
}

/** Shows nothing unless the cluster stores its own metrics, and the user may read them. */
function ZoneTraffic() {
  const overview = useOverview();
  const own = overview?.tenants.find(({ name, samples }) => name === overview.own_tenant && samples > 0);
  const skip = !overview || !own || !mayReadAllTenants(overview);
  const { data } = useLoad(
    [],
    async ({ signal }) => {
      // The page shows the present, for any tenant and range in its address.
      const range = { startMs: nowMs(), endMs: nowMs() };
      const ask = { tenant: own?.name ?? '', range, signal, isPreview: true };
      return trafficPerDay(await queryInstant(ask, ZONE_TRAFFIC_QUERY));
    },
    { everyMs: TRAFFIC_EVERY_MS, skip },
  );
  return data ? <Stat name="Zone traffic a day">{data}</Stat> : null;
}

function ShardTable({ shards }: { shards: Shard[] }) {
  const replicas = (shard: Shard) => (
    <span class="chips">
      {shard.replicas.map((replica) => (
        <Badge key={replica.replica} tone={replica.matched === null ? 'bad' : 'plain'}>
          <Text value={replica.node} max={40} />
          {replica.matched === null && ', silent'}
          {!replica.voter && ', catching up'}
        </Badge>
      ))}
    </span>
  );
  const size = (value: number | null) => (value === null ? '–' : bytes(value));
  return (
    <Table
      rows={shards}
      columns={[
        { name: 'Shard', look: 'number', cell: (shard) => shard.shard },
        {
          name: 'Leader',
          cell: ({ leader }) =>
            leader ? (
              <span class="nowrap">
                <Text value={leader} max={40} />
              </span>
            ) : (
              <Badge tone="bad">none</Badge>
            ),
        },
        { name: 'Replicas', look: 'wide', cell: replicas },
        {
          name: 'Lag',
          look: 'number',
          cell: (shard) => count(Math.max(0, ...shard.replicas.map((replica) => lagOf(shard, replica)))),
        },
        { name: 'In memory', look: 'number minor', cell: (shard) => size(shard.head_bytes) },
        { name: 'In blocks', look: 'number minor', cell: (shard) => size(shard.blocks_bytes) },
      ]}
    />
  );
}
