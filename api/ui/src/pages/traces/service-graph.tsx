// Calls between services, as a picture and as a table.
import { queryInstant } from '../../api/metrics';
import { searchTraces, traceById } from '../../api/traces';
import { count, counted, cut, inUnit, visible } from '../../core/format';
import { total } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { type Edge, edgesOfTraces, layOut, type Place } from '../../model/graph';
import { Card, Empty, Result, Text } from '../../parts/basics';
import { Table } from '../../parts/table';
import { ErrorShare } from '../start/services';

const EDGES_DRAWN_MAX = 200;
const SAMPLE_TRACES = 20;
const BOX = { width: 150, height: 46, columnPx: 230, rowPx: 70, marginPx: 12 };
const FAILING_SHARE = 0.01;

/** Reads the metrics that the cluster makes from spans. If there are none, the latest traces give the edges. */
async function loadEdges(ask: Ask): Promise<{ edges: Edge[]; sampled?: number }> {
  const window = `${Math.max(60, Math.ceil((ask.range.endMs - ask.range.startMs) / 1000))}s`;
  const sum = (metric: string) =>
    queryInstant(ask, `sum by (client, server) (increase(traces_service_graph_${metric}[${window}])) > 0`);
  const [calls, failures] = await Promise.all([sum('request_total'), sum('request_failed_total')]);
  const keyOf = ({ client, server }: Record<string, string>) => JSON.stringify([client, server]);
  const failed = new Map(failures.map(({ labels, value }) => [keyOf(labels), Number(value)]));
  const edges = calls.map(({ labels, value }) => ({
    client: labels.client ?? '',
    server: labels.server ?? '',
    calls: Number(value),
    failed: failed.get(keyOf(labels)) ?? 0,
  }));
  if (edges.length > 0) return { edges };
  const hits = await searchTraces(ask, '{ }', SAMPLE_TRACES);
  return {
    edges: edgesOfTraces(await Promise.all(hits.map((hit) => traceById(ask, hit.traceID)))),
    sampled: hits.length,
  };
}

export function ServiceGraph() {
  const loaded = useLoad([], loadEdges);
  return (
    <Card label="Service graph">
      <Result of={loaded}>
        {({ edges, sampled }) => {
          if (edges.length === 0) return <Empty>No service has called another one in this range.</Empty>;
          const busiest = [...edges].sort((a, b) => b.calls - a.calls);
          return (
            <>
              {sampled && (
                <p class="dim">
                  This range has no metrics from traces, so the graph shows the latest {counted(sampled, 'trace')}.
                </p>
              )}
              {edges.length > EDGES_DRAWN_MAX && (
                <p class="dim">The picture has the {EDGES_DRAWN_MAX} busiest edges.</p>
              )}
              <Picture edges={busiest.slice(0, EDGES_DRAWN_MAX)} />
              <Table
                rows={busiest}
                columns={[
                  {
                    name: 'Client',
                    cell: (edge) => (
                      <span class="nowrap">
                        <Text value={edge.client} max={40} />
                      </span>
                    ),
                  },
                  { name: 'Server', look: 'wide', cell: (edge) => <Text value={edge.server} max={80} /> },
                  { name: 'Calls', look: 'number', cell: (edge) => count(Math.round(edge.calls)) },
                  { name: 'Errors', look: 'number', cell: (edge) => <ErrorShare share={edge.failed / edge.calls} /> },
                ]}
              />
            </>
          );
        }}
      </Result>
    </Card>
  );
}

function Picture({ edges }: { edges: Edge[] }) {
  const { link } = useView();
  const places = layOut(edges);
  const reach = Math.max(...places.map((place) => place.row));
  const pointOf = ({ column, row }: Place) => ({
    x: BOX.marginPx + column * BOX.columnPx,
    y: BOX.marginPx + (row + reach) * BOX.rowPx,
  });
  const points = new Map(places.map((place) => [place.name, pointOf(place)]));
  const width = Math.max(...places.map((place) => pointOf(place).x)) + BOX.width + BOX.marginPx;
  const height = 2 * reach * BOX.rowPx + BOX.height + 2 * BOX.marginPx;
  const line = (edge: Edge) => {
    const [from, to] = [points.get(edge.client), points.get(edge.server)];
    if (!from || !to || from === to) return null;
    const [x1, y1, x2, y2] = [from.x + BOX.width, from.y + BOX.height / 2, to.x - 7, to.y + BOX.height / 2];
    const bend = Math.max(40, Math.abs(x2 - x1) / 2);
    return (
      <g
        key={JSON.stringify([edge.client, edge.server])}
        class={`edge ${edge.failed / edge.calls >= FAILING_SHARE ? 'failing' : ''}`}
      >
        <path
          d={`M${x1} ${y1}C${x1 + bend} ${y1} ${x2 - bend} ${y2} ${x2} ${y2}`}
          stroke-width={1 + (2 * edge.calls) / (edges[0]?.calls ?? 1)}
        />
        <polygon points={`${x2},${y2 - 4} ${x2 + 7},${y2} ${x2},${y2 + 4}`} />
      </g>
    );
  };
  const box = (place: Place) => {
    const incoming = edges.filter((edge) => edge.server === place.name);
    const calls = total(incoming.map((edge) => edge.calls));
    const share = total(incoming.map((edge) => edge.failed)) / (calls || 1);
    const { x, y } = pointOf(place);
    return (
      <a
        key={place.name}
        href={link('ui/service', { service: place.name })}
        class={`node ${share >= FAILING_SHARE ? 'failing' : ''}`}
      >
        <title>{visible(cut(place.name, 300))}</title>
        <rect x={x} y={y} width={BOX.width} height={BOX.height} rx="8" />
        <text x={x + 10} y={y + 19}>
          {visible(cut(place.name, 16))}
        </text>
        <text x={x + 10} y={y + 36} class="small">
          {calls > 0 ? `${inUnit(Math.round(calls), 'number')} calls` : 'caller'}
          {share > 0 && `, ${inUnit(share, 'share')} fail`}
        </text>
      </a>
    );
  };
  return (
    <div class="service-graph">
      <svg width={width} height={height}>
        <title>Calls between services</title>
        {edges.map(line)}
        {places.map(box)}
      </svg>
    </div>
  );
}
