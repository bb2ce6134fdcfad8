// Each tenant's share of the pools that all tenants use, with its waits and refusals.

import { useAdmin } from '../../api/admin';
import type { AdminPools } from '../../api/documents';
import { bytes, count, inUnit, seconds } from '../../core/format';
import { Card, Meter, Notices, Result, Text } from '../../parts/basics';
import { useFilter } from '../../parts/forms';
import { Table } from '../../parts/table';

const EVERY_MS = 5000;
const NEAR_PERCENT = 90;

const rowsOf = ({ pools }: AdminPools) =>
  pools
    .flatMap((pool) => pool.tenants.map((own) => ({ ...own, pool, share: own.used / Math.max(pool.capacity, 1) })))
    .sort((a, b) => b.refusals - a.refusals || b.share - a.share);

export function SharedPools() {
  const loaded = useAdmin<AdminPools>('pools', EVERY_MS);
  const matches = useFilter('search');
  return (
    <Card label="Shared pools" title="Shared pools">
      <Result of={loaded}>
        {(all) => (
          <>
            <Notices tone="warn" texts={all.warnings} />
            <Table
              rows={rowsOf(all).filter((row) => matches(row.pool.name, row.tenant))}
              first={12}
              empty="No use of a pool matches."
              columns={[
                { name: 'Tenant', look: 'wide', cell: (row) => <Text value={row.tenant} /> },
                { name: 'Pool', look: 'wide', cell: (row) => row.pool.name },
                {
                  name: 'Used',
                  look: 'number minor',
                  cell: ({ used, pool }) => (pool.unit === 'bytes' ? bytes(used) : count(used)),
                },
                {
                  name: 'Share',
                  cell: ({ share, node_percent_max: percent }) => (
                    <span class="figure">
                      {inUnit(share, 'share')}
                      <Meter share={share} tone={percent >= NEAR_PERCENT ? 'bad' : 'info'} label="Share of the pool" />
                    </span>
                  ),
                },
                { name: 'Top node', look: 'number minor', cell: (row) => `${row.node_percent_max} %` },
                { name: 'Waits', look: 'number minor', cell: (row) => count(row.waits) },
                { name: 'Waited', look: 'number minor', cell: (row) => seconds(row.waited_ms / 1000) },
                { name: 'Refusals', look: 'number', cell: (row) => count(row.refusals) },
              ]}
            />
          </>
        )}
      </Result>
    </Card>
  );
}
