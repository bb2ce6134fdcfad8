// Search for traces by a form or by TraceQL, and the service graph.
import { searchTraces, spanMetricsRange } from '../../api/traces';
import { go, here } from '../../core/address';
import { counted, messageOf } from '../../core/format';
import { useLoad } from '../../core/load';
import { stepMsOf } from '../../core/range';
import { submit, useView } from '../../core/view';
import { asTraceId } from '../../model/links';
import { FORM_FIELDS, isMetricsQuery, queryOfForm, type SearchForm } from '../../model/traceql';
import { Card, Notices, Result, Tabs } from '../../parts/basics';
import { Choice } from '../../parts/forms';
import { QueryInput } from '../../parts/query';
import { SeriesView } from '../metrics/series';
import { SearchFields } from './search-form';
import { ServiceGraph } from './service-graph';
import { TraceTable } from './trace-table';

const LIMIT_DEFAULT = 50;
const POINTS = 120;
/** Shorter texts in hex may be numbers. */
const ID_LENGTH_LEAST = 12;

function formQuery(form: SearchForm): { query: string; fault?: string } {
  try {
    return { query: queryOfForm(form) };
  } catch (error) {
    return { query: '', fault: messageOf(error) };
  }
}

export function TracesPage() {
  const { params } = useView();
  const form = Object.fromEntries(FORM_FIELDS.map((name) => [name, params.get(name) ?? ''])) as SearchForm;
  const ofForm = formQuery(form);
  const tab = params.get('tab') ?? (params.has('q') ? 'traceql' : 'form');
  const tabs = [
    { name: 'Search', href: here({ tab: '', q: '' }), current: tab !== 'traceql' && tab !== 'graph' },
    { name: 'TraceQL', href: here({ tab: 'traceql', q: params.get('q') ?? ofForm.query }), current: tab === 'traceql' },
    { name: 'Service graph', href: here({ tab: 'graph' }), current: tab === 'graph' },
  ];
  return (
    <>
      <Tabs label="Way to search" tabs={tabs} />
      {tab === 'graph' && <ServiceGraph />}
      {tab === 'traceql' && <Search query={params.get('q')?.trim() || '{ }'} />}
      {tabs[0]?.current && <Search query={ofForm.query} form={form} fault={ofForm.fault} />}
    </>
  );
}

function Search({ query, form, fault }: { query: string; form?: SearchForm; fault?: string }) {
  const { params, link } = useView();
  const askedLimit = Number(params.get('limit') ?? LIMIT_DEFAULT);
  const isLimit = Number.isInteger(askedLimit) && askedLimit > 0;
  const limit = isLimit ? askedLimit : LIMIT_DEFAULT;
  const givesNumbers = isMetricsQuery(query);
  const hits = useLoad([query, limit], (ask) => searchTraces(ask, query, limit), { skip: !query || givesNumbers });
  const graph = useLoad([query], (ask) => spanMetricsRange(ask, query, stepMsOf(ask.range, POINTS)), {
    skip: !givesNumbers,
  });
  const run = (text: string) => {
    const id = text.trim().length >= ID_LENGTH_LEAST && asTraceId(text.trim());
    if (id) go(link(`ui/trace/${id}`));
    else submit({ q: text });
  };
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
        label="Most traces"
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
      <Card label="Query">
        {form ? (
          <SearchFields form={form} />
        ) : (
          <QueryInput language="TraceQL" query={query} answer={givesNumbers ? graph : hits} onRun={run} />
        )}
        <Notices tone="bad" texts={[fault, isLimit ? undefined : 'The parameter “limit” must be a number above 0.']} />
        <Result of={graph} parameter="q">
          {(frame) => <SeriesView frame={frame} parameter="series" />}
        </Result>
      </Card>
      <Result of={hits} parameter={form ? undefined : 'q'}>
        {(found) => (
          <Card label="Traces" title={counted(found.length, 'trace')} tools={tools}>
            <TraceTable hits={found} slowestFirst={params.get('sort') === 'slowest'} />
          </Card>
        )}
      </Result>
    </>
  );
}
