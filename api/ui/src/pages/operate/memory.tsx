// The memory budget of each node, and the use of its shares.
import { type ClusterNode, type MemoryShare, useAdmin } from '../../api/admin';
import { bytes } from '../../core/format';
import { total } from '../../core/frame';
import { Card, Empty, Result, Text } from '../../parts/basics';
import { type Column, Paged, Table } from '../../parts/table';
import { ClusterNotice } from './cluster';
import { Fill, Gauge } from './node-card';

const EVERY_MS = 2000;
const USES: Record<string, string> = {
  series: 'Active series',
  samples: 'Recent samples',
  heads: 'Further samples, logs and spans not yet in blocks',
  queries: 'Running queries',
  block_cache: 'Cached parts of blocks',
  answer_cache: 'Cached query results',
  writes: 'Writes that wait for their shard',
  seals: 'Blocks of metrics being written',
  scraping: 'Scrape targets and their pages',
  discovery: 'Discovered targets',
  rules: 'Alerts and recorded series',
  span_metrics: 'Metrics from traces',
  block_lists: 'Lists of blocks',
  other: 'Program, allocator, compactions and buffers',
};

const COLUMNS: Column<MemoryShare>[] = [
  {
    name: 'Share',
    cell: ({ name }) => (
      <code>
        <Text value={name} />
      </code>
    ),
  },
  { name: 'Used for', look: 'minor', cell: ({ name }) => <span class="dim">{USES[name]}</span> },
  { name: 'Used', look: 'number', cell: (share) => bytes(share.used_bytes) },
  { name: 'Max', look: 'number', cell: ({ max_bytes: max }) => (max === null ? '–' : bytes(max)) },
  {
    name: 'Usage',
    cell: ({ name, used_bytes: used, max_bytes: max }) => max !== null && <Fill name={name} used={used} all={max} />,
  },
];

export function MemoryPage() {
  const loaded = useAdmin<ClusterNode[]>('nodes', EVERY_MS);
  return (
    <>
      <ClusterNotice />
      <p class="dim">
        Each node divides its budget, <code>node.memory_bytes</code>, into shares. Their limits add up to more than the
        budget, because a usual load fills only some of them. A full cache is normal.
      </p>
      <Result of={loaded}>
        {(nodes) => (
          <div class="charts pair">
            <Paged items={[...nodes].sort((a, b) => a.name.localeCompare(b.name))}>
              {(node) => <NodeMemory key={node.id} node={node} />}
            </Paged>
          </div>
        )}
      </Result>
    </>
  );
}

function NodeMemory({ node }: { node: ClusterNode }) {
  const shares = node.memory_shares;
  const rest = Math.max(0, node.memory_bytes - total(shares.map((share) => share.used_bytes)));
  return (
    <Card label={`Node ${node.name}`} title={<Text value={node.name} max={60} />}>
      {shares.length === 0 ? (
        <Empty>This node does not answer, or is older than release 0.3.0.</Empty>
      ) : (
        <>
          <Gauge name="Resident memory" used={node.memory_bytes} all={node.memory_budget_bytes} />
          <Table rows={[...shares, { name: 'other', used_bytes: rest, max_bytes: null }]} columns={COLUMNS} />
        </>
      )}
    </Card>
  );
}
