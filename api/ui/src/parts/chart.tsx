// A chart over time. Dragging over it sets the page's range.
import { useMemo, useRef, useState } from 'preact/hooks';
import type uPlot from 'uplot';
import { counted, dateTime, inUnit, type Unit } from '../core/format';
import type { Frame } from '../core/frame';
import type { Range } from '../core/range';
import { useView } from '../core/view';
import type { Subject } from '../model/subject';
import { Empty, Text } from './basics';
import { ExplainRange } from './explain-link';
import { colorOf, dataOf, optionsOf, type Scene, type Shape } from './plot';
import { beside, usePlot } from './use-plot';

/** A point on the chart that is a link, such as an exemplar. */
export interface Mark {
  timeMs: number;
  value: number;
  href: string;
  label: string;
  selected: boolean;
}

interface Props {
  frame: Frame;
  label: string;
  unit?: Unit;
  shape?: Shape;
  height?: number;
  marks?: Mark[];
  /** Time that gets a vertical line. */
  atMs?: number;
  /** Range that is shaded. */
  band?: Range;
  /** Subject that Explain is offered for after a drag. */
  subject?: Subject;
}

interface Cursor {
  index: number;
  value: number;
  leftPercent: number;
}

const TIP_ROWS = 8;

function cursorOf(plot: uPlot): Cursor | undefined {
  const { idx, left = -1, top = 0 } = plot.cursor;
  if (idx === null || idx === undefined || left < 0) return undefined;
  return {
    index: idx,
    value: plot.posToVal(top, 'y'),
    leftPercent: (100 * (left + plot.over.offsetLeft)) / plot.width,
  };
}

export function Chart(props: Props) {
  return props.frame.series.length > 0 ? <Plot {...props} /> : <Empty>No data in this range.</Empty>;
}

function Plot({
  frame,
  label,
  unit = 'number',
  shape = 'lines',
  height = 180,
  marks = [],
  atMs,
  band,
  subject,
}: Props) {
  const { utc } = useView();
  const [cursor, setCursor] = useState<Cursor>();
  const scene = useRef<Scene>({ frame, extraValues: [] });
  scene.current = { frame, extraValues: marks.map((mark) => mark.value) };
  const data = useMemo(() => dataOf(frame, shape), [frame, shape, scene.current.extraValues.join()]);
  const colors = useMemo(() => frame.series.map(colorOf).join(), [frame]);

  const hooks = { setCursor: [(plot: uPlot) => setCursor(cursorOf(plot))] };
  const options = () => ({ ...optionsOf(() => scene.current, shape, unit, utc), hooks, height });
  const name = JSON.stringify([label, subject]);
  const { box, isDrawn, isDragged, percent } = usePlot(name, options, [colors, shape, unit, utc, height], data);
  const place = (value: number, scale: 'x' | 'y') => `${percent(value, scale)}%`;
  const isInRange = (timeMs = 0) => isDrawn && timeMs >= frame.range.startMs && timeMs <= frame.range.endMs;
  return (
    <figure
      class="chart"
      style={{ height: `${height}px` }}
      aria-label={`${label}: ${counted(frame.series.length, 'series', 'series')}`}
    >
      <div ref={box} />
      {band && isDrawn && (
        <div
          class="band"
          style={{
            left: place(Math.max(band.startMs, frame.range.startMs), 'x'),
            right: `${100 - percent(band.endMs, 'x')}%`,
          }}
        />
      )}
      {atMs && isInRange(atMs) && <div class="moment" style={{ left: place(atMs, 'x') }} />}
      {marks
        .filter((mark) => isInRange(mark.timeMs))
        .map((mark) => (
          <a
            key={mark.href}
            class="mark"
            href={mark.href}
            title={mark.label}
            aria-current={mark.selected}
            tabIndex={-1}
            style={{ left: place(mark.timeMs, 'x'), top: place(mark.value, 'y') }}
          >
            <span class="unseen">{mark.label}</span>
          </a>
        ))}
      {cursor && <Tip frame={frame} cursor={cursor} unit={unit} />}
      {isDragged && subject && <ExplainRange subject={subject} />}
    </figure>
  );
}

/** Values at the cursor's time, of the series that are nearest to it. */
function Tip({ frame, cursor, unit }: { frame: Frame; cursor: Cursor; unit: Unit }) {
  const { utc } = useView();
  const rows = frame.series.flatMap((series, index) => {
    const value = series.values[cursor.index] ?? null;
    return value === null ? [] : [{ name: series.name, color: colorOf(series, index), value }];
  });
  rows.sort((a, b) => Math.abs(a.value - cursor.value) - Math.abs(b.value - cursor.value));
  return (
    <div class="tip" style={beside(cursor.leftPercent)}>
      <div class="dim">{dateTime(frame.timesMs[cursor.index] ?? 0, utc)}</div>
      {rows
        .slice(0, TIP_ROWS)
        .sort((a, b) => b.value - a.value)
        .map(({ name, color, value }) => (
          <div key={name}>
            <Swatch color={color} />
            <span class="clip">
              <Text value={name} />
            </span>
            <strong>{inUnit(value, unit, utc)}</strong>
          </div>
        ))}
    </div>
  );
}

export const Swatch = ({ color }: { color: string }) => <span class="swatch" style={{ background: color }} />;

const LEGEND_MAX = 12;

/** Names of the first series, in one line. */
export function Legend({ frame }: { frame: Frame }) {
  const hidden = frame.series.length - LEGEND_MAX;
  return (
    <div class="legend">
      {frame.series.slice(0, LEGEND_MAX).map((series, index) => (
        <span key={series.name}>
          <Swatch color={colorOf(series, index)} />
          <span class="clip">
            <Text value={series.name} max={100} />
          </span>
        </span>
      ))}
      {hidden > 0 && <span>and {hidden} more</span>}
    </div>
  );
}

/** A small curve without axes. */
export function Sparkline({ values: all = [], color }: { values?: (number | null)[]; color: string }) {
  // The last step may not be over yet.
  const values = all.at(-1) === null ? all.slice(0, -1) : all;
  const most = Math.max(0, ...values.map((value) => value ?? 0));
  if (most === 0) return <span class="sparkline" />;
  const points = values.map((value, index) => `${index},${(19 - (18 * (value ?? 0)) / most).toFixed(1)}`).join(' ');
  const last = values.length - 1;
  return (
    <svg class="sparkline" viewBox={`0 0 ${last} 20`} preserveAspectRatio="none" aria-hidden="true">
      <polygon points={`0,20 ${points} ${last},20`} fill={color} opacity="0.14" />
      <polyline points={points} fill="none" stroke={color} stroke-width="1.25" vector-effect="non-scaling-stroke" />
    </svg>
  );
}
