// One service: its curves, errors, operations, pods, calls, traces and latest logs.
import type { ComponentChildren } from 'preact';
import { useLinks } from '../../api/links';
import { POINTS, serviceFigures } from '../../api/span-figures';
import { spanMetrics, spanMetricsRange } from '../../api/traces';
import { colorAt, RED } from '../../core/colors';
import { inUnit, seconds, type Unit } from '../../core/format';
import type { Frame } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { stepMsOf } from '../../core/range';
import { useParam, useView } from '../../core/view';
import { SERVICE_NAME, serviceLogsQuery } from '../../model/links';
import { errorShares, quantileCurve, servicesOf } from '../../model/services';
import { narrowed, p95Query, piped, spansOf } from '../../model/traceql';
import { Card, Empty, Notice, Notices, Result, Text } from '../../parts/basics';
import { Chart } from '../../parts/chart';
import { ExplainLink } from '../../parts/explain-link';
import { AlertOnQuery } from '../alerts/alert-on-query';
import { LatestLines } from '../logs/latest';
import { ErrorShare } from '../traces/group-table';
import { Errors } from './service-errors';
import { Calls, Operations, Pods } from './service-groups';
import { FailedTraces, SlowTraces } from './service-traces';

async function loadFigures(ask: Ask, spans: string) {
  const figures = await serviceFigures(ask, spans);
  const [service] = servicesOf(figures, undefined, SERVICE_NAME);
  if (!service) return null;
  const requests = /^[a-z]+$/.test(service.kind ?? '') ? narrowed(spans, `kind = ${service.kind}`) : spans;
  const [p95, [max]] = await Promise.all([
    spanMetricsRange(ask, p95Query(requests), stepMsOf(ask.range, POINTS)),
    spanMetrics(ask, piped(requests, 'max_over_time(duration)')),
  ]);
  const frame = (name: string, color: string, values: (number | null)[] = []): Frame => ({
    ...figures.rates,
    series: [{ name, labels: {}, values, color }],
  });
  return {
    service,
    requests,
    rates: frame('requests', colorAt(0), service.rates),
    errors: frame('failed', RED, errorShares(service)),
    p95: frame('p95', colorAt(3), quantileCurve(p95)),
    maxSeconds: max?.value ?? 0,
  };
}

export function ServicePage() {
  const name = useParam('service');
  return name ? <ServiceView name={name} /> : <Notice tone="bad">The parameter “service” is missing.</Notice>;
}

function ServiceView({ name }: { name: string }) {
  const { link } = useView();
  const links = useLinks();
  const figures = useLoad([name], (ask) => loadFigures(ask, spansOf(name)));
  const lines = links.data && serviceLogsQuery(links.data, name);
  const scope = figures.data && { service: name, requests: figures.data.requests, links: links.data };
  return (
    <>
      <div class="heading">
        <h2>
          <Text value={name} max={120} />
        </h2>
        <ExplainLink subject={{ service: name }} />
        <a class="button" href={link('ui/traces', { service: name })}>
          Traces
        </a>
        {figures.data === null && (
          <a class="button" href={link('ui/errors', { service: name })}>
            Errors
          </a>
        )}
        {lines && (
          <a class="button" href={link('ui/logs', { q: lines })}>
            Logs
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
              <Curve title="Rate" query={piped(found.requests, 'rate()')} frame={found.rates} unit="rate">
                {inUnit(found.service.perSecond ?? 0, 'rate')}
              </Curve>
              <Curve title="Error rate" query={piped(found.requests, 'rate()')} frame={found.errors} unit="share">
                <ErrorShare share={found.service.errorShare} />
              </Curve>
              <Curve title="p95" query={p95Query(found.requests)} frame={found.p95} unit="seconds">
                {seconds(found.service.p95Seconds ?? 0)} <span class="dim">(max {seconds(found.maxSeconds)})</span>
              </Curve>
            </div>
          ) : (
            <Empty>This service has no spans in this range.</Empty>
          )
        }
      </Result>
      {scope && (
        <>
          <Errors {...scope} />
          <div class="service-cards">
            <Operations {...scope} />
            <Pods {...scope} />
            <Calls {...scope} />
            <FailedTraces {...scope} />
            <SlowTraces {...scope} />
          </div>
        </>
      )}
      <Notices tone="bad" texts={[links.error?.message]} />
      {lines && <LatestLines query={lines} />}
    </>
  );
}

function Curve({
  title,
  query,
  frame,
  unit,
  children,
}: {
  title: string;
  query: string;
  frame: Frame;
  unit: Unit;
  children: ComponentChildren;
}) {
  const service = useParam('service');
  return (
    <Card title={title} tools={<strong>{children}</strong>}>
      <Chart frame={frame} label={title} subject={{ service }} unit={unit} height={130} />
      <div class="tools small">
        <AlertOnQuery language="traceql" query={query} isErrorShare={unit === 'share'} />
      </div>
    </Card>
  );
}
