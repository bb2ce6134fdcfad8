// Data that the cluster has refused, with the reasons.
import type { TenantFacts } from '../../api/overview';
import { nowMs } from '../../core/clock';
import { counted } from '../../core/format';
import { useView } from '../../core/view';
import { Ago, Notice, Text } from '../../parts/basics';

/** Refusals of other tenants show for this long, because a newcomer's first request goes to a tenant without data. */
const RECENT_MS = 10 * 60_000;
const TENANTS_MAX = 3;
const FACTS: Record<string, string> = { metrics: 'sample', logs: 'line', traces: 'span' };

export function Refusals({ tenants }: { tenants: TenantFacts[] }) {
  const chosen = useView().tenant.split('|');
  const lastMs = (tenant: TenantFacts) => tenant.last_refusal?.time_ms ?? 0;
  const isShown = (tenant: TenantFacts) =>
    chosen.includes(tenant.name)
      ? tenant.refused.length > 0 || lastMs(tenant) > 0
      : lastMs(tenant) > nowMs() - RECENT_MS;
  const shown = tenants
    .filter(isShown)
    .sort((a, b) => lastMs(b) - lastMs(a))
    .slice(0, TENANTS_MAX);
  return (
    <>
      {shown.map(({ name, refused, last_refusal: last }) => (
        <Notice key={name} tone="warn">
          <strong>
            Data of the tenant <Text value={name} /> were refused.
          </strong>{' '}
          {refused
            .map(
              ({ signal, reason, facts }) =>
                `${counted(facts, FACTS[signal] ?? 'fact')}: ${reason.replaceAll('_', ' ')}`,
            )
            .join('; ')}
          {last && (
            <div>
              Latest error, <Ago timeMs={last.time_ms} />:{' '}
              <code>
                <Text value={last.text} max={600} />
              </code>
            </div>
          )}
        </Notice>
      ))}
    </>
  );
}
