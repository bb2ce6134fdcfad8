// Active and pending silences of the chosen tenants.
import { type Alerting, expireSilence, type Matcher, type Silence, useAlerting } from '../../api/alerting';
import { nowMs } from '../../core/clock';
import { counted, dateTime } from '../../core/format';
import { useAction } from '../../core/load';
import { quoted } from '../../core/quote';
import { reload, useView } from '../../core/view';
import { Badge, Card, Empty, Notices, Result, Text } from '../../parts/basics';
import { Confirm, Filter, useFilter } from '../../parts/forms';
import { Paged } from '../../parts/table';
import { DeliveryNotice, ReadOnlyHint, useReadOnlyReason } from './notices';
import { useSilenceDialog } from './silence-dialog';

function matcherText({ name, value, isRegex, isEqual = true }: Matcher): string {
  const [equal, unequal] = isRegex ? ['=~', '!~'] : ['=', '!='];
  return `${name}${isEqual ? equal : unequal}${quoted(value)}`;
}

export function SilencesPage() {
  const loaded = useAlerting();
  const matches = useFilter('search');
  const { dialog, open } = useSilenceDialog();
  const mayAdd = !useReadOnlyReason() && Boolean(loaded.data?.[0]?.alertmanagers);
  const shown = (loaded.data ?? [])
    .flatMap((alerting) => alerting.silences.map((silence) => ({ alerting, silence })))
    .filter(({ silence }) => matches(silence.comment, silence.created_by, ...silence.matchers.map(matcherText)))
    .sort((a, b) => a.silence.ends_ms - b.silence.ends_ms);
  return (
    <>
      {loaded.data && <DeliveryNotice of={loaded} />}
      <div class="tools">
        <Filter parameter="search" label="Filter silences" />
        {mayAdd && (
          <button type="button" onClick={() => open({ alertname: '' })}>
            New silence
          </button>
        )}
        <ReadOnlyHint />
      </div>
      <Result of={loaded}>
        {() =>
          shown.length === 0 ? (
            <Empty>
              {loaded.data?.some(({ problem }) => problem)
                ? 'The silences cannot be read without an Alertmanager.'
                : 'No silences to show. A silence stops the notifications of matching alerts for a time.'}
            </Empty>
          ) : (
            <Paged items={shown}>
              {(item) => <SilenceCard key={item.alerting.tenant + item.silence.id} {...item} />}
            </Paged>
          )
        }
      </Result>
      {dialog}
    </>
  );
}

function SilenceCard({ alerting: { tenant, alerts }, silence }: { alerting: Alerting; silence: Silence }) {
  const { utc } = useView();
  const action = useAction();
  const mayExpire = !useReadOnlyReason();
  const silenced = alerts.filter((alert) => alert.silenced_by.includes(silence.id)).length;
  const isPending = silenced === 0 && silence.starts_ms > nowMs();
  const expire = () => action.run(() => expireSilence(tenant, silence.id).then(reload));
  return (
    <Card
      label={`Silence ${silence.comment}`}
      title={
        <>
          <Badge tone={isPending ? 'plain' : 'info'}>{isPending ? 'pending' : 'active'}</Badge>{' '}
          <Text value={silence.comment} max={1000} />
        </>
      }
      tools={mayExpire && <Confirm name="Expire" question="Expire it now?" onConfirm={expire} />}
    >
      <div class="chips">
        {silence.matchers.map(matcherText).map((text) => (
          <span class="chip" key={text}>
            <Text value={text} />
          </span>
        ))}
      </div>
      <p class="dim">
        {tenant} · by <Text value={silence.created_by} /> · {dateTime(silence.starts_ms, utc)} to{' '}
        {dateTime(silence.ends_ms, utc)} · silences {counted(silenced, 'alert')}
      </p>
      <Notices tone="bad" texts={[action.error]} />
    </Card>
  );
}
