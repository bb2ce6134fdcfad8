// Rules and alerts, of metrics and of logs.
import type { Changes } from '../core/address';
import { type Ask, getData } from '../core/http';
import { type Loaded, useLoad } from '../core/load';
import type { Labels } from '../core/quote';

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

/** The API takes one tenant, and names no rule's language. So each tenant and signal has a request of its own. */
async function loadGroups(ask: Ask, filter: Changes): Promise<Group[]> {
  const requests = ask.tenant.split('|').flatMap((tenant) =>
    (['metrics', 'logs'] as const).map(async (signal) => {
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
