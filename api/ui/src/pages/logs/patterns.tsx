// Patterns of the query's streams. A click on one shows its lines.
import { patterns } from '../../api/logs';
import { here } from '../../core/address';
import { colorAt } from '../../core/colors';
import { count } from '../../core/format';
import { added, frameOf, grouped, total } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { quoted } from '../../core/quote';
import { stepMsOf } from '../../core/range';
import { withPlainEnds } from '../../model/line';
import { selectorIn, withStage } from '../../model/logql';
import { Card, Result, Text } from '../../parts/basics';
import { Sparkline } from '../../parts/chart';
import { Table } from '../../parts/table';

const POINTS = 40;
/** Shortest step of the API. */
const STEP_MS_MIN = 10_000;

async function loadPatterns(ask: Ask, selector: string) {
  const stepMs = Math.max(STEP_MS_MIN, stepMsOf(ask.range, POINTS));
  const all = (await patterns(ask, selector, stepMs)).map(({ pattern, level, samples }) => ({
    name: pattern,
    labels: { level },
    points: samples.map(([timeS, lines]): [number, number] => [timeS * 1000, lines]),
  }));
  // The API has a row for each level, but the filter of a pattern finds the lines of all.
  const { series, timesMs } = frameOf(all, ask.range, stepMs);
  const rows = [...grouped(series, ({ name }) => name)].map(([name, levels]) => {
    const values = added(levels, timesMs.length);
    return { name, values, lines: total(values), levels: levels.map(({ labels }) => labels.level).join(', ') };
  });
  return rows.sort((a, b) => b.lines - a.lines);
}

export function Patterns({ query }: { query: string }) {
  const selector = selectorIn(query);
  const loaded = useLoad([selector], (ask) => loadPatterns(ask, selector));
  const href = (operator: string, pattern: string) =>
    here({ q: withStage(query, `${operator} ${quoted(pattern)}`), tab: '' });
  return (
    <Card label="Patterns">
      {selector !== query && (
        <p class="dim">Patterns cover all lines of the selector. The query's filters do not apply.</p>
      )}
      <p class="dim">A line can match several patterns.</p>
      <Result of={loaded}>
        {(rows) => (
          <Table
            rows={rows}
            empty="No pattern in this range."
            columns={[
              {
                name: 'Count',
                look: 'number',
                cell: (row) => (
                  <span class="figure">
                    {count(row.lines)}
                    <Sparkline values={row.values} color={colorAt(0)} />
                  </span>
                ),
              },
              {
                name: 'Levels',
                look: 'minor',
                cell: (row) => (
                  <span class="nowrap">
                    <Text value={row.levels} max={40} />
                  </span>
                ),
              },
              {
                name: 'Pattern',
                look: 'wide',
                cell: (row) => (
                  <a href={href('|>', row.name)}>
                    <code>
                      <Text value={withPlainEnds(row.name)} max={500} />
                    </code>
                  </a>
                ),
              },
              {
                name: 'Filter',
                cell: (row) => (
                  <a class="button quiet" href={href('!>', row.name)}>
                    Exclude
                  </a>
                ),
              },
            ]}
          />
        )}
      </Result>
    </Card>
  );
}
