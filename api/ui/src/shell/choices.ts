// The view that an address stands for. A parameter with a fault is reported and gives way to its default.
import type { Overview } from '../api/overview';
import { type Address, urlOf } from '../core/address';
import { nowMs } from '../core/clock';
import { parseDurationMs, RANGE_DEFAULT, rangeOfAddress } from '../core/range';
import { firstTenant, isTenantList } from '../core/tenants';
import type { View } from '../core/view';
import { EXPLAIN_PATH } from '../model/subject';
import { FORM_FIELDS } from '../model/traceql';

/** The cluster's own figures begin with its start, so a short range shows their curves sooner. */
const RANGE_OWN = { from: 'now-5m', to: 'now' };
/** The default of the route and of `trine explain`. */
const RANGE_EXPLAIN = { from: 'now-10m', to: 'now' };
const REFRESH_MS = { start: 10_000, own: 2000, min: 1000, max: 86_400_000 };

export const isStart = (path: string): boolean => path === '' || path === 'ui';

/** One look at Home, or at Logs or Traces without a query, must not mark all data as read. */
function isPreview({ path, params }: Address): boolean {
  const hasQuery = ['q', ...FORM_FIELDS].some((name) => params.get(name));
  return isStart(path) || (['ui/logs', 'ui/traces'].includes(path) && !hasQuery);
}

export function tenantOf({ params }: Address, overview: Overview): string {
  const named = params.get('tenant');
  if (named && isTenantList(named)) return named;
  // Links in alerts name every tenant but the default one.
  const { access, tenants, default_tenant } = overview;
  const seesDefault = !access.required || access.all_tenants || tenants.some(({ name }) => name === default_tenant);
  return params.has('g0.expr') && seesDefault ? default_tenant : firstTenant(overview);
}

export function viewOf({ path, params }: Address, tenant: string, isOwn: boolean): { view: View; faults: string[] } {
  const range = rangeOfAddress(params, nowMs());
  const faults = range.fault ? [`${range.fault} The page shows the default range.`] : [];
  const [named, zone, refresh] = [params.get('tenant'), params.get('tz'), params.get('refresh')];
  if (named && named !== tenant)
    faults.push('The parameter “tenant” is not the name of a tenant, or a list such as a|b.');
  if (zone && zone !== 'utc' && zone !== 'local') faults.push('The parameter “tz” must be utc or local.');

  const startRefreshMs = isOwn ? REFRESH_MS.own : REFRESH_MS.start;
  let refreshMs = isStart(path) && refresh !== 'off' ? startRefreshMs : 0;
  if (refresh && refresh !== 'off') {
    const askedMs = parseDurationMs(refresh) ?? 0;
    if (askedMs >= REFRESH_MS.min && askedMs <= REFRESH_MS.max) refreshMs = askedMs;
    else faults.push('The parameter “refresh” must be off, or a duration from 1s to 1d.');
  }

  const utc = zone === 'utc';
  const shared = { tenant, ...range.text, tz: utc ? 'utc' : undefined };
  const usual = path === EXPLAIN_PATH ? RANGE_EXPLAIN : RANGE_DEFAULT;
  const view: View = {
    path,
    params,
    tenant,
    range: range.text ?? (isOwn && isStart(path) ? RANGE_OWN : usual),
    utc,
    refreshMs,
    isPreview: isPreview({ path, params }),
    link: (target, changes) => urlOf(target, { ...shared, ...changes }),
  };
  return { view, faults };
}
