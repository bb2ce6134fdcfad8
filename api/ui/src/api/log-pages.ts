// Pages of log lines. Loki's API pages only by time, but any number of lines may share one nanosecond.
import type { Ask } from '../core/http';
import { quoted } from '../core/quote';
import { addNs, compareNs, nsOfMs } from '../core/range';
import { type Line, lineOf, withUniqueIds } from '../model/line';
import { withStage } from '../model/logql';
import { queryLines } from './logs';

/** A node gives no more lines unless the limit logs.max_entries_limit_per_query is raised. */
export const LIMIT_MAX = 5000;
/** Max lines of one nanosecond that are read. */
export const SAME_TIME_MAX = 50_000;
const FIRST_TRY = 100;

/** The end of a page: the time of its last line, and the number of lines of that time up to there. */
export interface Cursor {
  timeNs: string;
  shownCount: number;
}

export interface Page {
  lines: Line[];
  /** Missing on the last page. */
  next?: Cursor;
  /** Whether lines of the cursor's time are left out, because it has more than `SAME_TIME_MAX`. */
  isCut?: boolean;
}

interface Instant {
  query: string;
  timeNs: string;
  forward: boolean;
}

/** The node orders the lines of one time in a fixed way, so a higher limit only adds lines. */
const firstAt = (ask: Ask, { query, timeNs, forward }: Instant, limit: number): Promise<Line[]> =>
  queryLines(ask, { query, limit, forward, startNs: timeNs, endNs: addNs(timeNs, 1) });

/** Removes one line for each known one. `line_format` can make lines equal, and ids can collide. */
function without(lines: Line[], known: Line[]): Line[] {
  const keyOf = ({ text, stream, fields }: Line) => JSON.stringify([text, stream, fields]);
  const counts = new Map<string, number>();
  for (const key of known.map(keyOf)) counts.set(key, (counts.get(key) ?? 0) + 1);
  return lines.filter((line) => {
    const key = keyOf(line);
    const count = counts.get(key) ?? 0;
    counts.set(key, count - 1);
    return count <= 0;
  });
}

/** Returns a short text that divides sorted keys, because it becomes part of an address. */
function borderIn(keys: string[]): string | undefined {
  // A full answer tends to have the lowest keys, so a high one divides best.
  const place = Math.floor(keys.length * 0.9);
  if (place === 0) return undefined;
  const [below = [], above = []] = keys.slice(place - 1, place + 1).map((key) => [...key]);
  return above.slice(0, above.findIndex((sign, index) => sign !== below[index]) + 1).join('');
}

/** Reads all lines of a time in parts that fit into an answer. Each part is a range of keys, from `low` to below `high`. */
async function* partsAt(ask: Ask, instant: Instant, low = '', high?: string): AsyncGenerator<Line[]> {
  const test = `and (ge .__key ${quoted(low)}) ${high === undefined ? 'true' : `(lt .__key ${quoted(high)})`}`;
  const keyed = withStage(instant.query, '| label_format __key="{{__line__}}{{.}}"');
  const query = `${keyed} | label_format __in=${quoted(`{{${test}}}`)} | __in="true" | drop __in`;
  const lines = await firstAt(ask, { ...instant, query }, LIMIT_MAX);
  const middle = borderIn([...new Set(lines.map(({ fields }) => fields.__key ?? ''))].sort());
  if (lines.length === LIMIT_MAX && middle && middle !== low && middle !== high) {
    yield* partsAt(ask, instant, low, middle);
    yield* partsAt(ask, instant, middle, high);
    return;
  }
  yield lines.map(({ timeNs, text, stream, metadata, fields: { __key, ...parsed } }) =>
    lineOf(timeNs, text, stream, metadata, parsed),
  );
}

/** Returns the lines of a time that come after the node's longest answer, `head`. Stops once it has `count`. */
async function restAt(ask: Ask, instant: Instant, head: Line[], count: number): Promise<Line[]> {
  const rest: Line[] = [];
  if (head.length < LIMIT_MAX || count <= 0) return rest;
  for await (const part of partsAt(ask, instant)) {
    rest.push(...without(part, head));
    if (rest.length >= count) break;
  }
  return rest.slice(0, count);
}

/** Returns up to `count` lines of a time, after the first `skipped`. */
async function sliceAt(ask: Ask, instant: Instant, skipped: number, count: number): Promise<Line[]> {
  const end = skipped + count;
  // The first request is small, because a tenant's limit may be as low as the size of a page.
  const firstLimit = Math.min(count, LIMIT_MAX);
  let head = await firstAt(ask, instant, firstLimit);
  if (head.length === firstLimit) head = await firstAt(ask, instant, Math.min(end, LIMIT_MAX));
  // An answer groups its lines by stream, so their order in it does not tell the first ones.
  const fresh = skipped >= head.length ? [] : without(head, skipped > 0 ? await firstAt(ask, instant, skipped) : []);
  const rest = await restAt(ask, instant, head, end - LIMIT_MAX);
  return [...fresh, ...rest.slice(Math.max(0, skipped - LIMIT_MAX))];
}

/** Returns the lines of one nanosecond, up to `SAME_TIME_MAX`, in the order of their arrival in each stream. */
export async function linesAt(ask: Ask, query: string, timeNs: string): Promise<Line[]> {
  const instant = { query, timeNs, forward: true };
  const few = await firstAt(ask, instant, FIRST_TRY);
  if (few.length < FIRST_TRY) return few;
  const head = await firstAt(ask, instant, LIMIT_MAX);
  return withUniqueIds([...head, ...(await restAt(ask, instant, head, SAME_TIME_MAX - LIMIT_MAX))]);
}

interface PageRequest {
  query: string;
  limit: number;
  forward: boolean;
  after?: Cursor;
}

/** Returns the lines that follow a cursor. Over all pages, each line of the range comes once. */
export async function queryPage(ask: Ask, { query, limit, forward, after }: PageRequest): Promise<Page> {
  const pageOf = (lines: Line[], isCut = false): Page => {
    const timeNs = lines.at(-1)?.timeNs;
    if (!timeNs || lines.length < limit) return { lines, isCut };
    const earlierCount = timeNs === after?.timeNs ? after.shownCount : 0;
    const shownCount = earlierCount + lines.filter((line) => line.timeNs === timeNs).length;
    return { lines, isCut, next: { timeNs, shownCount } };
  };
  if (!after) return pageOf(await queryLines(ask, { query, limit, forward }));

  const { timeNs, shownCount } = after;
  const isCut = shownCount >= SAME_TIME_MAX;
  const tied = isCut ? [] : await sliceAt(ask, { query, timeNs, forward }, shownCount, limit);
  const startNs = forward ? addNs(timeNs, 1) : nsOfMs(ask.range.startMs);
  const endNs = forward ? nsOfMs(ask.range.endMs) : timeNs;
  const hasRoom = tied.length < limit && compareNs(startNs, endNs) < 0;
  const beyond = hasRoom ? await queryLines(ask, { query, limit: limit - tied.length, forward, startNs, endNs }) : [];
  return pageOf(withUniqueIds([...tied, ...beyond]), isCut);
}
