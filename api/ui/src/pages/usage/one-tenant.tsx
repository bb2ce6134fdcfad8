// The choice of a single tenant, which usage, keep rules and drop rules need.
import type { ComponentChildren } from 'preact';
import { here } from '../../core/address';
import { useView } from '../../core/view';
import { Notice, Text } from '../../parts/basics';

/** Another tenant gets new children, so that the dry run for one tenant never confirms a rule of another. */
export function OneTenant({ children }: { children: ComponentChildren }) {
  const { tenant } = useView();
  if (!tenant.includes('|'))
    return (
      <div class="stack" key={tenant}>
        {children}
      </div>
    );
  return (
    <Notice tone="info">
      Choose one tenant:
      {tenant.split('|').map((name) => (
        <a key={name} class="spaced" href={here({ tenant: name })}>
          <Text value={name} />
        </a>
      ))}
    </Notice>
  );
}
