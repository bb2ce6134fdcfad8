// The number of lines over time, by level.
import { countLines, queryLogMetrics } from '../../api/logs';
import { GREY, RED } from '../../core/colors';
import { count } from '../../core/format';
import { added, grouped, type Series, total } from '../../core/frame';
import type { Ask } from '../../core/http';
import { stepMsOf } from '../../core/range';
import { LEVELS, type Level, levelOf } from '../../model/line';
import { volumeQuery } from '../../model/logql';
import { Result } from '../../parts/basics';
import { Chart, Swatch } from '../../parts/chart';
import { useCounts } from './counted';
import { filterHref } from './values';

const BARS = 120;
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
  const byLevel = grouped(frame.series, ({ labels }) => levelOf(labels));
  const series = LEVELS.flatMap((level) => {
    const group = byLevel.get(level);
    return group
      ? [
          {
            name: level,
            labels: group[0]?.labels ?? {},
            values: added(group, frame.timesMs.length),
            lines: total(counts.filter(({ labels }) => levelOf(labels) === level).map(({ lines }) => lines)),
            color: COLORS[level],
          },
        ]
      : [];
  });
  return { ...frame, series };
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
              {frame.series.map((series) => (
                <a key={series.name} href={hrefOf(series)}>
                  <Swatch color={series.color} />
                  {series.name} <strong>{count(series.lines)}</strong>
                </a>
              ))}
            </div>
          </>
        )}
      </Result>
    </div>
  );
}
