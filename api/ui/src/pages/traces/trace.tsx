// One trace: its summary, its waterfall, and the details of the selected span.
import { useMemo } from 'preact/hooks';
import { useLinks } from '../../api/links';
import { traceById } from '../../api/traces';
import { here } from '../../core/address';
import { counted, preciseTime, seconds } from '../../core/format';
import { useLoad } from '../../core/load';
import { useParam, useView } from '../../core/view';
import { asTraceId, traceLogsQuery } from '../../model/links';
import { failures, slowest, type Trace } from '../../model/trace';
import { Notice, Notices, Result, Text } from '../../parts/basics';
import { Filter } from '../../parts/forms';
import { linesAt } from '../../parts/related';
import { KeepButton } from '../usage/keep-trace';
import { NO_SPAN, SpanDetails } from './span';
import { Waterfall } from './waterfall';

export function TracePage() {
  const id = asTraceId(useView().path.slice('ui/trace/'.length));
  const loaded = useLoad([id], (ask) => traceById(ask, id ?? ''), { skip: !id, everyMs: 0 });
  if (!id) return <Notice tone="bad">The address has no trace id. An id has up to 32 digits in hex.</Notice>;
  return (
    <Result of={loaded}>
      {(trace) =>
        trace.spans.length > 0 ? (
          <TraceView trace={trace} />
        ) : (
          <Notice tone="info">
            No span of the trace <code>{id}</code> was found in this tenant. It may still be on its way, or it was not
            sampled, or it has expired.
          </Notice>
        )
      }
    </Result>
  );
}

function TraceView({ trace }: { trace: Trace }) {
  const { link, utc } = useView();
  const links = useLinks(trace.range.startMs);
  const spanId = useParam('span');
  const { slow, failed, faulty } = useMemo(
    () => ({
      slow: slowest(trace.spans),
      failed: failures(trace.spans),
      faulty: trace.spans.filter((span) => span.faults.length > 0),
    }),
    [trace],
  );
  const selected = useMemo(
    () => (spanId ? trace.spans.find((span) => span.id === spanId) : failed[0]),
    [trace, spanId],
  );
  const root = trace.spans.find((span) => !span.parentId) ?? trace.spans[0];
  const linesQuery = links.data && traceLogsQuery(links.data, trace.id, trace.services);
  const linesHref = linesQuery && link('ui/logs', { q: linesQuery, ...linesAt(trace.range) });
  const hrefOf = (span?: { id: string }) => here({ span: span?.id, fold: '', find: '' });
  // Each click leads to the next span of its kind.
  const next = (spans: typeof failed) => spans[(selected ? spans.indexOf(selected) + 1 : 0) % spans.length];
  return (
    <>
      <div class="heading">
        <div class="grow">
          <h2>
            <Text value={root?.service ?? ''} max={60} />{' '}
            <span class="dim">
              <Text value={root?.name ?? ''} max={120} />
            </span>
          </h2>
          <p class="dim">
            {preciseTime(trace.range.startMs, utc)} · <strong>{seconds(trace.durationNs / 1e9)}</strong> ·{' '}
            {counted(trace.spans.length, 'span')} · {counted(trace.services.length, 'service')} ·{' '}
            <code>{trace.id}</code>
          </p>
        </div>
        {failed.length > 0 && (
          <a class="button bad" href={hrefOf(next(failed))} title="Next failed span, from the deepest one up">
            {counted(failed.length, 'error')}
          </a>
        )}
        {faulty.length > 0 && (
          <a class="button warn" href={hrefOf(next(faulty))}>
            {counted(faulty.length, 'faulty span')}
          </a>
        )}
        <a class="button" href={hrefOf(slow)} title="The span that spends the most time on its own">
          Slowest span
        </a>
        <KeepButton id={trace.id} linesQuery={linesQuery} />
        <Filter parameter="find" label="Find spans" />
      </div>
      <Notices
        tone="warn"
        texts={[
          trace.hasRoot ? undefined : 'This trace has no root span. It may still be on its way.',
          spanId && spanId !== NO_SPAN && !selected
            ? 'The trace does not have the span in the parameter “span”.'
            : undefined,
          links.error?.message,
        ]}
      />
      <div class="split">
        <Waterfall trace={trace} selected={selected} slow={slow} />
        {selected && <SpanDetails trace={trace} span={selected} links={links.data} linesHref={linesHref} />}
      </div>
    </>
  );
}
