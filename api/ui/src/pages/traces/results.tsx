// The results of a search: its charts, and below them a list, groups or a comparison.
import type { TraceHit } from '../../api/traces';
import { here } from '../../core/address';
import { counted, dateTime, seconds } from '../../core/format';
import type { Loaded } from '../../core/load';
import { useParam, useView } from '../../core/view';
import type { Cell } from '../../model/heat';
import { queryOfForm, type SearchForm } from '../../model/traceql';
import { Card, Notice, Result, Tabs } from '../../parts/basics';
import { Choice } from '../../parts/forms';
import { Comparison } from './comparison';
import { Groups } from './groups';
import { SpanCharts } from './span-charts';
import { TraceTable } from './trace-table';

const VIEWS = [
  ['', 'List'],
  ['groups', 'Groups'],
  ['failed', 'Failed vs. good'],
  ['slow', 'Slow vs. fast'],
] as const;

interface Props {
  query: string;
  form?: SearchForm;
  hits: Loaded<TraceHit[]>;
  limit: number;
  /** Cell of the heat map to which the hits are narrowed. */
  cell?: Cell;
}

export function Results(props: Props) {
  const { query, form, hits, cell } = props;
  const asked = useParam('show');
  const [shown] = VIEWS.find(([id]) => id === asked) ?? VIEWS[0];
  if (hits.error) return <List {...props} />;
  const tabs = VIEWS.map(([id, name]) => ({ name, href: here({ show: id, cell: '' }), current: id === shown }));
  return (
    <>
      <SpanCharts query={query} cell={cell} />
      <Tabs label="Results" tabs={tabs} />
      {shown === '' && <List {...props} />}
      {shown === 'groups' && <Groups query={query} />}
      {/* The form's status would leave one side empty. */}
      {shown === 'failed' && (
        <Comparison query={form ? queryOfForm({ ...form, status: '' }) : query} selection="failed" />
      )}
      {shown === 'slow' && <Comparison query={query} selection="slow" />}
    </>
  );
}

function List({ form, hits, limit, cell }: Props) {
  const { params, utc } = useView();
  const tools = (
    <>
      <Choice
        parameter="sort"
        label="Order"
        options={[
          ['', 'Newest first'],
          ['slowest', 'Slowest first'],
        ]}
      />
      <Choice
        parameter="limit"
        label="Max traces"
        options={[
          ['', 'Up to 50'],
          ['200', 'Up to 200'],
          ['1000', 'Up to 1,000'],
        ]}
      />
    </>
  );
  return (
    <>
      {cell && (
        <Notice tone="info">
          Only traces with a span of {seconds(cell.low)} to {seconds(cell.high)}, between {dateTime(cell.startMs, utc)}{' '}
          and {dateTime(cell.endMs, utc)}. <a href={here({ cell: '' })}>Show all</a>
        </Notice>
      )}
      <Result of={hits} parameter={form ? undefined : 'q'}>
        {(found) => (
          <Card
            label="Traces"
            title={`${found.length < limit ? '' : 'Newest '}${counted(found.length, 'trace')}`}
            tools={tools}
          >
            <TraceTable hits={found} slowestFirst={params.get('sort') === 'slowest'} />
          </Card>
        )}
      </Result>
    </>
  );
}
