// The account of every sample, line and span, and the recount that checks it.
import { type Ledger, type LedgerRow, useAdmin, type Verification } from '../../api/admin';
import { count } from '../../core/format';
import { send } from '../../core/http';
import { useAction } from '../../core/load';
import { reload } from '../../core/view';
import { Ago, Badge, Card, Meter, Notices, Result, Text, type Tone } from '../../parts/basics';
import { Filter, useFilter } from '../../parts/forms';
import { type Column, Table } from '../../parts/table';
import { ClusterNotice } from './cluster';

type Figure = { [Name in keyof LedgerRow]-?: LedgerRow[Name] extends number ? Name : never }[keyof LedgerRow];

const EVERY_MS = 5000;
const LISTED_MAX = 20;
const RECOUNT_MS = 2000;

const NAMES: Column<LedgerRow>[] = [
  { name: 'Tenant', look: 'wide', cell: (row) => <Text value={row.tenant || 'all others'} /> },
  { name: 'Signal', cell: (row) => <span class="nowrap">{row.signal}</span> },
];

const figure = (name: string, field: Figure): Column<LedgerRow> => ({
  name,
  look: 'number',
  cell: (row) => (row[field] === 0 ? <span class="dim">0</span> : count(row[field])),
});

const byCause = (name: string, tone: Tone, causes: (row: LedgerRow) => [string, number][]): Column<LedgerRow> => ({
  name,
  look: 'number',
  cell: (row) =>
    causes(row).length === 0 ? (
      <span class="dim">0</span>
    ) : (
      causes(row).map(([cause, facts]) => (
        <div key={cause}>
          <Badge tone={tone}>{cause}</Badge> {count(facts)}
        </div>
      ))
    ),
});

const AT_NODES = [
  ...NAMES,
  figure('Received', 'received'),
  figure('Acknowledged', 'acknowledged'),
  byCause('Rejected', 'warn', (row) => row.rejected_by_reason.map(({ reason, facts }) => [reason, facts])),
  byCause('Dropped', 'info', (row) => row.dropped_by_rule?.map(({ rule, facts }) => [rule, facts]) ?? []),
  figure('Unclear', 'unclear'),
  figure('In flight', 'in_flight'),
];
const IN_SHARDS = [
  ...NAMES,
  figure('Applied', 'applied'),
  figure('In memory', 'in_heads'),
  figure('Sealed', 'sealed'),
  figure('Folded', 'folded'),
  figure('Expired', 'expired'),
  figure('Deleted', 'deleted'),
  figure('Duplicates', 'deduplicated'),
  figure('Conflicting', 'conflicting'),
];

export function LedgerPage() {
  const loaded = useAdmin<Ledger>('ledger', EVERY_MS);
  const matches = useFilter('search');
  const rows = loaded.data?.facts.filter((row) => matches(row.tenant, row.signal)) ?? [];
  return (
    <>
      <ClusterNotice />
      <Result of={loaded}>
        {({ nodes }) => (
          <>
            <Notices
              tone="warn"
              texts={nodes.map(
                ({ node, unreachable }) => unreachable && `The counts of ${node} are missing: ${unreachable}`,
              )}
            />
            <Card title="At the nodes" tools={<Filter parameter="search" label="Filter tenants" />}>
              <p class="dim">
                Since the start of each node. Received = acknowledged + rejected + dropped + unclear + in flight.
              </p>
              <Table rows={rows} columns={AT_NODES} empty="No data has arrived yet." />
            </Card>
            <Card title="In the shards">
              <p class="dim">Since the first write. Applied = in memory + sealed + folded + expired + deleted.</p>
              <Table rows={rows} columns={IN_SHARDS} empty="No data is stored yet." />
            </Card>
          </>
        )}
      </Result>
      <Recount />
    </>
  );
}

function Recount() {
  const loaded = useAdmin<Verification>('ledger/verify', RECOUNT_MS);
  const action = useAction();
  const isRunning = loaded.data?.nodes.some((node) => node.running);
  const balanced = loaded.data?.balanced ?? null;
  const tools = (
    <>
      {balanced !== null && (
        <Badge tone={balanced ? 'good' : 'bad'}>{balanced ? 'The counts match' : 'The counts do not match'}</Badge>
      )}
      <button
        type="button"
        disabled={action.busy || isRunning}
        onClick={() => action.run(() => send('POST', 'admin/v1/ledger/verify').then(reload))}
      >
        Count again
      </button>
    </>
  );
  return (
    <Card title="Recount" tools={tools}>
      <p class="dim">A recount reads all stored data on every replica, and compares it with the figures above.</p>
      <Notices tone="bad" texts={[action.error]} />
      <Result of={loaded}>
        {({ nodes, imbalances }) => (
          <>
            <Notices
              tone="bad"
              texts={imbalances
                .slice(0, LISTED_MAX)
                .map(
                  (row) =>
                    `${row.node}, shard ${row.shard ?? '–'}, ${row.tenant} ${row.signal}: ${row.rule}. The ledger has ${count(row.books)}, the recount ${count(row.counted)}.`,
                )}
            />
            {imbalances.length > LISTED_MAX && (
              <p>
                These are the first {LISTED_MAX} of {count(imbalances.length)} differences.
              </p>
            )}
            <Table
              rows={nodes}
              columns={[
                {
                  name: 'Node',
                  look: 'wide',
                  cell: (row) => (
                    <>
                      <Text value={row.node} />
                      <div class="error-text">
                        <Text value={[row.unreachable ?? '', ...row.errors].join(' ')} max={1000} />
                      </div>
                    </>
                  ),
                },
                { name: 'Samples, lines and spans', look: 'number', cell: (row) => count(row.facts_counted) },
                {
                  name: 'Finished',
                  look: 'number',
                  cell: (row) =>
                    row.running ? (
                      <Meter share={row.shards_done / row.shards_total} label="Progress" />
                    ) : (
                      <Ago timeMs={row.finished_unix_ms} />
                    ),
                },
              ]}
            />
          </>
        )}
      </Result>
    </Card>
  );
}
