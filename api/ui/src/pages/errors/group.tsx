// One group of exceptions: its figures, its newest stack trace, its graphs and its examples.
import { countGroup, EXCEPTION_SOURCES, inWholeSeconds, timeBefore } from '../../api/error-counts';
import { type Example, groupExamples } from '../../api/error-examples';
import { groupTimeline, type Timeline } from '../../api/error-times';
import { RED } from '../../core/colors';
import { dateTime } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { textOf, widened } from '../../core/range';
import { useView } from '../../core/view';
import { type GroupKey, scopeOf, typeName } from '../../model/error-groups';
import { isOfLogs, searchQuery } from '../../model/error-queries';
import { Badge, Card, Empty, Notices, Result, Stat, Text } from '../../parts/basics';
import { Chart } from '../../parts/chart';
import { Exception } from '../../parts/exception';
import { type Column, Table } from '../../parts/table';
import { AlertOnQuery } from '../alerts/alert-on-query';
import { NONE } from '../traces/group-table';
import { CountingNote, countText, QueryText, SOURCE_NAMES, sourcesText } from './figures';

const LINE_MARGIN_MS = 1000;

async function load(ask: Ask, key: GroupKey) {
  const { counts, faults } = await countGroup(ask, [...EXCEPTION_SOURCES, 'traces'], key);
  const [timeline, examples] = await Promise.all([groupTimeline(ask, key, counts), groupExamples(ask, key, counts)]);
  return { counts, faults, timeline, examples };
}

async function loadIsNew(ask: Ask, key: GroupKey): Promise<boolean> {
  const { tallies, faults } = await countGroup({ ...ask, range: timeBefore(ask.range) }, EXCEPTION_SOURCES, key);
  return tallies.length === 0 && faults.length === 0;
}

export function GroupView({ groupKey: key }: { groupKey: GroupKey }) {
  const { link, utc } = useView();
  const loaded = useLoad([key], (ask) => load(inWholeSeconds(ask), key));
  const occurs = Boolean(loaded.data?.timeline.trends.length);
  const isNew = useLoad([key], (ask) => loadIsNew(inWholeSeconds(ask), key), { skip: !occurs, everyMs: 0 });
  const time = (timeMs?: number) => (timeMs ? dateTime(timeMs, utc) : NONE);
  return (
    <>
      <div class="heading error-heading" aria-busy={isNew.loading}>
        <div class="grow">
          <h2>
            <Text value={typeName(key) || 'Exception'} max={200} />{' '}
            {isNew.data && !isNew.loading && <Badge tone="bad">New</Badge>}
          </h2>
          <code>
            <Text value={key.pattern} max={1000} />
          </code>
        </div>
        {key.service && (
          <a class="button" href={link('ui/service', { service: key.service })}>
            Service <Text value={key.service} max={30} />
          </a>
        )}
        <a class="button" href={link('ui/errors')}>
          All errors
        </a>
      </div>
      <Result of={loaded}>
        {({ counts, faults, timeline, examples }) => (
          <>
            <Notices tone="bad" texts={faults} />
            {occurs ? (
              <>
                <div class="stats error-stats">
                  <Stat name="Count">{countText(counts, faults.length > 0)}</Stat>
                  <Stat name="Found in">{sourcesText(counts)}</Stat>
                  <Stat name="First in range">{time(timeline.firstMs)}</Stat>
                  <Stat name="Last in range">{time(timeline.lastMs)}</Stat>
                </div>
                <Newest examples={examples.flat()} />
                <Trends groupKey={key} trends={timeline.trends} />
                <Examples examples={examples[0] ?? []} />
                <CountingNote />
              </>
            ) : (
              faults.length === 0 && <Empty>This exception did not occur in this range. Choose a longer one.</Empty>
            )}
          </>
        )}
      </Result>
    </>
  );
}

const tracePath = ({ traceId }: Example): string => `ui/trace/${traceId}`;

function Newest({ examples }: { examples: Example[] }) {
  const { link } = useView();
  const example = examples.find(({ stack }) => stack) ?? examples[0];
  if (!example) return null;
  const trace = example.traceId && (
    <a class="button primary" href={link(tracePath(example), { span: example.span?.id })}>
      Open the trace
    </a>
  );
  return (
    <Card title="Stack trace" tools={trace}>
      <Exception type={example.type} message={example.message} stack={example.stack} />
      {!example.stack && <p class="dim">The newest examples have no stack trace. Send it as exception.stacktrace.</p>}
    </Card>
  );
}

function Trends({ groupKey, trends }: { groupKey: GroupKey; trends: Timeline['trends'] }) {
  const { link } = useView();
  return (
    <div class="charts pair">
      {trends.map(({ source, query, frame }) => {
        const [path, name] = isOfLogs(source) ? ['ui/logs', 'Show the lines'] : ['ui/traces', 'Show the traces'];
        const search = searchQuery(source, scopeOf(groupKey));
        // A rule on spans reads the span metrics, which know no exceptions.
        const tools = (
          <>
            <a href={link(path, { q: search })}>{name}</a>
            {isOfLogs(source) && <AlertOnQuery language="logql" query={search} />}
          </>
        );
        const red = { ...frame, series: frame.series.map((series) => ({ ...series, color: RED })) };
        return (
          <Card key={source} title={SOURCE_NAMES[source]} tools={tools}>
            <Chart frame={red} label={SOURCE_NAMES[source]} shape="bars" height={130} />
            <QueryText query={query} />
          </Card>
        );
      })}
    </div>
  );
}

function Examples({ examples }: { examples: Example[] }) {
  const { link, utc } = useView();
  const links = (example: Example) => {
    const { timeMs, traceId, span, line } = example;
    const around = textOf(widened({ startMs: timeMs, endMs: timeMs }, LINE_MARGIN_MS));
    return (
      <span class="tools nowrap">
        {line && <a href={link('ui/logs', { q: line.query, line: line.id, ...around })}>Line</a>}
        {traceId && <a href={link(tracePath(example), { span: span?.id })}>Trace</a>}
      </span>
    );
  };
  const summary = ({ message, span, origin: { pod, namespace, host } }: Example) => (
    <div class="error-name">
      <code>
        <Text value={message || '(no message)'} max={200} />
      </code>
      <span class="group-name dim">
        <Text value={span?.name ?? ''} max={80} />
        {(pod || host) && (
          <a href={pod ? link('ui/pod', { pod, namespace }) : link('ui/metrics', { host })}>
            <Text value={pod || host || ''} max={80} />
          </a>
        )}
      </span>
    </div>
  );
  const columns: Column<Example>[] = [
    { name: 'Message', look: 'wide', cell: summary },
    { name: 'Time', look: 'number minor', cell: ({ timeMs }) => dateTime(timeMs, utc) },
    { name: 'Open', look: 'number', cell: links },
  ];
  return (
    <Card title="Newest examples">
      <Table rows={examples} columns={columns} />
    </Card>
  );
}
