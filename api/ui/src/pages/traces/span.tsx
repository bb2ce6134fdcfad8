// One span in full, with its links to lines and metrics.
import { here } from '../../core/address';
import { seconds } from '../../core/format';
import { useView } from '../../core/view';
import { type Links, originOfSpan } from '../../model/links';
import { attributesOf, hexOf } from '../../model/otlp';
import { eventsOf, type Span, type Trace } from '../../model/trace';
import { Notices, Pairs, Text } from '../../parts/basics';
import { Exception } from '../../parts/exception';
import { RelatedLinks } from '../../parts/related';
import { SidePanel } from '../../parts/side';

/** Value of the parameter `span` for closed details. Without the parameter, a failed trace opens on its cause. */
export const NO_SPAN = 'none';

export function SpanDetails({
  trace,
  span,
  links,
  linesHref,
}: {
  trace: Trace;
  span: Span;
  links?: Links;
  linesHref?: string;
}) {
  const { link } = useView();
  const { wire } = span;
  const startMs = trace.range.startMs + Math.floor(span.offsetNs / 1e6);
  const range = { startMs, endMs: startMs + Math.ceil(Math.max(0, span.durationNs) / 1e6) };
  const since = (timeNs = trace.startNs) => seconds(Number(BigInt(timeNs) - BigInt(trace.startNs)) / 1e9);
  const { exceptions, events } = eventsOf(span);
  const status = wire.status?.message ?? '';
  // Libraries copy the message of an exception into the status, with or without its type.
  const isStatusShown = exceptions.some(({ type, message }) =>
    ['', type, message, `${type}: ${message}`].includes(status),
  );
  const facts = {
    service: span.service,
    duration: `${seconds(span.durationNs / 1e9)}, ${seconds(span.selfNs / 1e9)} on its own`,
    start: `${since(wire.startTimeUnixNano)} into the trace`,
    kind: String(wire.kind ?? 'unspecified')
      .replace('SPAN_KIND_', '')
      .toLowerCase(),
    id: span.id,
  };
  return (
    <SidePanel
      label="Details of the span"
      title={<Text value={span.name} max={200} />}
      closeHref={here({ span: NO_SPAN })}
    >
      {exceptions.map((exception, index) => (
        <Exception key={index} {...exception} />
      ))}
      <Notices
        tone="bad"
        texts={[span.failed && !isStatusShown ? status || 'The span has the status error.' : undefined]}
      />
      <Notices tone="warn" texts={span.faults} />
      <div class="tools small">
        {linesHref && (
          <a class="button primary" href={linesHref}>
            Logs of the trace
          </a>
        )}
        {links && <RelatedLinks links={links} origin={originOfSpan(links, span.resource)} range={range} />}
        {span.durationNs > 0 && (
          <a class="button" href={here({ zoom: span.id })}>
            Zoom in
          </a>
        )}
      </div>
      <Pairs labels={facts} />
      {wire.attributes && (
        <>
          <h3>Attributes</h3>
          <Pairs labels={attributesOf(wire.attributes)} />
        </>
      )}
      {events.map((event, index) => (
        <div key={index}>
          <h3>
            Event at {since(event.timeUnixNano)}: <Text value={event.name} />
          </h3>
          <Pairs labels={event.attributes} />
        </div>
      ))}
      {wire.links && <h3>Linked traces</h3>}
      {wire.links?.map(({ traceId, spanId }, index) => (
        <a key={index} href={link(`ui/trace/${hexOf(traceId)}`, { span: hexOf(spanId) })}>
          <code>{hexOf(traceId)}</code>
        </a>
      ))}
      <h3>Resource</h3>
      <Pairs labels={span.resource} />
    </SidePanel>
  );
}
