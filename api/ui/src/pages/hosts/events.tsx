// The Kubernetes events of a pod or a node.
import { queryLines } from '../../api/logs';
import { count, dateTime } from '../../core/format';
import { useLoad } from '../../core/load';
import { msOfNs } from '../../core/range';
import { useView } from '../../core/view';
import { type EventObject, eventsOf, eventsQuery, type KubernetesEvent } from '../../model/events';
import { Badge, Card, Result, Text } from '../../parts/basics';
import { type Column, Table } from '../../parts/table';

const LINES_MAX = 500;
const FIRST = 10;

export function Events({ object }: { object: EventObject }) {
  const { link, utc } = useView();
  const query = eventsQuery(object);
  const lines = useLoad([query], (ask) => queryLines(ask, { query, limit: LINES_MAX }));
  const events = eventsOf(object, lines.data ?? []);
  if (!lines.error && events.length === 0) {
    const saysSo = lines.data && object.kind === 'Pod';
    return saysSo ? <p class="dim footnote">No Kubernetes event of this pod is stored in this range.</p> : null;
  }
  const columns: Column<KubernetesEvent>[] = [
    {
      name: 'Last seen',
      cell: ({ line }) => (
        <a class="event-time" href={link('ui/logs', { q: query, line: line.id })}>
          {dateTime(msOfNs(line.timeNs), utc)}
        </a>
      ),
    },
    {
      name: 'Event',
      look: 'wide',
      cell: ({ type, reason, message }) => (
        <span class="event">
          <Badge tone={type === 'Warning' ? 'warn' : 'plain'}>
            {type === 'Warning' && 'Warning: '}
            <Text value={reason} max={40} />
          </Badge>{' '}
          <Text value={message} max={1100} />
        </span>
      ),
    },
    { name: 'Count', look: 'number', cell: (event) => count(event.count) },
  ];
  return (
    <Card title="Events" tools={<a href={link('ui/logs', { q: query })}>All</a>}>
      <Result of={lines}>
        {({ length }) => (
          <>
            <Table rows={events} columns={columns} first={FIRST} />
            {length >= LINES_MAX && <p class="dim footnote">These events are from the newest {LINES_MAX} lines.</p>}
          </>
        )}
      </Result>
    </Card>
  );
}
