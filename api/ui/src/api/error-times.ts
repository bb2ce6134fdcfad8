// The trend of one group of errors, with its first and last second in the range.
import { added, type Frame, frameOf } from '../core/frame';
import { type Ask, getData } from '../core/http';
import { addNs, nsOfMs, type Range, stepMsOf } from '../core/range';
import { type Counts, type GroupKey, scopeOf } from '../model/error-groups';
import { isOfLogs, type Scope, type Source, trendQuery } from '../model/error-queries';
import { EXCEPTION_SOURCES } from './error-counts';
import { pointsOf, type WireSeries } from './metrics';
import { POINTS } from './span-figures';
import { spanMetricsRange } from './traces';

export interface Timeline {
  /** One series for each source that has the group. */
  trends: { source: Source; query: string; frame: Frame }[];
  firstMs?: number;
  lastMs?: number;
}

interface Step extends Range {
  count: number;
}

/** Empty steps cost nothing, so one query gives the trend and, for a range of an hour, the exact seconds. */
const FINE_POINTS = 3600;
const SECOND_MS = 1000;

async function logSteps(ask: Ask, query: string, stepMs: number): Promise<Frame> {
  // A window includes its end but not its start, and a list of lines does the opposite.
  const edge = (steps: number) => addNs(nsOfMs(steps * stepMs), -1);
  const start = edge(Math.floor(ask.range.startMs / stepMs) + 1);
  const params = { query, start, end: edge(Math.ceil(ask.range.endMs / stepMs)), step: String(stepMs / 1000) };
  const { result } = await getData<{ result: WireSeries[] }>(ask, 'loki/api/v1/query_range', params);
  return frameOf(result.map(pointsOf), ask.range, stepMs);
}

/** Returns the steps that have errors in the range, the oldest first. */
async function fineSteps(ask: Ask, source: Source, scope: Scope): Promise<Step[]> {
  const stepMs = stepMsOf(ask.range, FINE_POINTS);
  const query = trendQuery(source, scope, stepMs);
  const { timesMs, series } = await (isOfLogs(source)
    ? logSteps(ask, query, stepMs)
    : spanMetricsRange(ask, `${query} > 0`, stepMs));
  const counts = added(series, timesMs.length);
  const found = timesMs.flatMap((endMs, index) => {
    const count = counts[index];
    return count && endMs > ask.range.startMs ? [{ startMs: endMs - stepMs, endMs, count }] : [];
  });
  // A step at an edge also has errors from outside of the range, so shorter steps replace it.
  const inside = found.map((step) => {
    const range = { startMs: Math.max(step.startMs, ask.range.startMs), endMs: Math.min(step.endMs, ask.range.endMs) };
    const isWhole = range.endMs - range.startMs === stepMs;
    return isWhole || stepMs === SECOND_MS ? [step] : fineSteps({ ...ask, range }, source, scope);
  });
  return (await Promise.all(inside)).flat();
}

/** Looks into the first step (0) or the last one (-1) until it is one second long. */
async function edgeMs(
  ask: Ask,
  source: Source,
  scope: Scope,
  steps: Step[],
  index: 0 | -1,
): Promise<number | undefined> {
  const step = steps.at(index);
  if (!step || step.endMs - step.startMs === SECOND_MS) return step?.startMs;
  return edgeMs(ask, source, scope, await fineSteps({ ...ask, range: step }, source, scope), index);
}

async function timelineOf(ask: Ask, source: Source, scope: Scope) {
  const steps = await fineSteps(ask, source, scope);
  const [firstMs, lastMs] = await Promise.all(
    ([0, -1] as const).map((index) => edgeMs(ask, source, scope, steps, index)),
  );
  const stepMs = stepMsOf(ask.range, POINTS);
  const sums = new Map<number, number>();
  for (const { endMs, count } of steps) {
    const timeMs = Math.ceil(endMs / stepMs) * stepMs;
    sums.set(timeMs, (sums.get(timeMs) ?? 0) + count);
  }
  const series = { name: isOfLogs(source) ? 'log lines' : 'spans', labels: {}, points: [...sums] };
  const frame = frameOf([series], ask.range, stepMs);
  return { trend: { source, query: trendQuery(source, scope, stepMs), frame }, firstMs, lastMs };
}

/** The range must begin and end at whole seconds. The time of a span is its start. */
export async function groupTimeline(ask: Ask, key: GroupKey, counts: Counts): Promise<Timeline> {
  const sources = EXCEPTION_SOURCES.filter((source) => counts[source]);
  const all = await Promise.all(sources.map((source) => timelineOf(ask, source, scopeOf(key))));
  const timesMs = all.flatMap(({ firstMs, lastMs }) => [firstMs, lastMs].flatMap((timeMs) => timeMs ?? []));
  timesMs.sort((a, b) => a - b);
  return { trends: all.map(({ trend }) => trend), firstMs: timesMs[0], lastMs: timesMs.at(-1) };
}
