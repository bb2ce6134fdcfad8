// Search for traces by a form or by TraceQL, and the service graph.
import { searchTraces, spanMetricsRange } from '../../api/traces';
import { go, here } from '../../core/address';
import { messageOf } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { stepMsOf } from '../../core/range';
import { submit, useView } from '../../core/view';
import { cellCondition, parseCell } from '../../model/durations';
import { asTraceId } from '../../model/links';
import { unitOfTraceql } from '../../model/span-rule';
import { spansSubject } from '../../model/subject';
import { FORM_FIELDS, isMetricsQuery, narrowed, queryOfForm, type SearchForm } from '../../model/traceql';
import { Card, Notices, Result, Tabs } from '../../parts/basics';
import { ExplainLink } from '../../parts/explain-link';
import { Partners } from '../../parts/partners';
import { QueryInput } from '../../parts/query';
import { AlertOnQuery } from '../alerts/alert-on-query';
import { SeriesView } from '../metrics/series';
import { Results } from './results';
import { SearchFields } from './search-form';
import { ServiceGraph } from './service-graph';

const LIMIT_DEFAULT = 50;
const POINTS = 120;
/** Shorter texts in hex may be numbers. */
const ID_LENGTH_MIN = 12;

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
  const cell = parseCell(params.get('cell') ?? '');
  const search = (ask: Ask) =>
    cell
      ? searchTraces({ ...ask, range: cell }, narrowed(query, cellCondition(cell)), limit)
      : searchTraces(ask, query, limit);
  const hits = useLoad([query, limit, cell], search, { skip: !query || givesNumbers });
  const graph = useLoad([query], (ask) => spanMetricsRange(ask, query, stepMsOf(ask.range, POINTS)), {
    skip: !givesNumbers,
  });
  const run = (text: string) => {
    const id = text.trim().length >= ID_LENGTH_MIN && asTraceId(text.trim());
    if (id) go(link(`ui/trace/${id}`));
    else submit({ q: text, cell: '' });
  };
  const faults = [
    fault,
    isLimit ? undefined : 'The parameter “limit” must be a number above 0.',
    params.has('cell') && !cell ? 'The parameter “cell” is no cell of the heat map. Click one.' : undefined,
  ];
  return (
    <>
      <Card label="Query">
        {form ? (
          <SearchFields form={form} />
        ) : (
          <QueryInput language="TraceQL" query={query} answer={givesNumbers ? graph : hits} onRun={run} />
        )}
        {query && (
          <div class="bar">
            <ExplainLink subject={spansSubject(query)} />
            {givesNumbers && <AlertOnQuery language="traceql" query={query} />}
            {!givesNumbers && <Partners language="traceql" query={query} />}
          </div>
        )}
        <Notices tone="bad" texts={faults} />
        <Result of={graph} parameter="q">
          {(frame) => (
            <SeriesView frame={frame} subject={spansSubject(query)} parameter="series" unit={unitOfTraceql(query)} />
          )}
        </Result>
      </Card>
      {query && !givesNumbers && <Results query={query} form={form} hits={hits} limit={limit} cell={cell} />}
    </>
  );
}
