// Failed and slow traces, each shown by its span in one service.
import { slowSpans } from '../../api/span-figures';
import { type SpanHit, searchSpans } from '../../api/traces';
import { dateTime, seconds } from '../../core/format';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { type Links, podAttribute, podField } from '../../model/links';
import { EXCEPTION, FAILED, narrowed, spansOf } from '../../model/traceql';
import { Card, Result, Text } from '../../parts/basics';
import { Table } from '../../parts/table';

const TRACES = 6;
/** A search finds the newest traces. The slowest of this many are shown. */
const SLOW_CANDIDATES = 100;

export function FailedTraces({ service, links }: { service: string; links?: Links }) {
  const { link } = useView();
  const query = narrowed(spansOf(service), FAILED);
  const fields = ['statusMessage', EXCEPTION, podField(links)];
  const loaded = useLoad([query, fields], (ask) => searchSpans(ask, query, fields, TRACES));
  return (
    <Card title="Failed traces" tools={<a href={link('ui/traces', { q: query })}>All</a>}>
      <Result of={loaded}>{(spans) => <Spans spans={spans} links={links} isFailed />}</Result>
    </Card>
  );
}

/** Leaves out failed requests, because timeouts would make this list a copy of the other one. */
export function SlowTraces({ requests, links }: { requests: string; links?: Links }) {
  const { link } = useView();
  const good = narrowed(requests, 'status != error');
  const fields = [podField(links)];
  const loaded = useLoad([good, fields], async (ask) => {
    const { minSeconds, condition } = await slowSpans(ask, good);
    const query = narrowed(good, condition);
    const spans = await searchSpans(ask, query, fields, SLOW_CANDIDATES);
    return { query, minSeconds, spans: spans.sort((a, b) => b.seconds - a.seconds).slice(0, TRACES) };
  });
  const all = loaded.data && <a href={link('ui/traces', { q: loaded.data.query, sort: 'slowest' })}>All</a>;
  return (
    <Card title="Slow traces" tools={all}>
      <Result of={loaded}>
        {({ spans, minSeconds }) => (
          <>
            <Spans spans={spans} links={links} />
            {spans.length > 0 && (
              <p class="dim">Recent requests that did not fail and took {seconds(minSeconds)} or more.</p>
            )}
          </>
        )}
      </Result>
    </Card>
  );
}

/** The link to a failed trace names no span, so the trace opens on its deepest failed one. */
function Spans({ spans, links, isFailed }: { spans: SpanHit[]; links?: Links; isFailed?: boolean }) {
  const { link, utc } = useView();
  const summary = ({ traceId, id, name, attributes }: SpanHit) => (
    <>
      <span class="group-name">
        <a class="strong" href={link(`ui/trace/${traceId}`, isFailed ? {} : { span: id })}>
          <Text value={name || '(no name)'} max={100} />
        </a>
        <span class="dim">
          <Text value={attributes[podAttribute(links)] ?? ''} max={80} />
        </span>
      </span>
      <span class="error-text">
        <Text value={attributes.statusMessage || attributes['exception.message'] || ''} />
      </span>
    </>
  );
  return (
    <Table
      rows={spans}
      empty="No trace matches in this range."
      columns={[
        { name: 'Span', look: 'wide', cell: summary },
        { name: 'Start', look: 'number minor', cell: ({ startMs }) => dateTime(startMs, utc).slice(11) },
        { name: 'Duration', look: 'number', cell: (span) => seconds(span.seconds) },
      ]}
    />
  );
}
