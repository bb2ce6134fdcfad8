// LogQL: lines with their volume and fields, patterns, a live tail, or the graph of a metric query.
import { queryLines, queryLogMetrics } from '../../api/logs';
import { here } from '../../core/address';
import { nowMs } from '../../core/clock';
import { counted } from '../../core/format';
import { HttpError } from '../../core/http';
import { useLoad } from '../../core/load';
import { msOfNs, resolve, textOf } from '../../core/range';
import { submit, useParam, useView } from '../../core/view';
import type { Line } from '../../model/line';
import { isLinesQuery, queryOfInput } from '../../model/logql';
import { unitOfLogql } from '../../model/units';
import { Card, Notices, Result, Tabs } from '../../parts/basics';
import { ExplainLink } from '../../parts/explain-link';
import { Choice } from '../../parts/forms';
import { QueryHistory } from '../../parts/history';
import { Partners } from '../../parts/partners';
import { QueryInput } from '../../parts/query';
import { AlertOnQuery } from '../alerts/alert-on-query';
import { SeriesView } from '../metrics/series';
import { WrapChoice } from './columns';
import { CountedRange, useFixedRange } from './counted';
import { Downloads } from './download';
import { LineBrowser } from './lines';
import { LiveLines } from './live';
import { Patterns } from './patterns';
import { Search } from './search';
import { Volume } from './volume';

const LIMIT_DEFAULT = 1000;
/** A node gives no more lines unless the limit logs.max_entries_limit_per_query is raised. */
const LIMIT_MAX = 5000;
const TABS = [
  ['', 'Logs'],
  ['patterns', 'Patterns'],
  ['live', 'Live tail'],
] as const;

const withQuery = (q: string) => ({ q, line: '', around: '' });

export function LogsPage() {
  const query = queryOfInput(useParam('q'));
  const askedTab = useParam('tab');
  const tab = TABS.find(([id]) => id === askedTab)?.[0] ?? '';
  const forward = useParam('order') === 'oldest';
  const askedLimit = Number(useParam('limit') || LIMIT_DEFAULT);
  const isLimit = Number.isInteger(askedLimit) && askedLimit > 0 && askedLimit <= LIMIT_MAX;
  // The other tabs ask for one line, because only this request names the place of an error in the query.
  const limit = tab ? 1 : isLimit ? askedLimit : LIMIT_DEFAULT;
  const givesLines = isLinesQuery(query);
  const lines = useLoad([query, limit, forward], (ask) => queryLines(ask, { query, limit, forward }), {
    skip: !givesLines,
  });
  const graph = useLoad([query], (ask) => queryLogMetrics(ask, query), { skip: givesLines });
  const answer = givesLines ? lines : graph;
  const isRefused = lines.error instanceof HttpError && !lines.error.isPassing;
  return (
    <CountedRange.Provider value={useFixedRange(query)}>
      <Card label="Query">
        <QueryInput
          language="LogQL"
          query={query}
          answer={answer}
          onRun={(text) => submit(withQuery(queryOfInput(text)))}
        >
          <QueryHistory language="logql" answered={answer.data && query} hrefOf={(text) => here(withQuery(text))} />
          <ExplainLink subject={{ logql: query }} />
          <AlertOnQuery language="logql" query={query} />
        </QueryInput>
        <Notices tone="bad" texts={[isLimit ? undefined : 'The parameter “limit” must be a number from 1 to 5,000.']} />
        {givesLines && <Search query={query} />}
        <Result of={graph} parameter="q">
          {(frame) => (
            <SeriesView frame={frame} subject={{ logql: query }} parameter="series" unit={unitOfLogql(query)} />
          )}
        </Result>
        {givesLines && !isRefused && <Volume query={query} />}
      </Card>
      {givesLines && (
        <div class="bar">
          <Tabs
            label="Form of the answer"
            tabs={TABS.map(([id, name]) => ({ name, href: here({ tab: id, line: '' }), current: id === tab }))}
          />
          {!tab && lines.data && <LineTools lines={lines.data} isFull={lines.data.length >= limit} forward={forward} />}
          {!tab && Boolean(lines.data?.length) && <Partners language="logql" query={query} />}
        </div>
      )}
      {givesLines && (!tab || isRefused) && (
        <Result of={lines} parameter="q">
          {(found) => <LineBrowser query={query} lines={found} />}
        </Result>
      )}
      {givesLines && !isRefused && tab === 'patterns' && <Patterns query={query} />}
      {givesLines && !isRefused && tab === 'live' && <LiveLines query={query} />}
    </CountedRange.Provider>
  );
}

function LineTools({ lines, isFull, forward }: { lines: Line[]; isFull: boolean; forward: boolean }) {
  const { range } = useView();
  const lastMs = msOfNs(lines.at(-1)?.timeNs ?? '0');
  const { startMs, endMs } = resolve(range, nowMs());
  const rest = forward ? { startMs: lastMs, endMs } : { startMs, endMs: lastMs + 1 };
  return (
    <>
      <span class="dim">{counted(lines.length, 'line')}</span>
      {isFull && rest.endMs > rest.startMs && (
        <a class="button" href={here({ ...textOf(rest), line: '' })}>
          {forward ? 'Newer logs' : 'Older logs'}
        </a>
      )}
      <Choice
        parameter="order"
        label="Order"
        options={[
          ['', 'Newest first'],
          ['oldest', 'Oldest first'],
        ]}
      />
      <Choice
        parameter="limit"
        label="Max lines"
        options={[
          ['100', 'Up to 100'],
          ['', 'Up to 1,000'],
          ['5000', 'Up to 5,000'],
        ]}
      />
      <WrapChoice />
      <Downloads lines={lines} />
    </>
  );
}
