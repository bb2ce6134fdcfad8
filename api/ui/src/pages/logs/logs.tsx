// LogQL: lines with their volume and fields, patterns, a live tail, or the graph of a metric query.
import { useState } from 'preact/hooks';
import { LIMIT_MAX, SAME_TIME_MAX } from '../../api/log-pages';
import { queryLogMetrics } from '../../api/logs';
import { here } from '../../core/address';
import { count, counted } from '../../core/format';
import { HttpError } from '../../core/http';
import { useLoad } from '../../core/load';
import { submit, useParam } from '../../core/view';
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
import { PageLinks, type ShownPage, usePage } from './paging';
import { Patterns } from './patterns';
import { Search } from './search';
import { Volume } from './volume';

const LIMIT_DEFAULT = 1000;
const CUT = `The pages have shown ${count(SAME_TIME_MAX)} lines of one nanosecond, and leave out any further ones. Add a filter to see them.`;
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
  const lines = usePage(query, limit, forward, !givesLines);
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
        {givesLines && (
          <Search query={query}>
            <OptionsButton />
          </Search>
        )}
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
          {!tab && lines.data && <LineTools query={query} page={lines.data} forward={forward} />}
        </div>
      )}
      {givesLines && (!tab || isRefused) && (
        <Result of={lines} parameter="q">
          {(page) => (
            <>
              <Notices tone="warn" texts={[page.isCut ? CUT : undefined]} />
              <LineBrowser
                query={query}
                lines={page.lines}
                pageKey={JSON.stringify(page.after)}
                empty={page.after && 'No more lines in this range.'}
              />
            </>
          )}
        </Result>
      )}
      {givesLines && !isRefused && tab === 'patterns' && <Patterns query={query} />}
      {givesLines && !isRefused && tab === 'live' && <LiveLines query={query} />}
    </CountedRange.Provider>
  );
}

/** On a phone, the styles hide the less used controls until this button is pressed. */
function OptionsButton() {
  const [isOpen, setOpen] = useState(false);
  return (
    <button type="button" class="phone log-options" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
      Options
    </button>
  );
}

function LineTools({ query, page, forward }: { query: string; page: ShownPage; forward: boolean }) {
  const { lines } = page;
  return (
    <>
      <span class="dim">{counted(lines.length, 'line')}</span>
      <PageLinks page={page} forward={forward} />
      <span class="optional controls">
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
        <Downloads lines={lines} forward={forward} />
        {lines.length > 0 && <Partners language="logql" query={query} />}
      </span>
    </>
  );
}
