// The answer of a query as a table or as a heat map.
import type { Row } from '../../api/metrics';
import { useMetadata } from '../../api/query-facts';
import { inUnit } from '../../core/format';
import { selectorOf } from '../../core/quote';
import { csvRows } from '../../model/csv';
import type { Heat } from '../../model/heat';
import { unitOfBounds } from '../../model/units';
import { Text } from '../../parts/basics';
import { Download } from '../../parts/download';
import { HeatMap } from '../../parts/heatmap';
import { Table } from '../../parts/table';

export function InstantTable({ rows }: { rows: Row[] }) {
  const name = (row: Row) => (
    <code>
      <Text value={selectorOf(row.labels)} max={1000} />
    </code>
  );
  const value = (row: Row) => (
    <pre>
      <Text value={row.value} max={5000} />
    </pre>
  );
  return (
    <>
      <Table
        rows={rows}
        empty="No series has a value at the end of the range."
        columns={[
          { name: 'Series', look: 'wide', cell: name },
          { name: 'Value', look: 'number', cell: value },
        ]}
      />
      {rows.length > 0 && (
        <div class="tools small">
          <Download format="CSV" file="series.csv" rows={() => csvRows(rows)} />
        </div>
      )}
    </>
  );
}

export function Buckets({ heat, query }: { heat: Heat; query: string }) {
  const boundUnit = unitOfBounds(query, useMetadata('metrics', query));
  const valueUnit = /\bi?rate\s*\(/.test(query) ? 'rate' : 'number';
  return (
    <HeatMap
      heat={heat}
      label="Heat map"
      subject={{ promql: query }}
      height={320}
      formatBound={(bound) => inUnit(bound, boundUnit)}
      formatValue={(value) => inUnit(value, valueUnit)}
    />
  );
}
