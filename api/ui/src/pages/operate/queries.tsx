// Queries that run on any node, with a button to stop each one.

import { useState } from 'preact/hooks';
import { type RunningQuery, useAdmin } from '../../api/admin';
import type { AdminQueries } from '../../api/documents';
import { seconds } from '../../core/format';
import { HttpError, send } from '../../core/http';
import { useAction } from '../../core/load';
import { reload } from '../../core/view';
import { Card, Notices, Result, Text } from '../../parts/basics';
import { Confirm, Filter, useFilter } from '../../parts/forms';
import { Table } from '../../parts/table';

const EVERY_MS = 1000;
const LANGUAGES: Record<string, string> = { promql: 'PromQL', logql: 'LogQL', traceql: 'TraceQL' };

/** Returns the outcome as a sentence. */
async function stop({ id }: RunningQuery): Promise<string> {
  try {
    await send('DELETE', `admin/v1/queries/${encodeURIComponent(id)}`);
    return 'The query was stopped.';
  } catch (error) {
    if (error instanceof HttpError && error.status === 404) return 'The query had already ended.';
    throw error;
  }
}

const described = ({ query, language, tenant, node }: RunningQuery) => (
  <>
    <code>
      <Text value={query} max={1000} />
    </code>
    <p class="dim">
      <Text value={`${LANGUAGES[language] ?? language} · tenant ${tenant} · ${node}`} />
    </p>
  </>
);

export function QueriesPage() {
  const loaded = useAdmin<AdminQueries>('queries', EVERY_MS);
  const matches = useFilter('search');
  const action = useAction();
  const [outcome, setOutcome] = useState('');
  const silent = loaded.data?.silent.join(', ');
  // Rows move as queries end, so a single click could hit the wrong one.
  const tools = (query: RunningQuery) => (
    <Confirm
      name="Stop"
      question="Stop it?"
      onConfirm={() => action.run(() => stop(query).then(setOutcome).then(reload))}
    />
  );
  return (
    <Card title="Running queries" tools={<Filter parameter="search" label="Filter queries" />}>
      <p class="dim">
        The list covers all nodes, and begins with the longest query. The client of a stopped query gets an error.
      </p>
      <Notices tone="warn" texts={[silent && `These nodes do not answer, so their queries are missing: ${silent}.`]} />
      {!action.busy && <Notices tone={action.error ? 'bad' : 'good'} texts={[action.error ?? outcome]} />}
      <Result of={loaded}>
        {({ queries }) => (
          <Table
            rows={queries.filter(({ query, tenant, node }) => matches(query, tenant, node))}
            keyOf={({ id }) => id}
            empty={queries.length > 0 ? 'No query matches.' : 'No query is running.'}
            columns={[
              { name: 'Time', cell: (query) => <span class="nowrap">{seconds(query.running_ms / 1000)}</span> },
              { name: 'Query', look: 'wide', cell: described },
              { name: 'Action', look: 'number', cell: tools },
            ]}
          />
        )}
      </Result>
    </Card>
  );
}
