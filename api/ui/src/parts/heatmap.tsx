// A heat map: time from left to right, buckets from the bottom up. The arrows move over its cells.
import '../styles/heatmap.css';
import { useMemo, useRef, useState } from 'preact/hooks';
import type uPlot from 'uplot';
import { counted, dateTime, inUnit } from '../core/format';
import { useView } from '../core/view';
import type { Cell, Heat } from '../model/heat';
import type { Subject } from '../model/subject';
import { Empty } from './basics';
import { ExplainRange } from './explain-link';
import { AXIS, timeAxis, timeOptions } from './plot';
import { beside, usePlot } from './use-plot';

interface Props {
  heat: Heat;
  label: string;
  /** Gets finite bounds only. */
  formatBound(bound: number): string;
  formatValue?(value: number): string;
  height?: number;
  /** Subject that Explain is offered for after a drag. */
  subject?: Subject;
  /** Area that gets a frame. It may cover several cells. */
  selected?: Cell;
  /** Gets the cell of a click or of the key Enter, unless the cell is empty. */
  onSelect?(cell: Cell): void;
}

type Place = [column: number, row: number];

/** Low values are faint, so the scale reads the same on the light and on the dark page. */
const COLORS = ['#4f7df355', '#4f7df388', '#4f7df3cc', '#7a6cec', '#a95fd8', '#d457a5', '#ee6260', '#f7902b'];
const MOVES: Record<string, Place> = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, 1], ArrowDown: [0, -1] };

const within = (value: number, min: number, max: number) => Math.max(min, Math.min(max, value));
const maxOf = ({ buckets }: Heat) => Math.max(0, ...buckets.map(({ values }) => Math.max(...values.map(Number))));
const valueAt = ({ buckets }: Heat, [column, row]: Place) => buckets[row]?.values[column] ?? 0;

function cellAt({ range, timesMs, buckets }: Heat, [column, row]: Place): Cell {
  const { low = 0, high = 0 } = buckets[row] ?? {};
  const endMs = timesMs[column] ?? range.endMs;
  return { startMs: timesMs[column - 1] ?? Math.min(range.startMs, endMs), endMs, low, high };
}

function placeOf(plot: uPlot, { timesMs, buckets }: Heat): Place | undefined {
  const { left = -1, top = 0 } = plot.cursor;
  const column = timesMs.findIndex((timeMs) => timeMs >= plot.posToVal(left, 'x'));
  const row = within(Math.floor(plot.posToVal(top, 'y')), 0, buckets.length - 1);
  return left < 0 || column < 0 ? undefined : [column, row];
}

function drawCells(plot: uPlot, heat: Heat): void {
  const max = maxOf(heat);
  const x = (timeMs: number) =>
    Math.round(plot.valToPos(within(timeMs, heat.range.startMs, heat.range.endMs), 'x', true));
  const y = (row: number) => Math.round(plot.valToPos(row, 'y', true));
  const lessGap = (sizePx: number) => (sizePx > 5 ? sizePx - 1 : sizePx);
  plot.ctx.save();
  for (const [row, { values }] of heat.buckets.entries()) {
    for (const [column, value] of values.entries()) {
      if (!value || value < 0) continue;
      const { startMs, endMs } = cellAt(heat, [column, row]);
      // The square root tells rare values apart, and the slow requests are among those.
      plot.ctx.fillStyle = COLORS[Math.ceil(Math.sqrt(value / max) * COLORS.length) - 1] ?? '';
      plot.ctx.fillRect(x(startMs), y(row + 1), lessGap(x(endMs) - x(startMs)), lessGap(y(row) - y(row + 1)));
    }
  }
  plot.ctx.restore();
}

const boundText = ({ formatBound }: Props, bound = 0): string =>
  Number.isFinite(bound) ? formatBound(bound) : `${bound < 0 ? '−' : ''}∞`;

function optionsOf(props: () => Props, utc: boolean, onPlace: (place?: Place) => void) {
  const heat = () => props().heat;
  const edge = (row: number) => boundText(props(), heat().buckets[row - 1]?.high ?? heat().buckets[0]?.low);
  const common = timeOptions(utc);
  // uPlot swallows the click at the end of a drag.
  const listen = (plot: uPlot) => plot.over.addEventListener('click', () => select(props(), placeOf(plot, heat())));
  return {
    ...common,
    cursor: { ...common.cursor, x: false },
    series: [{}, { paths: () => null, points: { show: false } }],
    scales: {
      x: { range: () => [heat().range.startMs, heat().range.endMs] },
      y: { range: () => [0, heat().buckets.length] },
    },
    axes: [
      timeAxis(utc),
      { ...AXIS, size: 62, space: 18, incrs: [1, 2, 3, 4, 5, 10, 20, 50, 100], values: (_, rows) => rows.map(edge) },
    ],
    hooks: {
      init: [listen],
      draw: [(plot) => drawCells(plot, heat())],
      setCursor: [(plot) => onPlace(placeOf(plot, heat()))],
    },
  } satisfies Partial<uPlot.Options>;
}

function select({ heat, onSelect }: Props, place?: Place): void {
  if (place && valueAt(heat, place) > 0) onSelect?.(cellAt(heat, place));
}

/** The keyboard starts at the highest cell that has a value. */
function moved({ timesMs, buckets }: Heat, from: Place | undefined, [right, up]: Place): Place {
  if (from) return [within(from[0] + right, 0, timesMs.length - 1), within(from[1] + up, 0, buckets.length - 1)];
  const row = buckets.findLastIndex(({ values }) => values.some(Boolean));
  return [buckets[row]?.values.findLastIndex(Boolean) ?? 0, row];
}

export function HeatMap(props: Props) {
  const { heat, formatValue = (value: number) => inUnit(value, 'number') } = props;
  const max = useMemo(() => maxOf(heat), [heat]);
  if (max === 0) return <Empty>No data in this range.</Empty>;
  return (
    <div class="heatmap">
      <Cells {...props} formatValue={formatValue} />
      <div class="legend">
        <span>
          0
          <span class="heat-scale" style={{ background: `linear-gradient(to right, ${COLORS.join()})` }} />
          {formatValue(max)}
        </span>
      </div>
    </div>
  );
}

function Cells(props: Props) {
  const { heat, label, height = 220, selected, onSelect, formatValue, subject } = props;
  const { utc } = useView();
  const latest = useRef(props);
  latest.current = props;
  const [place, setPlace] = useState<Place>();
  const data = useMemo((): uPlot.AlignedData => [heat.timesMs, heat.timesMs.map(() => 0)], [heat]);
  const options = () => ({ ...optionsOf(() => latest.current, utc, setPlace), height });
  const { box, isDragged, percent } = usePlot(JSON.stringify([label, subject]), options, [utc, height], data);

  const pressed = (event: KeyboardEvent) => {
    if (event.target !== event.currentTarget) return;
    if (event.key === 'Enter') select(props, place);
    const move = MOVES[event.key];
    if (!move || event.altKey || event.metaKey) return;
    event.preventDefault();
    setPlace(moved(heat, place, move));
  };
  const x = (timeMs: number) => percent(within(timeMs, heat.range.startMs, heat.range.endMs), 'x');
  const outline = ({ startMs, endMs, low, high }: Cell, look: string) => {
    // The middle of a bucket decides, because bounds from an address are rounded.
    const covered = heat.buckets
      .map((one) => (one.low + one.high) / 2)
      .map((middle) => middle >= low && middle <= high);
    const top = percent(covered.lastIndexOf(true) + 1, 'y');
    const inset = `${top}% ${100 - x(endMs)}% ${100 - percent(covered.indexOf(true), 'y')}% ${x(startMs)}%`;
    return covered.includes(true) && x(endMs) > x(startMs) && <div class={look} style={{ inset }} />;
  };
  const cell = place && cellAt(heat, place);
  return (
    <figure
      class={onSelect && place && valueAt(heat, place) > 0 ? 'chart selectable' : 'chart'}
      style={{ height: `${height}px` }}
      aria-label={`${label}: ${counted(heat.buckets.length, 'bucket')}`}
      // biome-ignore lint/a11y/noNoninteractiveTabindex: the arrows read the cells
      tabIndex={0}
      onKeyDown={pressed}
      onBlur={() => setPlace(undefined)}
    >
      <div ref={box} />
      <span class="unseen">The arrow keys move over the cells.{onSelect && ' Enter selects a cell.'}</span>
      {selected && outline(selected, 'heat-cell selected')}
      {cell && outline(cell, 'heat-cell')}
      <div aria-live="polite">
        {cell && (
          <div class="tip" style={beside(x((cell.startMs + cell.endMs) / 2))}>
            <div class="dim">{dateTime(cell.endMs, utc)}</div>
            <div>
              {boundText(props, cell.low)} to {boundText(props, cell.high)}
            </div>
            <strong>{formatValue?.(valueAt(heat, place))}</strong>
          </div>
        )}
      </div>
      {isDragged && subject && <ExplainRange subject={subject} />}
    </figure>
  );
}
