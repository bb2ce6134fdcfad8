// The live tail. While the user has scrolled up or selected a line, the list stands still and new lines wait.
import { useEffect, useRef, useState } from 'preact/hooks';
import { streamLabels } from '../../api/logs';
import { type TailEntry, tail } from '../../api/tail';
import { change } from '../../core/address';
import { nowMs } from '../../core/clock';
import { counted } from '../../core/format';
import { useLoad } from '../../core/load';
import { nsOfMs } from '../../core/range';
import { useParam, useView } from '../../core/view';
import { type Line, lineOf, withUniqueIds } from '../../model/line';
import { Badge, Notices } from '../../parts/basics';
import { WrapChoice } from './columns';
import { Downloads } from './download';
import { LineBrowser } from './lines';

interface Tail {
  lines: Line[];
  receivedCount: number;
  droppedCount: number;
  connected: boolean;
  reason: string;
}

const LINES_MAX = 5000;
const HISTORY_MS = 5 * 60_000;
const DRAW_MS = 200;
const LABELS_MS = 30_000;
const BEGIN: Tail = { lines: [], receivedCount: 0, droppedCount: 0, connected: false, reason: '' };

/** A tail mixes all kinds of labels. The names of the streams' labels tell them apart again. */
function lineOfEntry({ timeNs, text, labels }: TailEntry, streamNames: string[]): Line {
  const part = (isStream: boolean) =>
    Object.fromEntries(Object.entries(labels).filter(([name]) => streamNames.includes(name) === isStream));
  return lineOf(timeNs, text, part(true), part(false));
}

function useTail(query: string): Tail {
  const { tenant } = useView();
  const [shown, setShown] = useState(BEGIN);
  const names = useRef<string[] | undefined>(undefined);
  const loaded = useLoad([], streamLabels, { everyMs: LABELS_MS });
  if (loaded.data) names.current = ['service_name', ...loaded.data];
  // The tail starts without the names, too, and then tells its own error.
  if (loaded.error) names.current ??= ['service_name'];
  const isReady = names.current !== undefined;

  useEffect(() => {
    setShown(BEGIN);
    if (!isReady) return;
    const tenants = tenant.split('|');
    const open = new Set<string>();
    // Lines come again after a new connection. The map keeps each once, in the order of arrival.
    const kept = new Map<string, Line>();
    const state = { ...BEGIN };
    let timer = 0;
    const draw = () => {
      timer ||= window.setTimeout(() => {
        timer = 0;
        setShown({ ...state, lines: withUniqueIds([...kept.values()]), connected: open.size === tenants.length });
      }, DRAW_MS);
    };
    const add = (name: string, entry: TailEntry) => {
      const key = JSON.stringify([name, entry]);
      if (kept.has(key)) return;
      kept.set(key, lineOfEntry(entry, names.current ?? []));
      state.receivedCount += 1;
      if (kept.size > LINES_MAX) kept.delete(kept.keys().next().value ?? '');
    };
    // A tail takes one tenant.
    const stops = tenants.map((name) =>
      tail(name, query, nsOfMs(nowMs() - HISTORY_MS), {
        onEntries(entries, droppedCount) {
          for (const entry of entries) add(name, entry);
          state.droppedCount += droppedCount;
          draw();
        },
        onState(connected, reason) {
          if (connected) open.add(name);
          else open.delete(name);
          state.reason = reason;
          draw();
        },
      }),
    );
    return () => {
      clearTimeout(timer);
      for (const stop of stops) stop();
    };
  }, [tenant, query, isReady]);
  return shown;
}

export function LiveLines({ query }: { query: string }) {
  const live = useTail(query);
  const [isScrolledUp, setScrolledUp] = useState(false);
  const hasSelection = useParam('line') !== '';
  const held = useRef(live);
  if (live.lines.length === 0 && isScrolledUp) setScrolledUp(false);
  const isHeld = (isScrolledUp || hasSelection) && held.current.lines.length > 0 && live.lines.length > 0;
  if (!isHeld) held.current = live;
  const resume = () => {
    setScrolledUp(false);
    change({ line: '' });
  };
  const dropped = `The node has left out at least ${counted(live.droppedCount, 'line')}, because they came too fast. Narrow the query.`;
  return (
    <>
      <div class="tools live">
        <Badge tone={live.connected ? 'good' : 'warn'}>{live.connected ? 'Connected' : 'Connecting…'}</Badge>
        <span class="dim grow">{counted(held.current.lines.length, 'line')}</span>
        {isHeld && (
          <button type="button" class="primary" onClick={resume}>
            Follow ({counted(live.receivedCount - held.current.receivedCount, 'new line')})
          </button>
        )}
        <span class="optional controls">
          <WrapChoice />
          <Downloads lines={held.current.lines} forward />
        </span>
      </div>
      <Notices tone="warn" texts={[live.reason, live.droppedCount > 0 ? dropped : undefined]} />
      <LineBrowser
        query={query}
        lines={held.current.lines}
        empty="Waiting for lines…"
        follow={!isHeld}
        onScroll={(atEnd) => setScrolledUp(!atEnd)}
      />
    </>
  );
}
