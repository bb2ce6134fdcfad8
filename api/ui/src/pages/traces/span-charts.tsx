// The rate of a search's spans, and the heat map of their durations.
import { POINTS } from '../../api/span-figures';
import { spanMetricsRange } from '../../api/traces';
import { change } from '../../core/address';
import { colorAt, RED } from '../../core/colors';
import { counted, seconds } from '../../core/format';
import { added } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { stepMsOf } from '../../core/range';
import { cellText, durationsOf } from '../../model/durations';
import { isFailed } from '../../model/groups';
import type { Cell } from '../../model/heat';
import { spansSubject } from '../../model/subject';
import { piped } from '../../model/traceql';
import { Card, Notices, Result } from '../../parts/basics';
import { Chart, Legend } from '../../parts/chart';
import { HeatMap } from '../../parts/heatmap';

const HEIGHT_PX = 170;

async function load(ask: Ask, query: string) {
  const curves = (stage: string) => spanMetricsRange(ask, piped(query, stage), stepMsOf(ask.range, POINTS));
  const [rates, histogram] = await Promise.all([curves('rate() by (status)'), curves('histogram_over_time(duration)')]);
  const part = (name: string, color: string, failed: boolean) => {
    const series = rates.series.filter((one) => isFailed(one) === failed);
    return series.length > 0 ? [{ name, color, labels: {}, values: added(series, rates.timesMs.length) }] : [];
  };
  const series = [...part('failed', RED, true), ...part('good', colorAt(0), false)];
  return { rates: { ...rates, series }, heat: durationsOf(histogram) };
}

export function SpanCharts({ query, cell }: { query: string; cell?: Cell }) {
  const subject = spansSubject(query);
  const loaded = useLoad([query], (ask) => load(ask, query));
  // The search itself may still work, because its range has another limit.
  if (loaded.error) return <Notices tone="info" texts={[`This search has no graphs: ${loaded.error.message}`]} />;
  return (
    <div class="charts pair span-charts">
      <Card title="Span rate">
        <Result of={loaded}>
          {({ rates }) => (
            <>
              <Chart frame={rates} label="Span rate" subject={subject} unit="rate" shape="bars" height={HEIGHT_PX} />
              <Legend frame={rates} />
            </>
          )}
        </Result>
      </Card>
      <Card title="Durations" tools={<span class="dim">Click a cell for its traces</span>}>
        <Result of={loaded}>
          {({ heat }) => (
            <HeatMap
              heat={heat}
              label="Durations"
              subject={subject}
              height={HEIGHT_PX}
              formatBound={seconds}
              formatValue={(value) => counted(value, 'span')}
              selected={cell}
              onSelect={(chosen) => change({ cell: cellText(chosen), show: '' })}
            />
          )}
        </Result>
      </Card>
    </div>
  );
}
