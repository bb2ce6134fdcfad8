// The choice of a tenant for an address that names none, and the check of one that it names.
import type { Overview, TenantFacts } from '../api/overview';

/** Tenant into which `trine demo` writes. */
const TENANT_DEMO = 'demo';
const TENANTS_MAX = 64;

export const factsCount = (tenant: TenantFacts): number => tenant.samples + tenant.lines + tenant.spans;

/** A restricted tenant has no counts, so it may have data. */
export const tenantsWithData = ({ tenants }: Overview): string[] =>
  tenants.filter((tenant) => tenant.name && (tenant.restricted || factsCount(tenant) > 0)).map(({ name }) => name);

/** Whether the user may read only a part of a tenant, or of one in a list such as `a|b`. */
export const isRestricted = (overview: Overview | undefined, tenant: string): boolean =>
  overview?.tenants.some(({ name, restricted }) => restricted && tenant.split('|').includes(name)) ?? false;

/** Whether the tenant's data come from the user, and not from the cluster or the demo. */
export const isUsers = (overview: Overview, name: string): boolean =>
  name !== overview.own_tenant && name !== TENANT_DEMO;

/** Chooses the user's own data first, then the demo, then the figures of the cluster. */
export function firstTenant(overview: Overview): string {
  const names = tenantsWithData(overview);
  if (names.includes(overview.default_tenant)) return overview.default_tenant;
  const found = names.find((name) => isUsers(overview, name)) ?? names.find((name) => name === TENANT_DEMO) ?? names[0];
  const seesSome = overview.access.required && !overview.access.all_tenants;
  return found ?? (seesSome ? overview.tenants[0]?.name : undefined) ?? overview.default_tenant;
}

/** Whether a text names one tenant, or several as `a|b`. */
export function isTenantList(text: string): boolean {
  const names = text.split('|');
  const isName = (name: string) => /^[\w!.*'()-]{1,150}$/.test(name) && name !== '.' && name !== '..';
  return names.length <= TENANTS_MAX && new Set(names).size === names.length && names.every(isName);
}
