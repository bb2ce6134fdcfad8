// The firing and pending alerts of a host or a pod.
import { alertingOf, useAlerting } from '../../api/alerting';
import { type Alert, alertingRules, type GroupRule, isFiring, useRuleGroups } from '../../api/rules';
import { counted } from '../../core/format';
import type { Labels } from '../../core/quote';
import { useView } from '../../core/view';
import { TENANT } from '../../model/readings';
import { Ago, Badge, Card, Notices, Text } from '../../parts/basics';
import { Paged } from '../../parts/table';
import { AlertLabels, AlertState } from '../alerts/alert-parts';
import { ruleParams } from '../alerts/rule-key';

export interface ActiveAlert {
  source: GroupRule;
  alert: Alert;
  /** The alert's labels with its tenant. */
  labels: Labels;
}

const FIRST = 5;

export function useActiveAlerts(): { alerts: ActiveAlert[]; fault?: string } {
  const { data, error } = useRuleGroups({ type: 'alert' }, useView().refreshMs);
  const alerts = alertingRules(data).flatMap((source) =>
    (source.rule.alerts ?? []).map((alert) => ({
      source,
      alert,
      labels: { ...alert.labels, [TENANT]: source.group.tenant },
    })),
  );
  return { alerts, fault: error && `The alerts could not be loaded. ${error.message}` };
}

export function FiringBadge({ alerts, isOwn }: { alerts: ActiveAlert[]; isOwn(labels: Labels): boolean }) {
  const { length } = alerts.filter(({ alert, labels }) => isFiring(alert) && isOwn(labels));
  return length > 0 ? <Badge tone="bad">{counted(length, 'alert')}</Badge> : null;
}

export function ActiveAlerts({ isOwn }: { isOwn(labels: Labels): boolean }) {
  const { alerts, fault } = useActiveAlerts();
  const own = alerts.filter(({ labels }) => isOwn(labels));
  own.sort((a, b) => Number(isFiring(b.alert)) - Number(isFiring(a.alert)));
  return own.length > 0 ? <AlertsCard alerts={own} /> : <Notices tone="warn" texts={[fault]} />;
}

function AlertsCard({ alerts }: { alerts: ActiveAlert[] }) {
  const { link, refreshMs } = useView();
  const alerting = useAlerting(refreshMs);
  return (
    <Card title="Alerts" tools={<a href={link('alerts')}>All alerts</a>}>
      <Paged items={alerts} first={FIRST}>
        {({ source, alert }) => (
          <div class="tools" key={JSON.stringify(alert.labels)}>
            <AlertState alert={alert} alerting={alertingOf(alerting, source.group.tenant)} />
            <a class="strong" href={link('ui/alert', ruleParams(source))}>
              <Text value={source.rule.name} />
            </a>
            {alert.annotations.summary ? (
              <Text value={alert.annotations.summary} />
            ) : (
              <AlertLabels labels={alert.labels} />
            )}
            <span class="dim">
              <Ago timeMs={Date.parse(alert.activeAt)} />
            </span>
          </div>
        )}
      </Paged>
    </Card>
  );
}
