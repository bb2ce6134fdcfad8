// Loading of data for a component: it follows the tenant and the range, repeats, and ends with the component.
import { useEffect, useRef, useState } from 'preact/hooks';
import { nowMs } from './clock';
import { messageOf } from './format';
import { type Ask, HttpError } from './http';
import { type Notes, publishNotes } from './notes';
import { resolve } from './range';
import { useStore } from './store';
import { reloads, useView } from './view';

export interface Loaded<T> {
  data?: T;
  error?: Error;
  loading: boolean;
}

interface Options {
  /** Time between the end of a load and the next one, instead of the user's choice. 0: load once. */
  everyMs?: number;
  skip?: boolean;
  /** Keeps the data, and puts off the next load until the pause ends. */
  paused?: boolean;
}

const RETRY_MS = 2000;
const RETRY_MS_MAX = 60_000;

/**
 * Runs `load`, and again if `inputs`, the tenant or the range change. Data of other inputs are never returned.
 * A repeated load begins after the last one has ended, so a slow cluster gets no pile of requests.
 */
export function useLoad<T>(inputs: unknown[], load: (ask: Ask) => Promise<T>, options: Options = {}): Loaded<T> {
  const { tenant, range, refreshMs, isPreview } = useView();
  const reloadsCount = useStore(reloads);
  const { everyMs = refreshMs, skip = false, paused = false } = options;
  const key = JSON.stringify([tenant, skip, inputs]);
  const [state, setState] = useState<Loaded<T> & { key: string }>({ key, loading: !skip });
  const latest = useRef({ load, paused });
  latest.current = { load, paused };
  const overdue = useRef<(() => void) | undefined>(undefined);

  useEffect(() => {
    if (skip) return;
    const abort = new AbortController();
    const { signal } = abort;
    let timer = 0;
    let retries = 0;
    const waitMsAfter = (error?: Error) => {
      const isPassing = error instanceof HttpError && error.isPassing;
      // A poll with its own interval never waits longer than that, so that it shows the end of an outage.
      if (isPassing && !error.isUnreachable)
        return Math.min(RETRY_MS * 2 ** retries++, options.everyMs || RETRY_MS_MAX);
      retries = 0;
      return isPassing ? RETRY_MS : everyMs;
    };
    const later = (waitMs: number) => {
      if (waitMs > 0) timer = window.setTimeout(() => (document.hidden ? later(waitMs) : run()), waitMs);
    };
    const run = async () => {
      overdue.current = latest.current.paused ? run : undefined;
      if (overdue.current) return;
      const notes: Notes = { shards: [], warnings: [] };
      // A load may take several slow requests, and the first one already tells why they are slow.
      const note = ({ shards, warnings }: Notes) => {
        notes.shards.push(...shards);
        notes.warnings.push(...warnings);
        if (shards.length > 0 && !signal.aborted) publishNotes(abort, notes);
      };
      let outcome: { data?: T; error?: Error };
      try {
        outcome = {
          data: await latest.current.load({ tenant, range: resolve(range, nowMs()), signal, note, isPreview }),
        };
      } catch (error) {
        outcome = { error: error instanceof Error ? error : new Error(messageOf(error)) };
      }
      if (signal.aborted) return;
      publishNotes(abort, notes);
      setState({ key, loading: false, ...outcome });
      later(waitMsAfter(outcome.error));
    };
    setState((old) => ({ key, loading: true, data: old.key === key ? old.data : undefined }));
    void run();
    return () => {
      abort.abort();
      clearTimeout(timer);
      overdue.current = undefined;
      publishNotes(abort);
    };
  }, [key, range.from, range.to, everyMs, reloadsCount]);
  useEffect(() => void overdue.current?.(), [paused]);

  const loaded = state.key === key ? state : { loading: !skip };
  return paused ? { ...loaded, loading: false } : loaded;
}

export interface Action {
  busy: boolean;
  error?: string;
  run(work: () => Promise<unknown>): void;
}

/** Runs requests that the user starts, and keeps the error of the last one. */
export function useAction(): Action {
  const [state, setState] = useState<{ busy: boolean; error?: string }>({ busy: false });
  const run = (work: () => Promise<unknown>) => {
    setState({ busy: true });
    work().then(
      () => setState({ busy: false }),
      (error) => setState({ busy: false, error: messageOf(error) }),
    );
  };
  return { ...state, run };
}
