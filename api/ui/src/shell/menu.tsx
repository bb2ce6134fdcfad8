// The menu of pages, with the version and the token below it.
import { type Overview, signOut } from '../api/overview';
import { change, urlOf } from '../core/address';
import { grouped } from '../core/frame';
import { useView } from '../core/view';
import { FiringCount } from '../pages/alerts/firing';
import { Badge, Tabs, Text } from '../parts/basics';
import { showsKeys } from './keys';
import { switchTheme } from './preferences';
import { isAllowed, ROUTES, type Route, tabsOf } from './routes';

export function Logo() {
  return (
    <svg class="logo" viewBox="0 0 24 24" aria-hidden="true">
      <path d="M12 5 4.5 18h15z" fill="none" stroke="#8591a1" stroke-width="1.5" />
      <circle cx="12" cy="5" r="3.5" fill="#4f7df3" />
      <circle cx="4.5" cy="18" r="3.5" fill="#18a884" />
      <circle cx="19.5" cy="18" r="3.5" fill="#e5932b" />
    </svg>
  );
}

export function ZoneButton({ look }: { look: 'minor' | 'phone' }) {
  const { utc } = useView();
  return (
    <button
      type="button"
      class={look}
      title="Switch between UTC and local time"
      onClick={() => change({ tz: utc ? '' : 'utc' })}
    >
      {utc ? 'UTC' : 'Local time'}
    </button>
  );
}

function TroubleCount({ overview: { troubles } }: { overview: Overview }) {
  if (troubles.length === 0) return null;
  return <Badge tone="warn">{troubles.length === 1 ? '1 problem' : `${troubles.length} problems`}</Badge>;
}

/** The pages that share an entry of the menu. */
export function SectionTabs({ overview, route }: { overview: Overview; route: Route }) {
  const { link, tenant } = useView();
  const tabs = tabsOf(route.section, overview, tenant);
  if (tabs.length < 2) return null;
  return (
    <Tabs
      label={`Tabs of ${route.section}`}
      tabs={tabs.map(({ path, title }) => ({ name: title, href: link(path), current: path === route.path }))}
    />
  );
}

export function Menu({ overview, route, onLeave }: { overview: Overview; route?: Route; onLeave?(): void }) {
  const { link, tenant } = useView();
  // A section's entry opens its first tab.
  const entries = ROUTES.filter((entry) =>
    entry.section
      ? tabsOf(entry.section, overview, tenant)[0] === entry
      : entry.menu && isAllowed(entry, overview, tenant),
  );
  const current = tabsOf(route?.section, overview, tenant)[0]?.path ?? route?.below ?? route?.path;
  return (
    <nav class="menu" aria-label="Pages">
      <a class="brand" href={urlOf('')}>
        <Logo />
        Trine
      </a>
      {[...grouped(entries, (entry) => entry.menu ?? '')].map(([group, pages]) => (
        <div class="group" key={group}>
          <span>
            {group} {group === 'Operate' && <TroubleCount overview={overview} />}
          </span>
          {pages.map(({ path, title, section }) => (
            <a key={path} href={link(path)} onClick={onLeave} aria-current={path === current ? 'page' : undefined}>
              {section ?? title} {path === 'alerts' && <FiringCount />}
            </a>
          ))}
        </div>
      ))}
      <div class="group last">
        <ZoneButton look="phone" />
        <button type="button" onClick={switchTheme}>
          Theme
        </button>
        <button type="button" onClick={() => showsKeys.set(true)}>
          Shortcuts
        </button>
        {overview.access.token !== null && (
          <>
            <button type="button" onClick={signOut}>
              Sign out
            </button>
            <span class="account" title={overview.access.token}>
              <Text value={overview.access.token} />
            </span>
          </>
        )}
        <span>Version {overview.version}</span>
      </div>
    </nav>
  );
}
