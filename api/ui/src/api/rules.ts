// Rules and alerts, of metrics and of logs.
import { type Ask, getData } from '../core/http';
import { type Loaded, useLoad } from '../core/load';
import type { Labels } from '../core/quote';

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
  alerts?: Alert[] | null;
  health: 'ok' | 'err' | 'unknown';
  lastError?: string;
  lastEvaluation: string;
  evaluationTime: number;
}

export interface Group {
  tenant: string;
  signal: 'metrics' | 'logs';
  name: string;
  file: string;
  interval: number;
  rules: Rule[];
}

const EVERY_MS = 5000;

/** The API takes one tenant, and names no rule's language. So each tenant and signal has a request of its own. */
async function loadGroups(ask: Ask): Promise<Group[]> {
  const requests = ask.tenant.split('|').flatMap((tenant) =>
    (['metrics', 'logs'] as const).map(async (signal) => {
      const { groups } = await getData<{ groups: Group[] }>(
        { ...ask, tenant },
        'api/v1/rules',
        {},
        { 'x-trine-rules': signal },
      );
      return groups.map((group) => ({ ...group, tenant, signal }));
    }),
  );
  return (await Promise.all(requests)).flat();
}

export const useRuleGroups = (): Loaded<Group[]> => useLoad([], loadGroups, { everyMs: EVERY_MS });
