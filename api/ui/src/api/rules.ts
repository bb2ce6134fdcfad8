// Rules and alerts, of metrics and of logs.
import type { Changes } from '../core/address';
import { grouped } from '../core/frame';
import { type Ask, getData } from '../core/http';
import { type Loaded, useLoad } from '../core/load';
import type { Labels } from '../core/quote';
import { isRestricted } from '../core/tenants';
import { contact } from './overview';

export type Signal = 'metrics' | 'logs';

export interface Alert {
  labels: Labels;
  annotations: Labels;
  state: string;
  activeAt: string;
  value: string;
}

export interface Rule {
  type: 'alerting' | 'recording';
  name: string;
  query: string;
  state?: string;
  duration?: number;
  labels: Labels;
  annotations?: Labels;
  alerts?: Alert[] | null;
  health: 'ok' | 'err' | 'unknown';
  lastError?: string;
  lastEvaluation: string;
  evaluationTime: number;
}

export interface Group {
  tenant: string;
  signal: Signal;
  name: string;
  /** Path of a rule file, or a namespace. */
  file: string;
  interval: number;
  rules: Rule[];
}

export interface GroupRule {
  group: Group;
  rule: Rule;
}

export const EVERY_MS = 5000;

/** Whether the rules come from a file or a PrometheusRule, and not from the ruler API. */
export const isFile = (namespace: string): boolean => /^(prometheusRule)?\//.test(namespace);
export const isFiring = ({ state }: { state?: string }): boolean => state === 'firing';

export const alertingRules = (groups: Group[] = []): GroupRule[] =>
  groups.flatMap((group) => group.rules.filter(({ type }) => type === 'alerting').map((rule) => ({ group, rule })));

/** Returns the firing and pending alerts of one tenant. */
export const activeAlerts = async (ask: Ask): Promise<Alert[]> =>
  (await getData<{ alerts: Alert[] }>(ask, 'api/v1/alerts')).alerts;

/** A restricted user may read alerts, but no rules. Each name of an alert then stands for a rule without a query. */
async function groupOfAlerts(ask: Ask, signal: Signal): Promise<Group> {
  const { alerts } = await getData<{ alerts: Alert[] }>(ask, 'api/v1/alerts', {}, { 'x-trine-rules': signal });
  const rules = [...grouped(alerts, ({ labels }) => labels.alertname ?? '')].map(([name, own]): Rule => {
    const state = own.some(isFiring) ? 'firing' : 'pending';
    const unknown = { query: '', labels: {}, health: 'unknown', lastEvaluation: '', evaluationTime: 0 } as const;
    return { ...unknown, type: 'alerting', name, state, alerts: own };
  });
  return { tenant: ask.tenant, signal, name: '', file: '', interval: 0, rules };
}

/** The API takes one tenant, and names no rule's language. So each tenant and signal has a request of its own. */
async function loadGroups(ask: Ask, filter: Changes): Promise<Group[]> {
  const requests = ask.tenant.split('|').flatMap((tenant) =>
    (['metrics', 'logs'] as const).map(async (signal) => {
      if (isRestricted(contact.value.overview, tenant)) return [await groupOfAlerts({ ...ask, tenant }, signal)];
      const { groups } = await getData<{ groups: Group[] }>({ ...ask, tenant }, 'api/v1/rules', filter, {
        'x-trine-rules': signal,
      });
      return groups.map((group) => ({ ...group, tenant, signal }));
    }),
  );
  return (await Promise.all(requests)).flat();
}

/** `filter` has parameters of Prometheus' API, such as `type` and `exclude_alerts`. */
export const useRuleGroups = (filter: Changes, everyMs = EVERY_MS): Loaded<Group[]> =>
  useLoad([filter], (ask) => loadGroups(ask, filter), { everyMs });
