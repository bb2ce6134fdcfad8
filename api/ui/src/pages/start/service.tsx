// One service: its curves, its failed and slow traces, and its latest lines.
import type { ComponentChildren } from 'preact';
import { useLinks } from '../../api/links';
import { searchTraces, spanMetricsRange } from '../../api/traces';
import { colorAt, RED } from '../../core/colors';
import { inUnit, seconds, type Unit } from '../../core/format';
import type { Frame } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { quoted } from '../../core/quote';
import { useParam, useView } from '../../core/view';
import { SERVICE_NAME, serviceLogsQuery } from '../../model/links';
import { servicesOf } from '../../model/services';
import { SERVICE } from '../../model/traceql';
import { Card, Empty, Notice, Notices, Result, Text } from '../../parts/basics';
import { Chart } from '../../parts/chart';
import { LatestLines } from '../logs/latest';
import { TraceTable } from '../traces/trace-table';
import { ErrorShare, loadSpanFigures } from './services';

const TRACES = 8;

async function loadFigures(ask: Ask, condition: string) {
  const figures = await loadSpanFigures(ask, `{ ${condition} }`);
  const [service] = servicesOf(figures, undefined, SERVICE_NAME);
  if (!service) return null;
  const requests = /^[a-z]+$/.test(service.kind ?? '') ? `${condition} && kind = ${service.kind}` : condition;
  const p95 = await spanMetricsRange(ask, `{ ${requests} } | quantile_over_time(duration, 0.95)`, figures.stepMs);
  const frame = (name: string, color: string, values: (number | null)[] = []): Frame => ({
    ...figures.rates,
    series: [{ name, labels: {}, values, color }],
  });
  return {
    service,
    requests,
    rates: frame('requests', colorAt(0), service.rates),
    errors: frame(
      'errors',
      RED,
      service.errorRates?.map((rate) => rate ?? 0),
    ),
    // A step without a span has no duration.
    p95: frame(
      'p95',
      colorAt(3),
      p95.series[0]?.values.map((value) => value || null),
    ),
  };
}

export function ServicePage() {
  const name = useParam('service');
  return name ? <ServiceView name={name} /> : <Notice tone="bad">The parameter “service” is missing.</Notice>;
}

function ServiceView({ name }: { name: string }) {
  const { link } = useView();
  const links = useLinks();
  const condition = `${SERVICE} = ${quoted(name)}`;
  const figures = useLoad([name], (ask) => loadFigures(ask, condition));
  const lines = links.data && serviceLogsQuery(links.data, name);
  // The p95 is an estimate between two powers of two. Only the lower one surely has spans above it.
  const p95Ns = Math.max(1, (figures.data?.service.p95Seconds ?? 0) * 1e9);
  const slowMs = Math.floor(2 ** (Math.ceil(Math.log2(p95Ns)) - 1) / 1e6);
  return (
    <>
      <div class="heading">
        <h2>
          <Text value={name} max={120} />
        </h2>
        <a class="button" href={link('ui/traces', { service: name })}>
          Traces
        </a>
        {lines && (
          <a class="button" href={link('ui/logs', { q: lines })}>
            Lines
          </a>
        )}
        {links.data?.service.metrics[0] && (
          <a class="button" href={link('ui/metrics', { service: name })}>
            Metrics of the service
          </a>
        )}
      </div>
      <Result of={figures}>
        {(found) =>
          found ? (
            <div class="charts">
              <Curve title="Rate" frame={found.rates} unit="rate">
                {inUnit(found.service.perSecond ?? 0, 'rate')}
              </Curve>
              <Curve title="Errors" frame={found.errors} unit="rate">
                <ErrorShare share={found.service.errorShare} />
              </Curve>
              <Curve title="p95" frame={found.p95} unit="seconds">
                {seconds(found.service.p95Seconds ?? 0)}
              </Curve>
            </div>
          ) : (
            <Empty>This service has no spans in this range.</Empty>
          )
        }
      </Result>
      {figures.data && (
        <div class="charts pair">
          <Traces title="Failed traces" query={`{ ${condition} && status = error }`} />
          <Traces title="Slow traces" query={`{ ${figures.data.requests} && duration >= ${slowMs}ms }`} />
        </div>
      )}
      <Notices tone="bad" texts={[links.error?.message]} />
      {lines && <LatestLines query={lines} />}
    </>
  );
}

function Curve({
  title,
  frame,
  unit,
  children,
}: {
  title: string;
  frame: Frame;
  unit: Unit;
  children: ComponentChildren;
}) {
  return (
    <Card title={title} tools={<strong>{children}</strong>}>
      <Chart frame={frame} label={title} unit={unit} height={130} />
    </Card>
  );
}

function Traces({ title, query }: { title: string; query: string }) {
  const { link } = useView();
  const hits = useLoad([query], (ask) => searchTraces(ask, query, TRACES));
  return (
    <Card title={title} tools={<a href={link('ui/traces', { q: query, tab: 'traceql' })}>All</a>}>
      <Result of={hits}>{(found) => <TraceTable hits={found} brief />}</Result>
    </Card>
  );
}
