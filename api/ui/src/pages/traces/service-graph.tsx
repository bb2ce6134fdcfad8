// Calls between services, as a picture and as a table.
import { queryInstant } from '../../api/metrics';
import { searchTraces, traceById } from '../../api/traces';
import { count, counted } from '../../core/format';

import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { type Edge, edgesOfTraces } from '../../model/graph';
import { Card, Empty, Result, Text } from '../../parts/basics';
import { Table } from '../../parts/table';
import { ErrorShare } from '../start/services';
import { Picture } from './graph-picture';

const EDGES_DRAWN_MAX = 200;
const SAMPLE_TRACES = 20;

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
