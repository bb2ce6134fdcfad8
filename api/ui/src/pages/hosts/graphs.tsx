// The graphs of a host or a pod. Each one shows its query, and can become an alert.
import { queryRange } from '../../api/metrics';
import { type Frame, grouped } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { stepMsOf } from '../../core/range';
import { useView } from '../../core/view';
import { windowFor } from '../../model/promql';
import { type Graph, type Rate, rateOver, WINDOW_MINUTES } from '../../model/readings';
import { Card, Result, Text } from '../../parts/basics';
import { Chart, Legend } from '../../parts/chart';
import { AlertOnQuery } from '../alerts/alert-on-query';

type Drawn = Graph & { query?: string; frame?: Frame };

const POINTS = 120;
const QUERY_LENGTH_MAX = 4000;

/** Joins the series of one name. Replicas of Prometheus, or the successive pods of an exporter, give one curve. */
function withNames(frame: Frame, { title, nameOf }: Graph): Frame {
  const groups = grouped(frame.series, ({ labels }) => nameOf?.(labels) ?? title);
  const series = [...groups].map(([name, parts]) => ({
    name,
    labels: {},
    values: frame.timesMs.map((_, index) => parts.map(({ values }) => values[index]).find((v) => v !== null) ?? null),
  }));
  return { ...frame, series: series.sort((a, b) => a.name.localeCompare(b.name)) };
}

async function draw(ask: Ask, graph: Graph): Promise<Drawn> {
  for (const query of graph.queries) {
    const frame = await queryRange(ask, query, stepMsOf(ask.range, POINTS));
    if (frame.series.length > 0) return { ...graph, query, frame: withNames(frame, graph) };
  }
  return graph;
}

export function Graphs({ graphsOf }: { graphsOf(rate: Rate): Graph[] }) {
  const { link } = useView();
  const load = (ask: Ask) =>
    Promise.all(graphsOf(rateOver(windowFor(ask.range, WINDOW_MINUTES))).map((graph) => draw(ask, graph)));
  // The window follows the range, and a new range keeps the old curves until the new ones are there.
  const loaded = useLoad([graphsOf(String)], load);
  const missing = loaded.data?.filter(({ frame }) => !frame).map(({ title }) => title) ?? [];
  return (
    <Result of={loaded}>
      {(graphs) => (
        <>
          <div class="charts pair">
            {graphs.map(
              ({ title, unit, query, frame, nameOf }) =>
                query &&
                frame && (
                  <Card key={title} title={title} tools={<AlertOnQuery language="promql" query={query} unit={unit} />}>
                    <Chart frame={frame} label={title} subject={{ promql: query }} unit={unit} height={150} />
                    {nameOf && frame.series.some(({ name }) => name !== title) && <Legend frame={frame} />}
                    <a class="shown-query" href={link('graph', { 'g0.expr': query })} title="Open this query">
                      <code>
                        <Text value={query} max={QUERY_LENGTH_MAX} />
                      </code>
                    </a>
                  </Card>
                ),
            )}
          </div>
          {missing.length > 0 && <p class="dim footnote">No data in this range: {missing.join(', ')}.</p>}
        </>
      )}
    </Result>
  );
}
