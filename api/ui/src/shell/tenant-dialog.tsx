// The choice of one or several tenants.
import { useState } from 'preact/hooks';
import type { Overview } from '../api/overview';
import { change } from '../core/address';
import { inUnit } from '../core/format';
import { isTenantList } from '../core/tenants';
import { useView } from '../core/view';
import { Empty, Text } from '../parts/basics';
import { Dialog } from '../parts/dialog';
import { onFields } from '../parts/forms';

const LISTED_MAX = 200;

export function TenantDialog({ overview, onClose }: { overview: Overview; onClose(): void }) {
  const chosen = useView().tenant.split('|');
  const [typed, setTyped] = useState('');
  const known = new Map(overview.tenants.map((tenant) => [tenant.name, tenant]));
  const names = [...new Set([...known.keys(), ...chosen])].filter((name) => name?.includes(typed)).sort();
  const open = (tenant: string) => {
    change({ tenant });
    onClose();
  };
  const toggle = (name: string) => {
    const next = chosen.includes(name) ? chosen.filter((other) => other !== name) : [...chosen, name];
    change({ tenant: next.join('|') });
  };
  const facts = (name: string) => {
    const tenant = known.get(name);
    if (tenant?.restricted) return 'restricted by label';
    const kinds = (['samples', 'lines', 'spans'] as const).filter((kind) => tenant?.[kind]);
    return (
      kinds
        .map((kind) => `${inUnit(tenant?.[kind] ?? 0, 'number')} ${tenant?.[kind] === 1 ? kind.slice(0, -1) : kind}`)
        .join(', ') || 'no data'
    );
  };
  return (
    <Dialog title="Tenants" onClose={onClose}>
      <form class="tools" onSubmit={onFields(() => open(typed))}>
        <input
          class="grow"
          aria-label="Name of a tenant"
          placeholder="Name of a tenant"
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
        <button type="submit" disabled={!isTenantList(typed)}>
          Open
        </button>
      </form>
      <ul class="tenants">
        {names.slice(0, LISTED_MAX).map((name) => (
          <li key={name}>
            <input
              type="checkbox"
              aria-label={`Include ${name}`}
              checked={chosen.includes(name)}
              disabled={chosen.join() === name}
              onChange={() => toggle(name)}
            />
            <button type="button" class="quiet" onClick={() => open(name)}>
              <Text value={name} max={40} />
            </button>
            <span class="dim">{facts(name)}</span>
          </li>
        ))}
      </ul>
      {names.length > LISTED_MAX && (
        <p>
          These are the first {LISTED_MAX} of {names.length} tenants. Type a name to find others.
        </p>
      )}
      {names.length === 0 && <Empty>No tenant with data has this name.</Empty>}
      <p class="dim">Click a name to see one tenant. Tick several to query them together.</p>
    </Dialog>
  );
}
