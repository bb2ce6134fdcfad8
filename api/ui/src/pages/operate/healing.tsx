// Damage that nodes have found, and replicas that are being replaced.
import type { Healing } from '../../api/admin';
import type { Loaded } from '../../core/load';
import { Ago, Badge, Card, Meter, Notices, Result, Text, type Tone } from '../../parts/basics';
import { Table } from '../../parts/table';

const TONES: Record<string, Tone> = { healed: 'good', failed: 'bad' };

export function HealingCard({ healing }: { healing: Loaded<Healing> }) {
  return (
    <Card title="Healing">
      <Result of={healing}>
        {({ records, replacing, silent }) => (
          <>
            <Notices
              tone="warn"
              texts={[
                silent.length > 0
                  ? `These nodes do not answer, so their damage is not known: ${silent.join(', ')}.`
                  : undefined,
              ]}
            />
            {replacing.length > 0 && (
              <Table
                rows={replacing}
                columns={[
                  { name: 'Shard', cell: (row) => row.shard ?? 'metadata' },
                  {
                    name: 'Replacement',
                    look: 'wide',
                    cell: (row) => <Text value={`${row.node} → ${row.successor_node ?? 'no node yet'}`} />,
                  },
                  {
                    name: 'Cause',
                    cell: (row) => <Badge tone={row.lost ? 'bad' : 'info'}>{row.lost ? 'lost' : 'moving'}</Badge>,
                  },
                  {
                    name: 'Progress',
                    cell: (row) => <Meter share={(row.matched ?? 0) / (row.last_log ?? 0)} label="Progress" />,
                  },
                ]}
              />
            )}
            {records.length === 0 ? (
              <p class="dim">No node reports damage.</p>
            ) : (
              <Table
                rows={records}
                first={10}
                columns={[
                  { name: 'State', cell: (row) => <Badge tone={TONES[row.state] ?? 'warn'}>{row.state}</Badge> },
                  { name: 'Found', look: 'minor', cell: (row) => <Ago timeMs={row.found_ms} /> },
                  {
                    name: 'Node',
                    cell: (row) => (
                      <span class="nowrap">
                        <Text value={row.node} max={40} />
                      </span>
                    ),
                  },
                  { name: 'Shard', look: 'number', cell: (row) => row.shard ?? '–' },
                  {
                    name: 'Damage',
                    look: 'wide',
                    cell: (row) => (
                      <>
                        <Text value={`${row.kind} ${row.what}: ${row.reason}`} />
                        <div class="dim">
                          <Text value={row.detail} max={1000} />
                        </div>
                      </>
                    ),
                  },
                ]}
              />
            )}
          </>
        )}
      </Result>
    </Card>
  );
}
