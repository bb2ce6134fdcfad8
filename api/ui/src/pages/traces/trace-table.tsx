// Traces that a search has found.
import type { TraceHit } from '../../api/traces';
import { counted, dateTime, seconds } from '../../core/format';
import { total } from '../../core/frame';
import { compareNs, msOfNs } from '../../core/range';
import { useView } from '../../core/view';
import { Badge, Meter, Text } from '../../parts/basics';
import { Table } from '../../parts/table';

const sumOf = (hit: TraceHit, field: 'spanCount' | 'errorCount'): number =>
  total(Object.values(hit.serviceStats ?? {}).map((stats) => stats[field] ?? 0));

export function TraceTable({ hits, slowestFirst }: { hits: TraceHit[]; slowestFirst: boolean }) {
  const { link, utc } = useView();
  const longestMs = Math.max(1, ...hits.map((hit) => hit.durationMs ?? 0));
  const rows = [...hits].sort((a, b) =>
    slowestFirst
      ? (b.durationMs ?? 0) - (a.durationMs ?? 0)
      : compareNs(b.startTimeUnixNano ?? '', a.startTimeUnixNano ?? ''),
  );
  const name = (hit: TraceHit) => {
    const errors = sumOf(hit, 'errorCount');
    return (
      <span class="tools">
        <a href={link(`ui/trace/${hit.traceID}`)}>
          <strong>
            <Text value={hit.rootServiceName ?? 'no root'} max={60} />
          </strong>{' '}
          <Text value={hit.rootTraceName ?? ''} max={100} />
        </a>
        {errors > 0 && <Badge tone="bad">{counted(errors, 'error')}</Badge>}
      </span>
    );
  };
  const duration = ({ durationMs = 0 }: TraceHit) => (
    <span class="figure">
      {durationMs > 0 ? seconds(durationMs / 1000) : '< 1 ms'}
      <Meter share={durationMs / longestMs} label="Share of the longest duration" />
    </span>
  );
  return (
    <Table
      rows={rows}
      keyOf={(hit) => hit.traceID}
      first={200}
      empty="No trace matches in this range."
      columns={[
        { name: 'Trace', look: 'wide', cell: name },
        { name: 'ID', look: 'minor', cell: (hit) => <code class="dim nowrap">{hit.traceID.slice(-12)}</code> },
        { name: 'Spans', look: 'number minor', cell: (hit) => sumOf(hit, 'spanCount') },
        {
          name: 'Start',
          look: 'number minor',
          cell: (hit) => dateTime(msOfNs(hit.startTimeUnixNano ?? '0'), utc),
        },
        { name: 'Duration', look: 'number', cell: duration },
      ]}
    />
  );
}
