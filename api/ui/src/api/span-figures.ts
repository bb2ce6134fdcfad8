// Figures of spans. Each one comes from an instant query, because the steps of a curve reach beyond the range.
import type { Ask } from '../core/http';
import { stepMsOf } from '../core/range';
import { type Group, groupsOf, roundedDown } from '../model/groups';
import type { SpanFigures } from '../model/services';
import { p95Query, piped, SERVICE } from '../model/traceql';
import { spanMetrics, spanMetricsRange } from './traces';

export const POINTS = 60;
export const GROUPS_MAX = 2000;

export async function serviceFigures(ask: Ask, query: string): Promise<SpanFigures> {
  const by = `by (${SERVICE}, kind, status)`;
  const [rates, counts, p95] = await Promise.all([
    spanMetricsRange(ask, piped(query, `rate() ${by}`), stepMsOf(ask.range, POINTS)),
    spanMetrics(ask, piped(query, `count_over_time() ${by}`)),
    spanMetrics(ask, p95Query(query, `by (${SERVICE}, kind)`)),
  ]);
  return { rates, counts, p95 };
}

export async function spanGroups(
  ask: Ask,
  query: string,
  fields: string[],
): Promise<{ groups: Group[]; isCut: boolean }> {
  const by = (names: string[]) => `by (${[...new Set(names)].join(', ')})`;
  const [counts, p95] = await Promise.all([
    spanMetrics(ask, piped(query, `count_over_time() ${by([...fields, 'status'])} | topk(${GROUPS_MAX + 1})`)),
    // A topk would keep the slowest groups here, and not the busiest ones.
    spanMetrics(ask, p95Query(query, by(fields))),
  ]);
  return { groups: groupsOf(fields, counts, p95), isCut: counts.length > GROUPS_MAX };
}

/** Returns the p95 of some spans, and the condition that picks those which take at least as long. */
export async function slowSpans(ask: Ask, query: string): Promise<{ minSeconds: number; condition: string }> {
  const [p95] = await spanMetrics(ask, p95Query(query));
  const minSeconds = roundedDown(p95?.value ?? 0);
  return { minSeconds, condition: `duration >= ${Number((minSeconds * 1000).toFixed(6))}ms` };
}
