// A graph with the table of its series. A click on a series shows it alone.
import type { ComponentChildren } from 'preact';
import { useMemo } from 'preact/hooks';
import { here } from '../../core/address';
import { counted, inUnit, type Unit } from '../../core/format';
import type { Frame, Series } from '../../core/frame';
import { useParam, useView } from '../../core/view';
import { csvRows } from '../../model/csv';
import type { Subject } from '../../model/subject';
import { Text } from '../../parts/basics';
import { Chart, type Mark, Swatch } from '../../parts/chart';
import { Download } from '../../parts/download';
import { colorOf } from '../../parts/plot';
import { Table } from '../../parts/table';

interface Props {
  frame: Frame;
  subject: Subject;
  /** Parameter that names the series to show alone. */
  parameter: string;
  unit?: Unit;
  /** Returns the links that filter the query by a series. */
  filters?(series: Series): ComponentChildren;
  stacked?: boolean;
  marks?: Mark[];
  children?: ComponentChildren;
}

const SERIES_MAX = 2000;

function csvOf({ series, timesMs }: Frame): string[] {
  const sampleAt = (value: number | null, index: number): [number, string][] =>
    value === null ? [] : [[timesMs[index] ?? 0, String(value)]];
  return csvRows(series.map(({ labels, values }) => ({ labels, samples: values.flatMap(sampleAt) })));
}

export function SeriesView({ frame, subject, parameter, unit = 'number', filters, stacked, marks, children }: Props) {
  const alone = useParam(parameter);
  const { utc } = useView();
  const figure = ({ values }: Series, pick: (known: number[]) => number | undefined) => {
    const known = values.filter((value) => value !== null);
    return known.length > 0 ? inUnit(pick(known) ?? 0, unit, utc) : '–';
  };
  const all = useMemo(
    () => frame.series.map((series, index) => ({ ...series, color: colorOf(series, index) })),
    [frame],
  );
  const drawn = useMemo(() => {
    const chosen = all.filter(({ name }) => name === alone);
    return { ...frame, series: chosen.length > 0 ? chosen : all.slice(0, SERIES_MAX) };
  }, [all, alone]);
  const name = (series: (typeof all)[number]) => (
    <a
      class={`series ${alone && alone !== series.name ? 'dim' : ''}`}
      href={here({ [parameter]: alone === series.name ? '' : series.name })}
    >
      <Swatch color={series.color} />
      <code>
        <Text value={series.name === '{}' ? '(no labels)' : series.name} max={400} />
      </code>
    </a>
  );
  return (
    <>
      <Chart
        frame={drawn}
        label="Graph"
        subject={subject}
        unit={unit}
        height={320}
        shape={stacked ? 'stacked' : 'lines'}
        marks={marks}
      />
      {all.length > SERIES_MAX && (
        <p class="dim">
          The graph has the first {counted(SERIES_MAX, 'series', 'series')}. Narrow the query to see others.
        </p>
      )}
      {children}
      {all.length > 0 && (
        <Table
          rows={all}
          first={30}
          columns={[
            {
              name: counted(all.length, 'series', 'series'),
              look: 'wide',
              cell: (series) => (
                <span class="series">
                  {name(series)}
                  {filters?.(series)}
                </span>
              ),
            },
            {
              name: 'Min',
              look: 'number minor',
              cell: (series) => figure(series, (known) => Math.min(...known)),
            },
            {
              name: 'Max',
              look: 'number minor',
              cell: (series) => figure(series, (known) => Math.max(...known)),
            },
            { name: 'Last', look: 'number', cell: (series) => figure(series, (known) => known.at(-1)) },
          ]}
        />
      )}
      {all.length > 0 && (
        <div class="tools small">
          <Download format="CSV" file="series.csv" rows={() => csvOf(frame)} />
        </div>
      )}
    </>
  );
}
