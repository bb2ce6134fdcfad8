// The range of all counts on the page. They load at different times, and with a moving "now" they would disagree.
import { createContext } from 'preact';
import { useContext, useMemo } from 'preact/hooks';
import { nowMs } from '../../core/clock';
import type { Ask } from '../../core/http';
import { type Loaded, useLoad } from '../../core/load';
import { type Range, resolve } from '../../core/range';
import { useStore } from '../../core/store';
import { reloads, useParam, useView } from '../../core/view';

const LIVE_MS = 30_000;

export const CountedRange = createContext<Range | undefined>(undefined);

/** Returns no range while the page refreshes by itself. */
export function useFixedRange(query: string): Range | undefined {
  const { range, tenant, refreshMs } = useView();
  const isMoving = useParam('tab') === 'live' || refreshMs > 0;
  const inputs = [query, tenant, range.from, range.to, isMoving, useStore(reloads)];
  return useMemo(() => (isMoving ? undefined : resolve(range, nowMs())), inputs);
}

/** Loads counts over the page's range. Beside a live tail, it loads them again every `LIVE_MS`. */
export function useCounts<T>(inputs: unknown[], load: (ask: Ask) => Promise<T>): Loaded<T> {
  const range = useContext(CountedRange);
  const options = useParam('tab') === 'live' ? { everyMs: LIVE_MS } : {};
  return useLoad(inputs, (ask) => load({ ...ask, range: range ?? ask.range }), options);
}
