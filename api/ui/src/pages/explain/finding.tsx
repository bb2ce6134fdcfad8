// One finding, with its plot, its counts and their queries.
import { useMemo } from 'preact/hooks';
import type { Finding, Plot, Query, Signal } from '../../api/explain';
import type { Changes } from '../../core/address';
import { count, inUnit, type Unit } from '../../core/format';
import { type Range, textOf } from '../../core/range';
import { useView } from '../../core/view';
import { unitOfPromql } from '../../model/units';
import { Badge, Text } from '../../parts/basics';
import { Chart } from '../../parts/chart';

const PAGES: Record<Signal, [path: string, parameter: string]> = {
  spans: ['ui/traces', 'q'],
  logs: ['ui/logs', 'q'],
  metrics: ['graph', 'g0.expr'],
};

export function FindingView({ finding, range }: { finding: Finding; range: Range }) {
  const { link } = useView();
  const { signal, show, counts, plot } = finding;
  const [path, parameter] = PAGES[signal];
  // A page needs a range, also for a query that has only one time.
  const hrefOf = ({ query, start_ms, end_ms: endMs }: Query, more?: Changes) =>
    link(path, { [parameter]: query, ...textOf({ startMs: Math.min(start_ms, endMs - 1000), endMs }), ...more });
  // The shift of a series is visible only beside its baseline.
  const shown = signal === 'metrics' && plot ? { ...show, start_ms: Math.min(show.start_ms, plot.start_ms) } : show;
  const unit = signal === 'metrics' ? unitOfPromql(show.query) : 'number';
  return (
    <div class="finding">
      <div class="stack">
        <h2>
          <Badge tone="info">{signal}</Badge> <Text value={finding.text} max={2000} />
        </h2>
        <a href={hrefOf(shown)} title={`Show the ${signal}`}>
          <Code query={show} />
        </a>
        <details>
          <summary>Counts and their queries</summary>
          <ul>
            {counts.map((figure, index) => (
              <li key={index}>
                <span>
                  <Text value={figure.name} />:{' '}
                  <strong>{Math.abs(figure.value) < 1 ? inUnit(figure.value, 'number') : count(figure.value)}</strong>
                </span>
                <a href={hrefOf(figure, { 'g0.tab': signal === 'metrics' ? 'table' : '' })}>
                  <Code query={figure} />
                </a>
              </li>
            ))}
          </ul>
        </details>
      </div>
      {plot && <Curve plot={plot} range={range} unit={unit} />}
    </div>
  );
}

const Code = ({ query }: { query: Query }) => (
  <code>
    <Text value={query.query} max={2000} />
  </code>
);

function Curve({ plot, range, unit }: { plot: Plot; range: Range; unit: Unit }) {
  const frame = useMemo(() => {
    const timesMs = plot.values.map((_, index) => plot.start_ms + index * plot.step_ms);
    const series = [{ name: plot.title, labels: {}, values: plot.values }];
    return { range: { startMs: plot.start_ms, endMs: Math.max(range.endMs, ...timesMs) }, timesMs, series };
  }, [plot]);
  return (
    <div>
      <Chart frame={frame} label={plot.title} unit={unit} height={110} band={range} />
      <p class="legend">
        <Text value={plot.title} />
      </p>
    </div>
  );
}
