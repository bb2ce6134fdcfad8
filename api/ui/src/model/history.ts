// The list of past queries, the newest first.

export interface PastQuery {
  query: string;
  timeMs: number;
}

export const HISTORY_MAX = 50;
const LENGTH_MAX = 4096;

export function withQuery(history: PastQuery[], query: string, timeMs: number): PastQuery[] {
  if (query.length > LENGTH_MAX) return history;
  return [{ query, timeMs }, ...history.filter((past) => past.query !== query)].slice(0, HISTORY_MAX);
}
