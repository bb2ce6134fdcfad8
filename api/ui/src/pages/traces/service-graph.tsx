// Calls between services, as a picture and as a table.
import { queryInstant } from '../../api/metrics';
import { serviceFigures } from '../../api/span-figures';
import { searchTraces, traceById } from '../../api/traces';
import { count, counted } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { type Edge, edgesOfTraces } from '../../model/graph';
import { SERVICE_NAME } from '../../model/links';
import { type Service, servicesOf } from '../../model/services';
import { Card, Empty, Result, Text } from '../../parts/basics';
import { type Column, Table } from '../../parts/table';
import { Picture } from './graph-picture';
import { ErrorShare } from './group-table';

const EDGES_DRAWN_MAX = 200;
const SAMPLE_TRACES = 20;
/** A rate needs several samples. */
const WINDOW_S_MIN = 60;
const HOME_EVERY_MS_MIN = 30_000;

interface Graph {
  /** The busiest edges come first. */
  edges: Edge[];
  /** Number of traces that gave the edges, if metrics did not. */
  sampled?: number;
}

const busiestFirst = (a: Edge, b: Edge) => b.calls - a.calls;

/** Reads the metrics that the cluster makes from spans. If there are none, the latest traces give the edges. */
async function loadEdges(ask: Ask): Promise<Graph> {
  const rangeS = (ask.range.endMs - ask.range.startMs) / 1000;
  const window = `${Math.max(WINDOW_S_MIN, Math.ceil(rangeS))}s`;
  const sum = (metric: string) =>
    queryInstant(ask, `sum by (client, server) (rate(traces_service_graph_${metric}[${window}])) * ${rangeS} > 0`);
  const [calls, failures] = await Promise.all([sum('request_total'), sum('request_failed_total')]);
  const keyOf = ({ client, server }: Record<string, string>) => JSON.stringify([client, server]);
  const failed = new Map(failures.map(({ labels, value }) => [keyOf(labels), Number(value)]));
  const edges = calls.map(({ labels, value }) => ({
    client: labels.client ?? '',
    server: labels.server ?? '',
    calls: Number(value),
    // Each counter is extrapolated on its own.
    failed: Math.min(Number(value), failed.get(keyOf(labels)) ?? 0),
  }));
  if (edges.length > 0) return { edges: edges.sort(busiestFirst) };
  const hits = await searchTraces(ask, '{ }', SAMPLE_TRACES);
  return {
    edges: edgesOfTraces(await Promise.all(hits.map((hit) => traceById(ask, hit.traceID)))).sort(busiestFirst),
    sampled: hits.length,
  };
}

const COLUMNS: Column<Edge>[] = [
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
];

function Drawing({ edges, sampled, services }: Graph & { services?: Service[] }) {
  return (
    <>
      {sampled && (
        <p class="dim">
          This range has no metrics from traces, so the arrows come from the latest {counted(sampled, 'trace')}.
        </p>
      )}
      {edges.length > EDGES_DRAWN_MAX && <p class="dim">The picture has the {EDGES_DRAWN_MAX} busiest edges.</p>}
      <Picture edges={edges.slice(0, EDGES_DRAWN_MAX)} services={services} />
    </>
  );
}

/** The picture alone. It takes no room if the services do not call each other. */
export function GraphOfServices({ services }: { services?: Service[] }) {
  const { link, refreshMs } = useView();
  const loaded = useLoad([], loadEdges, { everyMs: refreshMs && Math.max(refreshMs, HOME_EVERY_MS_MIN) });
  if (!loaded.error && !loaded.data?.edges.length) return null;
  return (
    <Card title="Service graph" tools={<a href={link('ui/traces', { tab: 'graph' })}>All calls</a>}>
      <Result of={loaded}>{(graph) => <Drawing {...graph} services={services} />}</Result>
    </Card>
  );
}

export function ServiceGraph() {
  const loaded = useLoad([], loadEdges);
  // A limit may refuse to count spans over a long range. The picture then shows its estimates.
  const services = useLoad([], async (ask) => servicesOf(await serviceFigures(ask, '{ }'), undefined, SERVICE_NAME));
  return (
    <Card label="Service graph">
      <Result of={loaded}>
        {(graph) =>
          graph.edges.length === 0 ? (
            <Empty>No service has called another one in this range.</Empty>
          ) : (
            <>
              <Drawing {...graph} services={services.data} />
              <Table rows={graph.edges} columns={COLUMNS} />
              {!graph.sampled && (
                <p class="dim">The table has estimates from metrics. The page of a service has exact counts.</p>
              )}
            </>
          )
        }
      </Result>
    </Card>
  );
}
