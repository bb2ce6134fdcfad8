// The pages with their addresses.
import type { FunctionComponent } from 'preact';
import { mayReadAllTenants, type Overview } from '../api/overview';
import { isRestricted } from '../core/tenants';
import { AlertPage } from '../pages/alerts/alert';
import { AlertsPage } from '../pages/alerts/alerts';
import { RuleFormPage } from '../pages/alerts/rule-form';
import { RulesPage } from '../pages/alerts/rules';
import { SilencesPage } from '../pages/alerts/silences';
import { ErrorsPage } from '../pages/errors/errors';
import { ExplainPage } from '../pages/explain/explain';
import { HostPage } from '../pages/hosts/host';
import { HostsPage } from '../pages/hosts/hosts';
import { PodPage } from '../pages/hosts/pod';
import { LogsPage } from '../pages/logs/logs';
import { MetricsPage } from '../pages/metrics/metrics';
import { RelatedMetricsPage } from '../pages/metrics/related';
import { BackupsPage } from '../pages/operate/backups';
import { CardinalityPage } from '../pages/operate/cardinality';
import { ClusterPage } from '../pages/operate/cluster';
import { LedgerPage } from '../pages/operate/ledger';
import { LimitsPage } from '../pages/operate/limits';
import { MemoryPage } from '../pages/operate/memory';
import { QueriesPage } from '../pages/operate/queries';
import { RebalancePage } from '../pages/operate/rebalance';
import { RetentionPage } from '../pages/operate/retention';
import { TargetsPage } from '../pages/operate/targets';
import { TokensPage } from '../pages/operate/tokens';
import { ServicePage } from '../pages/start/service';
import { StartPage } from '../pages/start/start';
import { TracePage } from '../pages/traces/trace';
import { TracesPage } from '../pages/traces/traces';
import { DropPage } from '../pages/usage/drop';
import { KeepPage } from '../pages/usage/keep';
import { UsagePage } from '../pages/usage/usage';
import { OpenViewPage } from '../pages/views/open';
import { ViewsPage } from '../pages/views/views';

export interface Route {
  /** A `*` at the end stands for any text. */
  path: string;
  title: string;
  page: FunctionComponent;
  /** Choices in the top bar that the page follows. */
  uses: ('tenant' | 'range')[];
  needs: 'read' | 'whole_tenant' | 'all_tenants' | 'admin';
  /** Group in the menu. Pages without one are reached by links. */
  menu?: 'Explore' | 'Alerting' | 'Operate';
  /** Entry of the menu that has this page as one of its tabs. */
  section?: 'Cluster' | 'Ingest' | 'Storage' | 'Access';
  /** Path of the menu's entry that stands for this page. */
  below?: string;
  /** Key that opens the page after `g`. */
  key?: string;
  /** Whether the page can be saved as a view. */
  isView?: boolean;
}

const DATA: Pick<Route, 'uses' | 'needs' | 'isView'> = { uses: ['tenant', 'range'], needs: 'read', isView: true };
const TENANT: Pick<Route, 'uses' | 'needs'> = { uses: ['tenant'], needs: 'read' };
const WHOLE: Pick<Route, 'uses' | 'needs'> = { ...TENANT, needs: 'whole_tenant' };
const ADMIN: Pick<Route, 'uses' | 'needs' | 'menu'> = { uses: [], needs: 'admin', menu: 'Operate' };
const SAVING: Omit<Route, 'path' | 'title' | 'page'> = { ...WHOLE, menu: 'Operate', section: 'Storage' };

export const ROUTES: Route[] = [
  { ...DATA, path: '', title: 'Home', page: StartPage, menu: 'Explore', key: 'h' },
  { ...DATA, path: 'graph', title: 'Metrics', page: MetricsPage, menu: 'Explore', key: 'm' },
  { ...DATA, path: 'ui/logs', title: 'Logs', page: LogsPage, menu: 'Explore', key: 'l' },
  { ...DATA, path: 'ui/traces', title: 'Traces', page: TracesPage, menu: 'Explore', key: 't' },
  { ...DATA, path: 'ui/errors', title: 'Errors', page: ErrorsPage, menu: 'Explore', key: 'x' },
  { ...DATA, path: 'ui/hosts', title: 'Hosts and pods', page: HostsPage, menu: 'Explore', key: 'p' },
  { ...DATA, path: 'ui/host', title: 'Host', page: HostPage, below: 'ui/hosts' },
  { ...DATA, path: 'ui/pod', title: 'Pod', page: PodPage, below: 'ui/hosts' },
  { ...DATA, path: 'ui/explain', title: 'Explain', page: ExplainPage, menu: 'Explore', key: 'e' },
  { ...TENANT, path: 'ui/views', title: 'Saved views', page: ViewsPage, menu: 'Explore', key: 'v' },
  { ...TENANT, path: 'ui/view/*', title: 'Saved view', page: OpenViewPage, below: 'ui/views' },
  { ...DATA, path: 'ui', title: 'Home', page: StartPage, below: '' },
  { ...DATA, path: 'query', title: 'Metrics', page: MetricsPage, below: 'graph' },
  { ...DATA, path: 'ui/service', title: 'Service', page: ServicePage, below: '' },
  { ...DATA, path: 'ui/metrics', title: 'Metrics', page: RelatedMetricsPage, below: 'graph' },
  { ...DATA, path: 'ui/trace/*', title: 'Trace', page: TracePage, uses: ['tenant'], below: 'ui/traces' },
  { path: 'alerts', title: 'Alerts', page: AlertsPage, uses: ['tenant'], needs: 'read', menu: 'Alerting', key: 'a' },
  { ...WHOLE, path: 'rules', title: 'Rules', page: RulesPage, menu: 'Alerting', key: 'r' },
  { ...WHOLE, path: 'ui/silences', title: 'Silences', page: SilencesPage, menu: 'Alerting' },
  { ...DATA, path: 'ui/alert', title: 'Alert', page: AlertPage, below: 'alerts' },
  { ...DATA, path: 'ui/rule', title: 'Rule', page: RuleFormPage, below: 'rules', isView: false, needs: WHOLE.needs },
  { ...ADMIN, section: 'Cluster', path: 'ui/cluster', title: 'Cluster', page: ClusterPage, key: 'c' },
  { ...ADMIN, section: 'Cluster', path: 'ui/rebalance', title: 'Rebalance', page: RebalancePage },
  { ...ADMIN, section: 'Cluster', path: 'ui/memory', title: 'Memory', page: MemoryPage },
  { ...ADMIN, section: 'Cluster', path: 'ui/queries', title: 'Queries', page: QueriesPage },
  { ...ADMIN, section: 'Ingest', path: 'targets', title: 'Targets', page: TargetsPage, needs: 'all_tenants' },
  {
    ...ADMIN,
    section: 'Ingest',
    path: 'ui/cardinality',
    title: 'Cardinality',
    page: CardinalityPage,
    uses: ['tenant'],
  },
  { ...ADMIN, section: 'Ingest', path: 'ui/ledger', title: 'Ledger', page: LedgerPage },
  { ...SAVING, path: 'ui/usage', title: 'Usage', page: UsagePage },
  { ...SAVING, path: 'ui/keep', title: 'Keep rules', page: KeepPage },
  { ...SAVING, path: 'ui/drop', title: 'Drop rules', page: DropPage },
  { ...ADMIN, section: 'Storage', path: 'ui/retention', title: 'Retention', page: RetentionPage },
  { ...ADMIN, section: 'Storage', path: 'ui/backups', title: 'Backups', page: BackupsPage },
  { ...ADMIN, section: 'Access', path: 'ui/tokens', title: 'Tokens', page: TokensPage },
  { ...ADMIN, section: 'Access', path: 'ui/limits', title: 'Limits', page: LimitsPage, uses: ['tenant'] },
];

export const routeOf = (path: string): Route | undefined =>
  ROUTES.find((route) => (route.path.endsWith('*') ? path.startsWith(route.path.slice(0, -1)) : route.path === path));

export function isAllowed({ needs }: Route, overview: Overview, tenant: string): boolean {
  if (needs === 'whole_tenant')
    return (!overview.access.required || overview.access.read) && !isRestricted(overview, tenant);
  return needs === 'all_tenants' ? mayReadAllTenants(overview) : !overview.access.required || overview.access[needs];
}

/** Returns the pages of a section that the user may open. */
export const tabsOf = (section: Route['section'], overview: Overview, tenant: string): Route[] =>
  section ? ROUTES.filter((route) => route.section === section && isAllowed(route, overview, tenant)) : [];
