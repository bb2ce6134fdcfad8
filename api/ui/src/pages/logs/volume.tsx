// The number of lines over time, by level.
import { countLines, queryLogMetrics } from '../../api/logs';
import { GREY, RED } from '../../core/colors';
import { count } from '../../core/format';
import { added, grouped, type Series, total } from '../../core/frame';
import type { Ask } from '../../core/http';
import { stepMsOf } from '../../core/range';
import { LEVELS, type Level, levelNameOf, levelOf } from '../../model/line';
import { volumeQuery } from '../../model/logql';
import { Result, Text } from '../../parts/basics';
import { Chart, Swatch } from '../../parts/chart';
import { useCounts } from './counted';
import { filterHref } from './values';

const BARS = 120;
const LEGEND_MAX = 12;
const COLORS: Record<Level, string> = {
  critical: '#b23bb8',
  error: RED,
  warn: '#e5a32b',
  info: '#5b8def',
  debug: '#7fb8a8',
  trace: '#9fc5d6',
  unknown: GREY,
};

async function loadVolume(ask: Ask, query: string) {
  const stepMs = stepMsOf(ask.range, BARS);
  // The first and the last bar reach beyond the range, so the totals have a query of their own.
  const [frame, counts] = await Promise.all([
    queryLogMetrics(ask, volumeQuery(query, stepMs), stepMs),
    countLines(ask, (rangeMs) => volumeQuery(query, rangeMs)),
  ]);
  const series = [...grouped(frame.series, ({ labels }) => levelNameOf(labels))].map(([name, group]) => {
    const labels = group[0]?.labels ?? {};
    const lines = total(counts.filter((counted) => levelNameOf(counted.labels) === name).map(({ lines }) => lines));
    return { name, labels, values: added(group, frame.timesMs.length), lines, color: COLORS[levelOf(labels)] };
  });
  const rank = ({ labels }: Series) => LEVELS.indexOf(levelOf(labels));
  return { ...frame, series: series.sort((a, b) => rank(a) - rank(b) || b.lines - a.lines) };
}

export function Volume({ query }: { query: string }) {
  const loaded = useCounts([query], (ask) => loadVolume(ask, query));
  const hrefOf = ({ labels }: Series) => {
    const name = labels.detected_level ? 'detected_level' : 'level';
    return filterHref(query, name, labels[name] ?? '', true, false);
  };
  return (
    <div class="volume">
      <Result of={loaded}>
        {(frame) => (
          <>
            <Chart frame={frame} label="Volume" subject={{ logql: query }} shape="bars" height={104} />
            <div class="legend">
              {frame.series.slice(0, LEGEND_MAX).map((series) => (
                <a key={series.name} href={hrefOf(series)}>
                  <Swatch color={series.color} />
                  <Text value={series.name} max={30} /> <strong>{count(series.lines)}</strong>
                </a>
              ))}
              {frame.series.length > LEGEND_MAX && <span class="dim">The fields list the other levels.</span>}
            </div>
          </>
        )}
      </Result>
    </div>
  );
}
