// Instant queries for lists of hosts, pods and targets.
import { type Ask, getData } from '../core/http';
import type { Reading } from '../model/readings';
import { rangeParams, type WireSeries } from './metrics';

/** The node warns if it cuts an answer, and the page shows the warning. */
export const SERIES_MAX = 50_000;

/** Evaluates a query at the end of the range. A share of nothing is no number, and is left out. */
export async function read(ask: Ask, query: string, limit = SERIES_MAX): Promise<Reading[]> {
  const params = { query, time: rangeParams(ask).end, limit: String(limit) };
  const { result } = await getData<{ result: WireSeries[] }>(ask, 'api/v1/query', params);
  return result
    .map(({ metric, value }) => ({ labels: metric, value: Number(value?.[1]) }))
    .filter(({ value }) => Number.isFinite(value));
}

export async function readAll<Name extends string>(
  ask: Ask,
  queries: Record<Name, string>,
): Promise<Record<Name, Reading[]>> {
  const answers = Object.entries<string>(queries).map(async ([name, query]) => [name, await read(ask, query)]);
  return Object.fromEntries(await Promise.all(answers));
}
