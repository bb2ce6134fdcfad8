// Advice for a tenant that sends no exceptions, or sends them in only one signal.
import { useOverview } from '../../api/overview';
import { here } from '../../core/address';
import { useView } from '../../core/view';
import type { ErrorGroup } from '../../model/error-groups';
import { FAILED } from '../../model/traceql';
import { Card, Text } from '../../parts/basics';

function useSignals(): { hasSpans: boolean; hasLines: boolean } {
  const names = useView().tenant.split('|');
  const chosen = useOverview()?.tenants.filter(({ name }) => names.includes(name)) ?? [];
  return { hasSpans: chosen.some(({ spans }) => spans > 0), hasLines: chosen.some(({ lines }) => lines > 0) };
}

const SetUp = () => <a href={useView().link('', { send: 'sdk' })}>Set up OpenTelemetry</a>;

export function NoExceptions({ service }: { service: string }) {
  const { link } = useView();
  const { hasSpans, hasLines } = useSignals();
  return (
    <Card title="No exceptions in this range">
      {service && (
        <p>
          This page shows only the service <Text value={service} max={80} />.{' '}
          <a href={here({ service: '' })}>Show all services</a>
        </p>
      )}
      <p>Trine finds exceptions in spans and in logs. One of the two is enough.</p>
      <div class="charts pair error-advice">
        <section>
          <h3>{hasSpans ? 'Spans' : 'Spans: this tenant has none'}</h3>
          <p>
            Send spans with an event that has <code>exception.type</code>, <code>exception.message</code> and{' '}
            <code>exception.stacktrace</code>. OpenTelemetry’s automatic instrumentation records it for each exception
            that ends a request.
          </p>
          <p>{hasSpans ? <a href={link('ui/traces', { q: `{ ${FAILED} }` })}>Look for failed spans</a> : <SetUp />}</p>
        </section>
        <section>
          <h3>{hasLines ? 'Logs' : 'Logs: this tenant has none'}</h3>
          <p>
            Send log lines with the same three names as attributes, or as fields in JSON or logfmt. The fields{' '}
            <code>error.type</code> and <code>err.type</code> work too, beside a stack trace. A stack trace in plain
            text is not counted.
          </p>
          <p>
            {hasLines ? <a href={link('ui/logs', { q: 'exception' })}>Search the logs for “exception”</a> : <SetUp />}
          </p>
        </section>
      </div>
    </Card>
  );
}

/** The state of tenants may lag behind the answers, so the groups count too. */
export function MissingSignal({ groups }: { groups: ErrorGroup[] }) {
  const { hasSpans, hasLines } = useSignals();
  const lacksSpans = !hasSpans && !groups.some(({ counts }) => counts.spans);
  const lacksLines = !hasLines && !groups.some(({ counts }) => counts.metadata || counts.fields);
  if (!lacksSpans && !lacksLines) return null;
  return (
    <p class="dim error-note">
      {lacksSpans
        ? 'This tenant has no spans. Send them to get example traces.'
        : 'This tenant has no logs. Send them to see the exceptions that no span records.'}{' '}
      <SetUp />
    </p>
  );
}
