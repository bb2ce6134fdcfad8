// The frame around all pages: menu, top bar and notices.
import { useEffect, useErrorBoundary, useLayoutEffect, useMemo } from 'preact/hooks';
import { contact, type Overview } from '../api/overview';
import { address, change } from '../core/address';
import { messageOf } from '../core/format';
import { useStore } from '../core/store';
import { ViewContext } from '../core/view';
import { Empty, Notice, Notices } from '../parts/basics';
import { isStart, tenantOf, viewOf } from './choices';
import { Keys } from './keys';
import { Menu, SectionTabs } from './menu';
import { NodeNotices, PartialNotice, TenantNotice } from './notices';
import { isAllowed, type Route, routeOf } from './routes';
import { SignIn } from './sign-in';
import { TopBar } from './top-bar';

export function App() {
  const { overview, error, needsToken, refusal } = useStore(contact);
  if (needsToken) return <SignIn refusal={refusal} />;
  if (overview) return <Frame overview={overview} contactError={error} />;
  return (
    <main class="alone">
      {error ? <Notices tone="bad" texts={[`${error} The page keeps trying.`]} /> : <Empty>Loading…</Empty>}
    </main>
  );
}

function Frame({ overview, contactError }: { overview: Overview; contactError?: string }) {
  const shown = useStore(address);
  const route = routeOf(shown.path);
  const menu = route && routeOf(route.below ?? route.path)?.menu;
  const tenant = tenantOf(shown, overview);
  const { view, faults } = useMemo(() => viewOf(shown, tenant, tenant === overview.own_tenant), [shown, tenant]);
  const allowed = route !== undefined && isAllowed(route, overview, tenant);
  // The overview comes every two seconds. An equal element spares the page from being drawn again for it.
  const page = useMemo(() => allowed && <Page key={shown.path} route={route} />, [allowed, shown.path]);

  // Only home follows the data to another tenant. Other pages write their tenant into the address.
  useLayoutEffect(() => {
    if (route?.uses.includes('tenant') && !isStart(shown.path) && !shown.params.has('tenant') && overview.ready)
      change({ tenant }, true);
  }, [shown, overview.ready]);
  useEffect(() => {
    document.title = `${route?.title ?? 'No such page'} · Trine`;
  }, [route]);
  // In a narrow window, the whole document scrolls.
  useEffect(() => {
    scrollTo(0, 0);
  }, [shown.path]);

  return (
    <ViewContext.Provider value={view}>
      <div class="frame">
        <Menu overview={overview} route={route} />
        <TopBar overview={overview} route={route} />
        <main key={shown.path} class={menu === 'Operate' ? 'operate' : undefined}>
          {route && <SectionTabs overview={overview} route={route} />}
          <NodeNotices overview={overview} contactError={contactError} showsTroubles={menu === 'Operate'} />
          <Notices tone="bad" texts={faults} />
          {allowed && route.uses.length > 0 && menu !== 'Alerting' && <TenantNotice overview={overview} />}
          <PartialNotice />
          {!route && (
            <Notice tone="bad">
              There is no page at this address. <a href={view.link('')}>Go home</a>.
            </Notice>
          )}
          {route && !allowed && <Notice tone="warn">This page needs a token with {NEEDS[route.needs]}.</Notice>}
          {page}
        </main>
      </div>
      <Keys />
    </ViewContext.Provider>
  );
}

const NEEDS = {
  read: 'the scope read',
  whole_tenant: 'the scope read for all data of the tenant',
  admin: 'the scope admin',
  all_tenants: 'the scope admin, or read for all tenants',
};

/** Keeps the menu usable if a page fails. */
function Page({ route }: { route: Route }) {
  const [error, reset] = useErrorBoundary((cause) => console.error(cause));
  useEffect(() => (error ? address.subscribe(reset) : undefined), [error]);
  return error ? <Notices tone="bad" texts={[`This page has failed: ${messageOf(error)}`]} /> : <route.page />;
}
