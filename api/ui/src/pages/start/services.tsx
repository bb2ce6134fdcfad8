// The table of services, their graph and their curves. Spans and logs give all figures, so no setting is needed.
import { useMemo } from 'preact/hooks';
import { useLinks } from '../../api/links';
import { volumeBy } from '../../api/logs';
import { POINTS, serviceFigures } from '../../api/span-figures';
import { colorAt, GREY, RED } from '../../core/colors';
import { bytes, inUnit, seconds, type Unit } from '../../core/format';
import type { Frame } from '../../core/frame';
import type { Ask } from '../../core/http';
import { type Loaded, useLoad } from '../../core/load';
import { stepMsOf } from '../../core/range';
import { useView } from '../../core/view';
import { SERVICE_NAME } from '../../model/links';
import { type Service, servicesOf } from '../../model/services';
import type { Subject } from '../../model/subject';
import { Card, Text } from '../../parts/basics';
import { Chart, Legend, Sparkline } from '../../parts/chart';
import { Filter, useFilter } from '../../parts/forms';
import { type Column, Table } from '../../parts/table';
import { ErrorShare, NONE } from '../traces/group-table';
import { GraphOfServices } from '../traces/service-graph';

const CURVES_MAX = 8;
const COLUMNS_OF_SPANS = ['Rate', 'Errors', 'p95'];

function columnsOf(hrefOf: (service: string) => string): Column<Service>[] {
  return [
    {
      name: 'Service',
      look: 'wide',
      cell: ({ name }) => (
        <a class="strong name-cell" href={hrefOf(name)}>
          <Text value={name} max={80} />
        </a>
      ),
    },
    {
      name: 'Rate',
      look: 'number',
      cell: ({ perSecond, rates }) =>
        perSecond === undefined ? (
          NONE
        ) : (
          <span class="figure">
            {inUnit(perSecond, 'rate')}
            <Sparkline values={rates} color={colorAt(0)} />
          </span>
        ),
    },
    {
      name: 'Errors',
      look: 'number',
      cell: ({ errorShare, errorRates }) =>
        errorShare === undefined ? (
          NONE
        ) : (
          <span class="figure">
            <ErrorShare share={errorShare} />
            <Sparkline values={errorRates} color={RED} />
          </span>
        ),
    },
    { name: 'p95', look: 'number', cell: ({ p95Seconds }) => (p95Seconds === undefined ? NONE : seconds(p95Seconds)) },
    {
      name: 'Log volume',
      look: 'number',
      cell: ({ logBytes, volumes }) =>
        logBytes === undefined ? (
          NONE
        ) : (
          <span class="figure">
            {bytes(logBytes)}
            <Sparkline values={volumes} color={GREY} />
          </span>
        ),
    },
  ];
}

interface Found {
  services: Service[];
  /** The grids of the curves, for the signals that the range has. */
  rates?: Frame;
  volume?: Frame;
  streams: string;
  /** Whether a limit has refused to count the spans. The graph of services then shows its estimates. */
  lacksSpans: boolean;
}

export function useServices(hasSpans: boolean, hasLines: boolean): Loaded<Found> {
  const label = useLinks().data?.service.logs.find(({ stream }) => stream) ?? SERVICE_NAME;
  const spans = useLoad([], (ask) => serviceFigures(ask, '{ }'), { skip: !hasSpans });
  const streams = `{${label.label}=~".+"}`;
  const loadVolume = (ask: Ask) => volumeBy(ask, label.label, streams, stepMsOf(ask.range, POINTS));
  const volume = useLoad([label.label], loadVolume, { skip: !hasLines });
  const services = useMemo(() => servicesOf(spans.data, volume.data, label), [spans.data, volume.data]);
  const rates = services.some(({ perSecond }) => perSecond !== undefined) ? spans.data?.rates : undefined;
  // Rows would change their order under the pointer if the lines came before the spans.
  const isEarly = (spans.loading && !spans.data) || (volume.loading && services.length === 0);
  return {
    data: isEarly ? undefined : { services, rates, volume: volume.data, streams, lacksSpans: !!spans.error },
    error: spans.error ?? volume.error,
    loading: spans.loading || volume.loading,
  };
}

export function Services({ services, rates, volume, streams, lacksSpans }: Found) {
  const { link } = useView();
  const matches = useFilter('find');
  const columns = columnsOf((service) => link('ui/service', { service }));
  return (
    <>
      {services.length > 0 && (
        <Card title="Services" tools={<Filter parameter="find" label="Filter services" />}>
          <Table
            rows={services.filter(({ name }) => matches(name))}
            keyOf={({ name }) => name}
            columns={columns.filter(({ name }) => rates || !COLUMNS_OF_SPANS.includes(name))}
            first={20}
            empty="No service matches the filter."
          />
        </Card>
      )}
      {(rates || lacksSpans) && <GraphOfServices services={rates && services} />}
      <div class="charts pair">
        {rates && (
          <Curves
            title="Requests"
            subject={{ traceql: '{ }' }}
            unit="rate"
            grid={rates}
            services={services}
            field="rates"
          />
        )}
        {rates && (
          <Curves
            title="Failed requests"
            subject={{ traceql: '{ status = error }' }}
            unit="rate"
            grid={rates}
            services={services}
            field="errorRates"
          />
        )}
        {!rates && volume && (
          <Curves
            title="Log volume"
            subject={{ logql: streams }}
            unit="bytes"
            grid={volume}
            services={services}
            field="volumes"
          />
        )}
      </div>
    </>
  );
}

interface CurvesProps {
  title: string;
  subject: Subject;
  unit: Unit;
  grid: Frame;
  services: Service[];
  field: 'rates' | 'errorRates' | 'volumes';
}

function Curves({ title, subject, unit, grid, services, field }: CurvesProps) {
  const frame = useMemo(() => {
    // A service has the same colour in all curves, wherever the table puts it.
    const first = services.slice(0, CURVES_MAX).sort((a, b) => a.name.localeCompare(b.name));
    const series = first.map((service, index) => ({
      name: service.name,
      labels: {},
      values: service[field] ?? [],
      color: colorAt(index),
    }));
    return { ...grid, series: series.filter(({ values }) => values.some((value) => value)) };
  }, [grid, services]);
  if (frame.series.length === 0) return null;
  return (
    <Card title={title} tools={services.length > CURVES_MAX && <span class="dim">first {CURVES_MAX} services</span>}>
      <Chart
        frame={frame}
        label={title}
        subject={subject}
        unit={unit}
        height={150}
        shape={field === 'rates' ? 'lines' : 'bars'}
      />
      <Legend frame={frame} />
    </Card>
  );
}
