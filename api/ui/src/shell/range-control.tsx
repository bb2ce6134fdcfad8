// The choice of the time range.
import { useState } from 'preact/hooks';
import { nowMs } from '../core/clock';
import { dateTime } from '../core/format';
import { parseTimeMs, type RangeText, rangeFault, resolve, textOf } from '../core/range';
import { setRange, useView } from '../core/view';
import { isSinceAlert } from '../model/subject';
import { Icon, Notices } from '../parts/basics';
import { Dialog } from '../parts/dialog';
import { Field, onFields } from '../parts/forms';

const LENGTHS = ['5m', '15m', '30m', '1h', '3h', '6h', '12h', '24h', '2d', '7d', '14d', '30d'];

/** Moves the start and the end, each by a share of the range's length. The range never goes beyond now. */
export function moveRange(text: RangeText, startBy: number, endBy: number): void {
  const now = nowMs();
  const { startMs, endMs } = resolve(text, now);
  const lengthMs = endMs - startMs;
  const newLengthMs = Math.round(lengthMs * (1 + endBy - startBy));
  const newEndMs = Math.round(endMs + lengthMs * endBy);
  const minutes = Math.max(1, Math.round(newLengthMs / 60_000));
  const latest = { from: minutes % 60 === 0 ? `now-${minutes / 60}h` : `now-${minutes}m`, to: 'now' };
  const moved = newEndMs >= now ? latest : textOf({ startMs: newEndMs - newLengthMs, endMs: newEndMs });
  if (!rangeFault(moved, now)) setRange(moved);
}

const shown = (text: string, utc: boolean): string =>
  text.startsWith('now') ? text : dateTime(parseTimeMs(text, 0) ?? 0, utc);

function titleOf({ from, to }: RangeText, utc: boolean): string {
  if (to === 'now' && from.startsWith('now-')) return `Last ${from.slice(4)}`;
  const [start, end] = [shown(from, utc), shown(to, utc)];
  return `${start} to ${start.slice(0, 11) === end.slice(0, 11) ? end.slice(11) : end}`;
}

export function RangeControl() {
  const { range, utc, path, params } = useView();
  const [choosing, setChoosing] = useState(false);
  return (
    <>
      <span class="joined">
        <button type="button" aria-label="Earlier" title="Earlier ([)" onClick={() => moveRange(range, -0.5, -0.5)}>
          ‹
        </button>
        <button type="button" class="picker" id="range" title="Time range (t)" onClick={() => setChoosing(true)}>
          {isSinceAlert(path, params) ? 'Since the alert began' : titleOf(range, utc)}
        </button>
        <button
          type="button"
          aria-label="Later"
          title="Later (])"
          disabled={range.to === 'now'}
          onClick={() => moveRange(range, 0.5, 0.5)}
        >
          ›
        </button>
        <button type="button" aria-label="Zoom out" title="Zoom out (-)" onClick={() => moveRange(range, -0.5, 0.5)}>
          <Icon path="M7 2a5 5 0 1 0 0 10A5 5 0 0 0 7 2M10.7 10.7l3.8 3.8M4.8 7h4.4" />
          <span class="minor">Zoom out</span>
        </button>
      </span>
      {choosing && <RangeDialog onClose={() => setChoosing(false)} />}
    </>
  );
}

function RangeDialog({ onClose }: { onClose(): void }) {
  const { range, utc } = useView();
  const [fault, setFault] = useState<string>();
  const choose = (text: RangeText) => {
    const found = rangeFault(text, nowMs());
    setFault(found);
    if (found) return;
    setRange(text);
    onClose();
  };
  // The user types in the page's zone, and the address has UTC.
  const zoned = (text: string) => {
    if (!/^\d{4}-\d\d-\d\d([T ][\d:.]+)?$/.test(text)) return text;
    const date = new Date(`${text.replace(' ', 'T')}${text.length > 10 ? '' : 'T00:00'}${utc ? 'Z' : ''}`);
    return Number.isNaN(date.getTime()) ? text : date.toISOString();
  };
  return (
    <Dialog title="Time range" onClose={onClose}>
      <div class="presets">
        {LENGTHS.map((length) => (
          <button type="button" key={length} onClick={() => choose({ from: `now-${length}`, to: 'now' })}>
            Last {length}
          </button>
        ))}
      </div>
      <form class="form" onSubmit={onFields((field) => choose({ from: zoned(field('from')), to: zoned(field('to')) }))}>
        <Field label="From">
          <input name="from" defaultValue={shown(range.from, utc)} />
        </Field>
        <Field label="To">
          <input name="to" defaultValue={shown(range.to, utc)} />
        </Field>
        <button type="submit" class="primary">
          Apply
        </button>
      </form>
      <p class="dim">Write now-2h, or 2026-01-31 12:00 in {utc ? 'UTC' : 'local time'}.</p>
      <Notices tone="bad" texts={[fault]} />
    </Dialog>
  );
}
