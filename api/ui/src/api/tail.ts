// Loki's live tail, over a WebSocket that connects again after each loss.
import { urlOf } from '../core/address';
import { nowMs } from '../core/clock';
import type { Labels } from '../core/quote';
import { addNs, compareNs, nsOfMs } from '../core/range';
import { contact } from './overview';

export interface TailEntry {
  timeNs: string;
  text: string;
  /** Labels of the stream, structured metadata and parsed labels, all in one. */
  labels: Labels;
}

export interface TailListener {
  /** Entries may come again after a new connection. */
  onEntries(entries: TailEntry[], droppedCount: number): void;
  onState(connected: boolean, reason: string): void;
}

interface Message {
  streams: { stream: Labels; values: [string, string][] }[];
  dropped_entries?: unknown[];
}

/** A browser does not tell scripts why a WebSocket was refused. */
const REFUSED =
  'The tail cannot connect. The node is down or serves too many tails, or a proxy does not pass WebSockets and the header Host.';
const WAIT_MS_FIRST = 500;
const WAIT_MS_MAX = 5000;
const HISTORY_FIRST = 200;
/** Lines of the time without a connection that are fetched afterwards. */
const HISTORY_AGAIN = 1000;
/** A new connection starts this long before the newest line, because lines of other streams may arrive late. */
const OVERLAP_NS = 5e9;

/** Follows a query of one tenant. Returns the function that ends it. */
export function tail(tenant: string, query: string, startNs: string, listener: TailListener): () => void {
  let socket: WebSocket;
  let timer = 0;
  let waitMs = WAIT_MS_FIRST;
  let newestNs: string | undefined;

  const receive = (event: MessageEvent<string>) => {
    const message: Message = JSON.parse(event.data);
    const entries = message.streams.flatMap(({ stream, values }) =>
      values.map(([timeNs, text]) => ({ timeNs, text, labels: stream })),
    );
    for (const { timeNs } of entries) {
      if (!newestNs || compareNs(timeNs, newestNs) > 0) newestNs = timeNs;
    }
    listener.onEntries(entries, message.dropped_entries?.length ?? 0);
  };
  const connect = () => {
    // A line with a time in the future must not move the start there.
    const nowNs = nsOfMs(nowMs());
    const start = newestNs ? addNs(compareNs(newestNs, nowNs) < 0 ? newestNs : nowNs, -OVERLAP_NS) : startNs;
    const limit = String(newestNs ? HISTORY_AGAIN : HISTORY_FIRST);
    // A WebSocket of a browser cannot send the tenant's header.
    socket = new WebSocket(urlOf('loki/api/v1/tail', { query, start, limit, tenant }).replace(/^http/, 'ws'));
    socket.onmessage = receive;
    let reason = REFUSED;
    socket.onopen = () => {
      reason = '';
      waitMs = WAIT_MS_FIRST;
      listener.onState(true, '');
    };
    socket.onclose = (event) => {
      listener.onState(false, event.reason || reason);
      timer = window.setTimeout(connect, waitMs);
      waitMs = Math.min(2 * waitMs, WAIT_MS_MAX);
    };
  };
  const disconnect = () => {
    clearTimeout(timer);
    socket.onclose = null;
    socket.onmessage = null;
    socket.close();
  };

  // A machine that loses power closes no connection, and scripts do not see the node's pings.
  let wasLost = false;
  const unsubscribe = contact.subscribe(({ error }) => {
    if (wasLost && !error) {
      disconnect();
      connect();
    }
    if (error) listener.onState(false, '');
    wasLost = error !== undefined;
  });
  connect();
  return () => {
    unsubscribe();
    disconnect();
  };
}
