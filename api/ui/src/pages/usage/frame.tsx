// The tabs of the pages for usage, keep rules and drop rules, which all need a single tenant.
import type { ComponentChildren } from 'preact';
import { here } from '../../core/address';
import { useView } from '../../core/view';
import { Notice, Tabs, Text } from '../../parts/basics';

const PAGES = Object.entries({ 'ui/usage': 'Usage', 'ui/keep': 'Keep rules', 'ui/drop': 'Drop rules' });

export function UsageFrame({ children }: { children: ComponentChildren }) {
  const { path, link } = useView();
  return (
    <>
      <Tabs
        label="Usage and rules"
        tabs={PAGES.map(([to, name]) => ({ name, href: link(to), current: to === path }))}
      />
      <OneTenant>{children}</OneTenant>
    </>
  );
}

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
