// A tenant's bytes by metric, stream and operation, beside their readers.
import { useState } from 'preact/hooks';
import { USAGE, type UsageReport, type UsageRow } from '../../api/usage';
import { ROOT } from '../../core/address';
import { bytes, count, counted, inUnit, seconds } from '../../core/format';
import { get } from '../../core/http';
import { useLoad } from '../../core/load';
import { useParam, useView } from '../../core/view';
import { sumOfShares } from '../../model/treemap';
import { Ago, Badge, Card, Copyable, Result, Stat, Text } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { Choice, Filter, useFilter } from '../../parts/forms';
import { type Column, Table } from '../../parts/table';
import { OneTenant } from './one-tenant';
import { Shares } from './shares';

const ROWS_MAX = '2000';

const COLUMNS: Column<UsageRow>[] = [
  { name: 'Signal', look: 'minor', cell: (row) => row.signal },
  { name: 'Data', look: 'wide', cell: (row) => <Text value={row.what} /> },
  { name: 'Bytes a day', look: 'number minor', cell: (row) => bytes(row.bytes_per_day) },
  { name: 'Share', look: 'number', cell: (row) => inUnit(row.share, 'share') },
  {
    name: 'Last read',
    cell: (row) => (row.last_read_ms === null ? <Badge tone="warn">unread</Badge> : <Ago timeMs={row.last_read_ms} />),
  },
  { name: 'Read by', look: 'minor', cell: (row) => <Text value={row.read_by} /> },
];

export const UsagePage = () => (
  <OneTenant>
    <Usage />
  </OneTenant>
);

function Usage() {
  const params = { signal: useParam('signal'), unread: useParam('unread'), limit: ROWS_MAX };
  const loaded = useLoad([params], (ask) => get<UsageReport>(ask, USAGE, params), { everyMs: 0 });
  const [opened, open] = useState<UsageRow>();
  return (
    <>
      <div class="tools">
        <Filter parameter="search" label="Filter rows" />
        <Choice
          parameter="signal"
          label="Signal"
          options={[
            ['', 'All signals'],
            ['metrics', 'Metrics'],
            ['logs', 'Logs'],
            ['traces', 'Traces'],
          ]}
        />
        <Choice
          parameter="unread"
          label="Reads"
          options={[
            ['', 'Read and unread'],
            ['true', 'Only unread'],
          ]}
        />
      </div>
      <Result of={loaded}>{(report) => <Report report={report} onOpen={open} />}</Result>
      {opened && <RowDialog row={opened} onClose={() => open(undefined)} />}
    </>
  );
}

function Report({ report, onOpen }: { report: UsageReport; onOpen(row: UsageRow): void }) {
  const matches = useFilter('search');
  const rows = report.rows.filter((row) => matches(row.what, ...row.readers.map(({ name }) => name)));
  const unread = sumOfShares(rows.filter((row) => row.last_read_ms === null));
  const details = (row: UsageRow) => (
    <button type="button" class="quiet" onClick={() => onOpen(row)}>
      Details
    </button>
  );
  return (
    <>
      <div class="stats">
        <Stat name="Stored">{bytes(report.bytes)}</Stat>
        <Stat name="Bytes a day">{bytes(report.bytes_per_day)}</Stat>
        <Stat name="Unread, as listed" tone={unread > 0 ? 'warn' : 'plain'}>
          {inUnit(unread, 'share')}
        </Stat>
        <Stat name="Observed for">{seconds(Math.floor(report.observed_ms / 1000))}</Stat>
      </div>
      <Card title="Bytes and readers">
        <p class="dim">
          Bytes are estimates for one replica. “Unread” covers only the observed time. Each row's details have its
          readers, and a command that saves its bytes.
        </p>
        <Shares rows={rows} onOpen={onOpen} />
        <Table
          rows={rows}
          columns={[...COLUMNS, { name: 'Action', look: 'number', cell: details }]}
          empty="No rows match."
        />
        {report.more_rows > 0 && (
          <p class="dim">
            The page leaves out {counted(report.more_rows, 'smaller row')}. <code>trine usage --limit</code> lists more.
          </p>
        )}
      </Card>
    </>
  );
}

function RowDialog({ row, onClose }: { row: UsageRow; onClose(): void }) {
  const { link } = useView();
  return (
    <Dialog title={`Usage of ${row.signal}`} onClose={onClose}>
      <code>
        <Text value={row.what} max={2000} />
      </code>
      <p>
        {bytes(row.bytes_per_day)} a day, and {bytes(row.bytes)} stored.
      </p>
      <Table
        rows={row.readers}
        empty="No query or rule has read this in the observed time."
        columns={[
          {
            name: 'Latest readers',
            look: 'wide',
            cell: ({ kind, name }) => <Text value={name ? `${kind} ${name}` : 'unnamed clients'} />,
          },
          { name: 'Reads', look: 'number', cell: (reader) => count(reader.count) },
          { name: 'Last read', look: 'number', cell: (reader) => <Ago timeMs={reader.last_read_ms} /> },
        ]}
      />
      <h3>Command that saves bytes</h3>
      <p>
        <Text value={row.effect} max={2000} />
      </p>
      {row.command && <Copyable text={row.command} />}
      <p class="dim">
        Run it with <code>TRINE_URL={ROOT.href}</code>, or{' '}
        {row.signal === 'traces' ? (
          <a href={link('ui/keep')}>write a keep rule</a>
        ) : (
          <a href={link('ui/drop', { signal: row.signal === 'logs' ? '' : row.signal, q: row.query })}>
            try a drop rule
          </a>
        )}
        .
      </p>
    </Dialog>
  );
}
