// Firing alerts outside of their page: a card for Home, and a count for the menu.
import { alertingOf, loadAlerting, useAlerting } from '../../api/alerting';
import { useOverview } from '../../api/overview';
import { activeAlerts, alertingRules, type GroupRule, isFiring, useRuleGroups } from '../../api/rules';
import { count, counted } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { Ago, Badge, Card, Notices, Text } from '../../parts/basics';
import { AlertLabels, AlertState } from './alert-parts';
import { DeliveryNotice } from './notices';
import { ruleParams } from './rule-key';

const SHOWN_MAX = 5;
const COUNT_EVERY_MS = 15_000;

export function FiringAlerts() {
  const { data, error } = useRuleGroups({ type: 'alert' }, useView().refreshMs);
  if (error) return <Notices tone="warn" texts={[`The alerts could not be loaded. ${error.message}`]} />;
  const rules = alertingRules(data);
  return rules.length > 0 ? <FiringCard rules={rules} /> : null;
}

function FiringCard({ rules }: { rules: GroupRule[] }) {
  const { link, refreshMs, tenant } = useView();
  const loaded = useAlerting(refreshMs);
  const firing = rules.flatMap((source) => {
    const alerting = alertingOf(loaded, source.group.tenant);
    return (source.rule.alerts ?? []).filter(isFiring).map((alert) => {
      const isMuted = alerting?.mutingOf(alert.labels) !== undefined;
      return { source, alert, alerting, isMuted, activeMs: Date.parse(alert.activeAt) };
    });
  });
  firing.sort((a, b) => Number(a.isMuted) - Number(b.isMuted) || b.activeMs - a.activeMs);
  const failing = rules.filter(({ rule }) => rule.health === 'err').length;
  return (
    <Card title="Firing alerts" tools={<a href={link('alerts')}>All alerts</a>}>
      <DeliveryNotice of={loaded} />
      {firing.length === 0 && <p class="dim">No alert is firing.</p>}
      {firing.slice(0, SHOWN_MAX).map(({ source, alert, alerting, activeMs }, index) => (
        <div class="tools" key={index}>
          <AlertState alert={alert} alerting={alerting} />
          <a class="strong" href={link('ui/alert', ruleParams(source))}>
            <Text value={source.rule.name} />
          </a>
          {tenant.includes('|') && <span class="dim">{source.group.tenant}</span>}
          {alert.annotations.summary ? (
            <Text value={alert.annotations.summary} />
          ) : (
            <AlertLabels labels={alert.labels} />
          )}
          <span class="dim">
            <Ago timeMs={activeMs} />
          </span>
        </div>
      ))}
      {firing.length > SHOWN_MAX && (
        <a href={link('alerts', { state: 'firing' })}>Show all {count(firing.length)} firing alerts</a>
      )}
      {failing > 0 && <a href={link('rules', { health: 'err' })}>{counted(failing, 'alerting rule')} with an error</a>}
    </Card>
  );
}

/** Returns for each firing alert of one tenant whether it is silenced or inhibited. */
async function loadMuted(ask: Ask): Promise<boolean[]> {
  const firing = (await activeAlerts(ask)).filter(isFiring);
  const alerting = firing.length > 0 ? await loadAlerting(ask).catch(() => undefined) : undefined;
  return firing.map(({ labels }) => alerting?.mutingOf(labels) !== undefined);
}

/** The badge is grey if all firing alerts are silenced or inhibited. */
export function FiringCount() {
  const overview = useOverview();
  const skip = !overview?.ready || (overview.access.required && !overview.access.read);
  // Warnings are not noted, because they would appear on pages that they are not about.
  const load = (ask: Ask) =>
    Promise.all(ask.tenant.split('|').map((tenant) => loadMuted({ ...ask, tenant, note: undefined })));
  const muted = useLoad([], load, { everyMs: COUNT_EVERY_MS, skip }).data?.flat() ?? [];
  return muted.length > 0 ? (
    <Badge tone={muted.includes(false) ? 'bad' : 'plain'}>
      {count(muted.length)}
      <span class="unseen"> firing</span>
    </Badge>
  ) : null;
}
