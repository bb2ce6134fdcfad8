// The spans of a trace as bars over its time.
import { useMemo } from 'preact/hooks';
import { change, here } from '../../core/address';
import { colorAt } from '../../core/colors';
import { seconds } from '../../core/format';
import { useParam } from '../../core/view';
import { type Span, type Trace, unfolded } from '../../model/trace';
import { Empty, Text } from '../../parts/basics';
import { useFilter } from '../../parts/forms';
import { VirtualList } from '../../parts/virtual';

/** Part of the trace's time that the bars cover. */
interface Window {
  offsetNs: number;
  durationNs: number;
}

/** Deeper spans are not indented further, so that their names keep some room. */
const INDENTS_MAX = 14;
const FOLDED_MAX = 200;
const TICKS = [0, 0.25, 0.5, 0.75];

export function Waterfall({ trace, selected, slow }: { trace: Trace; selected?: Span; slow?: Span }) {
  const [fold, find, zoomId] = [useParam('fold'), useParam('find'), useParam('zoom')];
  const matches = useFilter('find');
  const folded = useMemo(() => new Set(fold.split('.').filter((id) => id)), [fold]);
  const rows = useMemo(
    () =>
      find ? trace.spans.filter((span) => matches(span.name, span.service, span.id)) : unfolded(trace.spans, folded),
    [trace, folded, find],
  );
  const colors = useMemo(() => new Map(trace.services.map((service, index) => [service, colorAt(index)])), [trace]);
  const zoomed = useMemo(() => trace.spans.find((span) => span.id === zoomId && span.durationNs > 0), [trace, zoomId]);
  const window: Window = zoomed ?? { offsetNs: 0, durationNs: Math.max(1, trace.durationNs) };

  const setFolded = (span: Span, isFolded: boolean) => {
    const others = [...folded].filter((id) => id !== span.id);
    change(
      { fold: (isFolded && span.children.length > 0 ? [...others, span.id] : others).slice(-FOLDED_MAX).join('.') },
      true,
    );
  };
  const onKey = (key: string) => {
    if (selected && (key === 'ArrowLeft' || key === 'ArrowRight')) setFolded(selected, key === 'ArrowLeft');
  };
  const row = (span: Span) => (
    <span class={`span ${span.failed ? 'failed' : ''}`} style={{ '--color': colors.get(span.service) }}>
      <SpanName span={span} isFolded={folded.has(span.id)} onFold={setFolded} />
      <SpanBar span={span} window={window} isSlowest={span === slow} />
    </span>
  );
  return (
    <div class="card list">
      <div class="span axis">
        <span class="name">{zoomed ? <a href={here({ zoom: '' })}>Reset zoom</a> : 'Service and span'}</span>
        <span class="track">
          {TICKS.map((tick) => (
            <span key={tick}>{seconds((window.offsetNs + tick * window.durationNs) / 1e9)}</span>
          ))}
        </span>
      </div>
      {rows.length === 0 ? (
        <Empty>No span has this name, service or id.</Empty>
      ) : (
        <VirtualList
          label="Spans"
          items={rows}
          row={row}
          selected={selected ? rows.indexOf(selected) : -1}
          onSelect={(span, byKey) => change({ span: span.id }, byKey)}
          onKey={onKey}
        />
      )}
    </div>
  );
}

function SpanName({
  span,
  isFolded,
  onFold,
}: {
  span: Span;
  isFolded: boolean;
  onFold(span: Span, isFolded: boolean): void;
}) {
  const fold = (event: Event) => {
    event.stopPropagation();
    onFold(span, !isFolded);
  };
  return (
    <span class="name" style={{ '--depth': Math.min(span.depth, INDENTS_MAX) }}>
      {span.children.length === 0 ? (
        <span class="fold" />
      ) : (
        // An option of a list must not contain a button. The keyboard folds with the arrow keys.
        <span class="fold" aria-hidden="true" title={isFolded ? 'Expand' : 'Collapse'} onClick={fold}>
          {isFolded ? '▸' : '▾'}
        </span>
      )}
      {isFolded && <span class="unseen">collapsed</span>}
      {span.faults.length > 0 && (
        <span class="fault" role="img" aria-label={span.faults.join(' ')} title={span.faults.join(' ')}>
          !
        </span>
      )}
      <span class="clip">
        <span class="service">
          <Text value={span.service} max={60} />
        </span>{' '}
        <Text value={span.name} max={200} />
      </span>
    </span>
  );
}

function SpanBar({ span, window, isSlowest }: { span: Span; window: Window; isSlowest: boolean }) {
  const percent = (offsetNs: number) =>
    Math.max(0, Math.min(100, (100 * (offsetNs - window.offsetNs)) / window.durationNs));
  const left = percent(span.offsetNs);
  const right = percent(span.offsetNs + Math.max(0, span.durationNs));
  // The text stands behind the bar, before it, or on it, wherever there is room.
  const isInside = right >= 72 && left <= 28;
  const place = right < 72 ? { left: `${right}%` } : isInside ? { left: `${left}%` } : { right: `${100 - left}%` };
  return (
    <span class="track">
      <span
        class={`time ${span.durationNs < 0 ? 'reversed' : ''}`}
        style={{ left: `${left}%`, width: `${right - left}%` }}
      />
      <span class={`duration ${isInside ? 'inside' : ''}`} style={place}>
        {seconds(span.durationNs / 1e9)}
        {span.failed && ' · error'}
        {isSlowest && ' · slowest'}
      </span>
    </span>
  );
}
