// Metrics and labels with the most series.

import { type TenantCardinality, useAdmin } from '../../api/admin';
import type { AdminCardinality } from '../../api/documents';
import { here } from '../../core/address';
import { count } from '../../core/format';
import { useView } from '../../core/view';
import { Card, Meter, Notice, Notices, Result, Stat, Text } from '../../parts/basics';
import { Table } from '../../parts/table';
import { ClusterNotice } from './cluster';
import { DemotionDialog, Demotions } from './demotion';

const ROWS = '20';
const SUSPECT_VALUES_MIN = 100;

/** Trine computes these metrics from spans, so a demotion has no effect on them. */
const FROM_TRACES = /^traces_(spanmetrics_|service_graph_|overflow_|(host|target)_info$)/;

/** Histograms and summaries need `le` and `quantile`. */
const canDemote = ({ metric, label, values }: TenantCardinality['metrics'][number]): boolean =>
  values > 1 && label !== 'le' && label !== 'quantile' && !FROM_TRACES.test(metric);
const signed = (value: number): string => (value > 0 ? `+${count(value)}` : count(value));
const demotionHref = (tenant: string, metric: string, label: string): string => here({ of: tenant, metric, label });

export function CardinalityPage() {
  const { tenant, params } = useView();
  const [metric, label] = [params.get('metric'), params.get('label')];
  return (
    <>
      <ClusterNotice />
      {tenant.split('|').map((name) => (
        <TenantSeries key={name} tenant={name} />
      ))}
      <Demotions />
      {metric && label && <DemotionDialog target={{ tenant: params.get('of') ?? tenant, metric, label }} />}
    </>
  );
}

function TenantSeries({ tenant }: { tenant: string }) {
  const loaded = useAdmin<AdminCardinality>('cardinality', 0, { tenant, limit: ROWS });
  return (
    <Result of={loaded}>{({ tenants }) => tenants.map((found) => <Figures key={found.tenant} found={found} />)}</Result>
  );
}

function Figures({ found }: { found: TenantCardinality }) {
  const { tenant, series } = found;
  const [offender] = found.metrics.filter(canDemote).sort((a, b) => b.values - a.values);
  const share = (part: number) => (
    <span class="figure">
      {count(part)}
      <Meter share={part / series} label="Share of all series" />
    </span>
  );
  return (
    <>
      <Notices tone="warn" texts={found.warnings} />
      <div class="stats">
        <Stat name="Tenant">
          <Text value={tenant} max={40} />
        </Stat>
        <Stat name="Series in the last two hours">{count(series)}</Stat>
        <Stat name="Growth in the last hour">{signed(found.growth)}</Stat>
      </div>
      {offender && offender.values >= SUSPECT_VALUES_MIN && (
        <Notice tone="info">
          The label{' '}
          <code>
            <Text value={offender.label} />
          </code>{' '}
          of{' '}
          <code>
            <Text value={offender.metric} />
          </code>{' '}
          has <strong>{count(offender.values)}</strong> values in {count(offender.series)} series.
          <a class="spaced" href={demotionHref(tenant, offender.metric, offender.label)}>
            Preview the series without it
          </a>
        </Notice>
      )}
      <Card title="Metrics">
        <Table
          rows={found.metrics}
          empty="This tenant has no recent samples."
          columns={[
            {
              name: 'Metric',
              look: 'wide',
              cell: (row) => (
                <code>
                  <Text value={row.metric} />
                </code>
              ),
            },
            { name: 'Series', look: 'number', cell: (row) => share(row.series) },
            { name: 'Growth', look: 'number minor', cell: (row) => signed(row.growth) },
            {
              name: 'Label with most values',
              look: 'number',
              cell: (row) =>
                row.label && (
                  <>
                    <code>
                      <Text value={row.label} max={40} />
                    </code>{' '}
                    ({count(row.values)})
                  </>
                ),
            },
            {
              name: 'Demotion',
              cell: (row) =>
                FROM_TRACES.test(row.metric) ? (
                  <span class="dim nowrap">from traces</span>
                ) : (
                  canDemote(row) && (
                    <a class="nowrap" href={demotionHref(tenant, row.metric, row.label)}>
                      Dry run
                    </a>
                  )
                ),
            },
          ]}
        />
        {found.metrics.some(({ metric }) => FROM_TRACES.test(metric)) && (
          <p class="dim">
            A demotion has no effect on metrics from traces. Give the label fewer values in the application, or remove
            its dimension in the <code>metrics_generator</code> settings.
          </p>
        )}
      </Card>
      <div class="charts pair">
        <Card title="Labels">
          <Table
            rows={found.labels}
            columns={[
              {
                name: 'Label',
                look: 'wide',
                cell: (row) => (
                  <code>
                    <Text value={row.label} />
                  </code>
                ),
              },
              { name: 'Values', look: 'number', cell: (row) => count(row.values) },
              { name: 'Series', look: 'number', cell: (row) => count(row.series) },
            ]}
          />
        </Card>
        <Card title="Pairs">
          <Table
            rows={found.pairs}
            columns={[
              {
                name: 'Label and value',
                look: 'wide',
                cell: (row) => (
                  <code>
                    <Text value={row.label} />=<Text value={row.value} max={120} />
                  </code>
                ),
              },
              { name: 'Series', look: 'number', cell: (row) => count(row.series) },
            ]}
          />
        </Card>
      </div>
    </>
  );
}
