// Silences and muted alerts, which the node reads from its Alertmanagers.
import { type Ask, get, send } from '../core/http';
import { type Loaded, useLoad } from '../core/load';
import type { Labels } from '../core/quote';
import { isRestricted } from '../core/tenants';
import type { Alerting as Answer, Matcher, SentAlert as Muting, NewSilence, Silence } from './documents';
import { contact } from './overview';
import { EVERY_MS } from './rules';

export type { Matcher, Muting, Silence };

export interface Alerting extends Answer {
  tenant: string;
  /** Returns nothing for an alert that is neither silenced nor inhibited. */
  mutingOf(labels: Labels): Muting | undefined;
}

/** A restricted user may not read silences. */
const NONE: Answer = { alertmanagers: 0, alerts: [], silences: [], problem: null, tenant_label: null };

export const labelsKey = (labels: Labels): string => JSON.stringify(Object.entries(labels).sort());

export async function loadAlerting(ask: Ask): Promise<Alerting> {
  const answer = isRestricted(contact.value.overview, ask.tenant) ? NONE : await get<Answer>(ask, 'trine/v1/alerting');
  const muted = answer.alerts.filter((alert) => alert.inhibited || alert.silenced_by.length > 0);
  const byLabels = new Map(muted.map((alert) => [labelsKey(alert.labels), alert]));
  return { ...answer, tenant: ask.tenant, mutingOf: (labels) => byLabels.get(labelsKey(labels)) };
}

/** Loads one answer for each chosen tenant. */
export function useAlerting(everyMs = EVERY_MS): Loaded<Alerting[]> {
  const load = (ask: Ask) => Promise.all(ask.tenant.split('|').map((tenant) => loadAlerting({ ...ask, tenant })));
  return useLoad([], load, { everyMs });
}

export const alertingOf = ({ data }: Loaded<Alerting[]>, tenant: string): Alerting | undefined =>
  data?.find((alerting) => alerting.tenant === tenant);

export const addSilence = (tenant: string, silence: NewSilence) =>
  send('POST', 'trine/v1/silences', silence, { tenant });

export const expireSilence = (tenant: string, id: string) =>
  send('DELETE', `trine/v1/silences/${encodeURIComponent(id)}`, undefined, { tenant });
