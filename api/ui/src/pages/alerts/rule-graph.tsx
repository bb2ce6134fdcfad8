// The query of a rule over the page's range, with its threshold as a line.
import { useMemo } from 'preact/hooks';
import { queryLogMetrics } from '../../api/logs';
import { queryRange } from '../../api/metrics';
import { RED } from '../../core/colors';
import { count, type Unit } from '../../core/format';
import type { Frame } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { type Condition, limitOf } from '../../model/condition';
import { isLinesQuery } from '../../model/logql';
import type { Subject } from '../../model/subject';
import { Result } from '../../parts/basics';
import { Chart, Legend } from '../../parts/chart';
import { colorOf } from '../../parts/plot';

const SERIES_MAX = 200;

export function RuleGraph({ tenant, condition }: { tenant: string; condition: Condition }) {
  const { signal, query, unit } = condition;
  const load = (ask: Ask) => {
    if (signal === 'metrics') return queryRange({ ...ask, tenant }, query);
    if (isLinesQuery(query)) throw new Error('A rule needs numbers. Count the lines with count_over_time.');
    return queryLogMetrics({ ...ask, tenant }, query);
  };
  const subject = signal === 'logs' ? { tenant, logql: query } : { tenant, promql: query };
  const loaded = useLoad([tenant, signal, query], load, { skip: !query.trim() });
  return (
    <Result of={loaded}>
      {(frame) => <Graph frame={frame} subject={subject} unit={unit} threshold={limitOf(condition)} />}
    </Result>
  );
}

function Graph({
  frame,
  subject,
  unit,
  threshold,
}: {
  frame: Frame;
  subject: Subject;
  unit: Unit;
  threshold?: number;
}) {
  const drawn = useMemo(() => {
    const series = frame.series
      .slice(0, SERIES_MAX)
      .map((one, index) => ({ ...one, name: one.name === '{}' ? 'Value' : one.name, color: colorOf(one, index) }));
    if (threshold === undefined || series.length === 0) return { ...frame, series };
    const line = {
      name: 'Threshold',
      labels: {},
      color: RED,
      dashed: true,
      values: frame.timesMs.map(() => threshold),
    };
    return { ...frame, series: [line, ...series] };
  }, [frame, threshold]);
  return (
    <>
      <Chart frame={drawn} label="Query of the rule" subject={subject} unit={unit} height={240} />
      <Legend frame={drawn} />
      {frame.series.length > SERIES_MAX && (
        <p class="dim">
          The graph has the first {SERIES_MAX} of {count(frame.series.length)} series.
        </p>
      )}
    </>
  );
}
