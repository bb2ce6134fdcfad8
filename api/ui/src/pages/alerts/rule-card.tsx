// An alerting rule with its firing and pending alerts.
import { useState } from 'preact/hooks';
import { type Alerting, labelsKey } from '../../api/alerting';
import type { Alert, GroupRule } from '../../api/rules';
import { inUnit, seconds, type Unit } from '../../core/format';
import type { Labels } from '../../core/quote';
import { useView } from '../../core/view';
import { alertSubject, type Subject } from '../../model/subject';
import { unitOfQuery } from '../../model/units';
import { Ago, Card, Text } from '../../parts/basics';
import { ExplainLink } from '../../parts/explain-link';
import { More } from '../../parts/table';
import { AlertLabels, AlertState, Annotations, MutedBy, State } from './alert-parts';
import { useReadOnlyReason } from './notices';
import { ruleParams } from './rule-key';
import { EditLink, Expression } from './rules';

const ALERTS_FIRST = 10;
const ALERTS_MORE = 100;

export function RuleCard({
  group,
  rule,
  alerting,
  onSilence,
}: GroupRule & { alerting?: Alerting; onSilence(labels: Labels): void }) {
  const { link, path, range } = useView();
  const [shown, setShown] = useState(ALERTS_FIRST);
  const maySilence = !useReadOnlyReason() && Boolean(alerting?.alertmanagers);
  const alerts = rule.alerts ?? [];
  const about = [group.tenant, group.name, rule.duration && `for ${seconds(rule.duration)}`]
    .filter(Boolean)
    .join(' · ');
  return (
    <Card
      label={`Alert ${rule.name}`}
      title={
        <>
          <State state={rule.state} /> <Text value={rule.name} />
        </>
      }
      tools={
        <div class="tools small rule-tools">
          <span class="dim">
            <Text value={about} />
          </span>
          {path !== 'ui/alert' && rule.query && (
            <a class="button" href={link('ui/alert', ruleParams({ group, rule }))}>
              Graph and history
            </a>
          )}
          {path === 'ui/alert' && alerts.length === 0 && (
            <ExplainLink subject={{ alert: rule.name, tenant: group.tenant, ...range }} />
          )}
          {rule.query && <EditLink group={group} rule={rule} />}
        </div>
      }
    >
      {rule.query && <Expression group={group} rule={rule} />}
      {alerts.length > 0 && (
        <ul class="alert-list">
          {alerts.slice(0, shown).map((alert) => (
            <AlertItem
              key={labelsKey(alert.labels)}
              alert={alert}
              subject={{ ...alertSubject(rule.name, alert.labels), tenant: group.tenant, from: '', to: '' }}
              alerting={alerting}
              unit={unitOfQuery(group.signal, rule.query)}
              onSilence={maySilence ? onSilence : undefined}
            />
          ))}
        </ul>
      )}
      {alerts.length === 0 && path === 'ui/alert' && <Annotations annotations={rule.annotations ?? {}} />}
      <More hidden={alerts.length - shown} onClick={() => setShown(shown + ALERTS_MORE)} />
    </Card>
  );
}

function AlertItem({
  alert,
  subject,
  unit,
  alerting,
  onSilence,
}: {
  alert: Alert;
  subject: Subject;
  unit: Unit;
  alerting?: Alerting;
  onSilence?(labels: Labels): void;
}) {
  const { link } = useView();
  const isSilenced = Boolean(alerting?.mutingOf(alert.labels)?.silenced_by.length);
  return (
    <li>
      <div class="tools small">
        <AlertState alert={alert} alerting={alerting} />
        <span class="dim">
          started <Ago timeMs={Date.parse(alert.activeAt)} /> · value {inUnit(Number(alert.value), unit)}
        </span>
        <ExplainLink subject={subject} />
        {isSilenced && (
          <a class="button" href={link('ui/silences')}>
            Show silences
          </a>
        )}
        {!isSilenced && onSilence && (
          <button type="button" onClick={() => onSilence(alert.labels)}>
            Silence
          </button>
        )}
      </div>
      <Annotations annotations={alert.annotations} />
      <AlertLabels labels={alert.labels} />
      <MutedBy alert={alert} alerting={alerting} />
    </li>
  );
}
