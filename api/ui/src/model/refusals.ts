// The rule by which a closed banner about refused data comes back.
import type { TenantFacts } from '../api/overview';

export const RECENT_MS = 10 * 60_000;

/** A banner that the user has closed. */
export interface Closed {
  name: string;
  timeMs: number;
  reasons: string[];
}

export const lastRefusalMs = (tenant: TenantFacts): number => tenant.last_refusal?.time_ms ?? 0;

const reasonsOf = ({ refused }: TenantFacts): string[] => refused.map(({ signal, reason }) => `${signal} ${reason}`);

export const closedAt = (tenant: TenantFacts, timeMs: number): Closed => ({
  name: tenant.name,
  timeMs,
  reasons: reasonsOf(tenant),
});

/** A new reason opens a banner at once. A known one waits, because a client that keeps failing would undo each click. */
export function isOpen(tenant: TenantFacts, all: Closed[]): boolean {
  const closed = all.find(({ name }) => name === tenant.name);
  const hasNewReason = reasonsOf(tenant).some((reason) => !closed?.reasons.includes(reason));
  return hasNewReason || lastRefusalMs(tenant) > (closed ? closed.timeMs + RECENT_MS : 0);
}
