// Curves of the cluster itself.
import { queryRange } from '../../api/metrics';
import type { Unit } from '../../core/format';
import type { Frame } from '../../core/frame';
import { useLoad } from '../../core/load';
import { type Range, stepMsOf } from '../../core/range';
import { useView } from '../../core/view';
import { Card, Empty, Result } from '../../parts/basics';
import { Chart, Legend } from '../../parts/chart';

const POINTS = 300;
const LENGTH_MS_MIN = 1000;
const FIGURES: [title: string, unit: Unit, query: (window: string) => string][] = [
  ['Memory', 'bytes', () => 'sum by (instance) (trine_node_memory_bytes)'],
  ['Requests', 'rate', (window) => `sum by (instance) (rate(trine_api_requests_total[${window}]))`],
  [
    'Writes to the write-ahead log',
    'byteRate',
    (window) => `sum by (instance) (rate(trine_store_wal_written_bytes_total[${window}]))`,
  ],
  ['Disk used', 'bytes', () => 'sum by (instance) (trine_node_disk_used_bytes)'],
];

/** Returns the range from the first sample on. A new cluster's curve would otherwise be a dot at the edge. */
function sinceFirstSample({ range, timesMs, series }: Frame): Range {
  const firstMs = timesMs.find((_, index) => series.some(({ values }) => values[index] !== null)) ?? range.startMs;
  return { ...range, startMs: Math.max(range.startMs, Math.min(firstMs, range.endMs - LENGTH_MS_MIN)) };
}

export function OwnFigures() {
  return (
    <div class="charts pair">
      {FIGURES.map(([title, unit, query]) => (
        <Figure key={title} title={title} unit={unit} queryOf={query} />
      ))}
    </div>
  );
}

function Figure({ title, unit, queryOf }: { title: string; unit: Unit; queryOf(window: string): string }) {
  const { link, params } = useView();
  const loaded = useLoad([], async (ask) => {
    const stepMs = stepMsOf(ask.range, POINTS);
    const query = queryOf(`${Math.max(30, (2 * stepMs) / 1000)}s`);
    const frame = await queryRange(ask, query, stepMs);
    const series = frame.series.map((one) => ({ ...one, name: one.labels.instance ?? one.name }));
    const range = params.has('from') ? frame.range : sinceFirstSample(frame);
    return { query, frame: { ...frame, range, series: series.sort((a, b) => a.name.localeCompare(b.name)) } };
  });
  return (
    <Card title={title} tools={loaded.data && <a href={link('graph', { 'g0.expr': loaded.data.query })}>Query</a>}>
      <Result of={loaded}>
        {({ frame, query }) =>
          frame.series.length === 0 ? (
            <Empty>Waiting for samples…</Empty>
          ) : (
            <>
              <Chart frame={frame} label={title} subject={{ promql: query }} unit={unit} height={150} />
              <Legend frame={frame} />
            </>
          )
        }
      </Result>
    </Card>
  );
}
