// Data that the cluster has refused: the reasons for the chosen tenants, and one count for the others.
import { useState } from 'preact/hooks';
import type { TenantFacts } from '../../api/overview';
import { here } from '../../core/address';
import { nowMs } from '../../core/clock';
import { counted } from '../../core/format';
import { readStoredList, writeStored } from '../../core/storage';
import { useView } from '../../core/view';
import { type Closed, closedAt, isOpen, lastRefusalMs, RECENT_MS } from '../../model/refusals';
import { Ago, Notice, Text } from '../../parts/basics';

const BANNERS_MAX = 3;
const LINKS_MAX = 20;
const CLOSED_MAX = 100;
const STORAGE_KEY = 'trine-closed-refusals';
const NOUNS: Record<string, string> = { metrics: 'sample', logs: 'line', traces: 'span' };

const readClosed = () => readStoredList<Closed>(STORAGE_KEY, ({ reasons }) => Array.isArray(reasons));
const newestFirst = (a: TenantFacts, b: TenantFacts) => lastRefusalMs(b) - lastRefusalMs(a);

export function Refusals({ chosen }: { chosen: TenantFacts[] }) {
  const [closed, setClosed] = useState(readClosed);
  const close = (tenant: TenantFacts) => {
    const all = [closedAt(tenant, nowMs()), ...closed.filter(({ name }) => name !== tenant.name)].slice(0, CLOSED_MAX);
    setClosed(all);
    writeStored(STORAGE_KEY, all);
  };
  const open = chosen.filter((tenant) => isOpen(tenant, closed)).sort(newestFirst);
  return (
    <>
      {open.slice(0, BANNERS_MAX).map((tenant) => (
        <Banner key={tenant.name} tenant={tenant} onClose={() => close(tenant)} />
      ))}
      {open.length > BANNERS_MAX && <p class="dim">Close these notices to see {open.length - BANNERS_MAX} more.</p>}
    </>
  );
}

function Banner({ tenant: { name, refused, last_refusal: last }, onClose }: { tenant: TenantFacts; onClose(): void }) {
  const reasons = refused.map(
    ({ signal, reason, facts }) => `${counted(facts, NOUNS[signal] ?? 'item')}: ${reason.replaceAll('_', ' ')}`,
  );
  return (
    <Notice tone="warn">
      <button type="button" class="quiet close-notice" aria-label="Close" title="Close" onClick={onClose}>
        ✕
      </button>
      <strong>
        Trine refused data for the tenant <Text value={name} />.
      </strong>{' '}
      {reasons.join('; ')}
      {last && (
        <div>
          Latest error, <Ago timeMs={last.time_ms} />:{' '}
          <code>
            <Text value={last.text} max={600} />
          </code>
        </div>
      )}
    </Notice>
  );
}

/** Other tenants are counted, because a newcomer's first request goes to a tenant that the page does not show yet. */
export function OtherRefusals({ tenants }: { tenants: TenantFacts[] }) {
  const chosen = useView().tenant.split('|');
  const others = tenants
    .filter((tenant) => tenant.name && !chosen.includes(tenant.name) && lastRefusalMs(tenant) > nowMs() - RECENT_MS)
    .sort(newestFirst);
  if (others.length === 0) return null;
  return (
    <details class="dim">
      <summary>
        Trine refused data for {counted(others.length, 'other tenant')} in the last {RECENT_MS / 60_000} minutes.
      </summary>
      <div class="tools">
        {others.slice(0, LINKS_MAX).map(({ name }) => (
          <a key={name} href={here({ tenant: name })}>
            <Text value={name} />
          </a>
        ))}
        {others.length > LINKS_MAX && <span>and {others.length - LINKS_MAX} more</span>}
      </div>
    </details>
  );
}
