// State, labels and annotations of one alert.
import '../../styles/alerts.css';
import type { Alerting } from '../../api/alerting';
import type { Alert } from '../../api/rules';
import { dateTime } from '../../core/format';
import type { Labels } from '../../core/quote';
import { useView } from '../../core/view';
import { isWebUrl } from '../../model/rule-draft';
import { Badge, Chips, Text, type Tone } from '../../parts/basics';

const TONES = new Map<string, Tone>([
  ['firing', 'bad'],
  ['pending', 'warn'],
  ['inactive', 'good'],
  ['resolved', 'good'],
]);

export const State = ({ state = 'unknown' }: { state?: string }) => (
  <Badge tone={TONES.get(state) ?? 'plain'}>
    <Text value={state} max={20} />
  </Badge>
);

export function AlertState({ alert, alerting }: { alert: Alert; alerting?: Alerting }) {
  const muting = alerting?.mutingOf(alert.labels);
  if (!muting) return <State state={alert.state} />;
  return (
    <>
      {muting.silenced_by.length > 0 && <State state="silenced" />} {muting.inhibited && <State state="inhibited" />}
    </>
  );
}

/** The reasons why the Alertmanager sends no notification for an alert. */
export function MutedBy({ alert, alerting }: { alert: Alert; alerting?: Alerting }) {
  const muting = alerting?.mutingOf(alert.labels);
  const { utc } = useView();
  const reason = (id: string) => {
    const silence = alerting?.silences.find((one) => one.id === id);
    if (!silence) return 'Silenced at the Alertmanager, by a silence that is not limited to this tenant.';
    return (
      <>
        Silenced by <Text value={silence.created_by} /> until {dateTime(silence.ends_ms, utc)}:{' '}
        <Text value={silence.comment} />
      </>
    );
  };
  return (
    <>
      {muting?.silenced_by.map((id) => (
        <p key={id} class="dim">
          {reason(id)}
        </p>
      ))}
      {muting?.inhibited && <p class="dim">The Alertmanager sends no notification while a related alert fires.</p>}
    </>
  );
}

export const AlertLabels = ({ labels: { alertname: _, ...labels } }: { labels: Labels }) => <Chips labels={labels} />;

export function Annotations({ annotations: { summary, ...others } }: { annotations: Labels }) {
  const content = (text: string) => {
    const shown = <Text value={text} max={1000} />;
    return isWebUrl(text) ? (
      <a href={text.trim()} target="_blank" rel="noreferrer">
        {shown}
      </a>
    ) : (
      shown
    );
  };
  return (
    <>
      {summary && <p>{content(summary)}</p>}
      {Object.entries(others).map(([name, text]) => (
        <p key={name}>
          <span class="dim">
            <Text value={name} />:
          </span>{' '}
          {content(text)}
        </p>
      ))}
    </>
  );
}
