// The cards of Home for one tenant, trouble first. A card appears only if the range has data for it.
import { loadHosts } from '../../api/hosts';
import { queryLines } from '../../api/logs';
import { metricNames } from '../../api/metrics';
import { count } from '../../core/format';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { ALL_STREAMS } from '../../model/logql';
import { Card, Notice, Notices } from '../../parts/basics';
import { FiringAlerts } from '../alerts/firing';
import { HostTable, UnnamedNotice } from '../hosts/host-table';
import { LatestLines } from '../logs/latest';
import { MetricNames } from '../metrics/names';
import { Services, useServices } from './services';
import { DownTargets, Jobs, loadTargets } from './targets';

const HOSTS_SHOWN = 8;
/** The figures of hosts read a series for each CPU and mode, so many hosts are read less often. */
const HOSTS_EVERY_MS_MIN = 30_000;

/** The flags say whether the tenant has ever stored the signal. */
export function Contents({ hasSamples, hasLines, hasSpans }: Record<'hasSamples' | 'hasLines' | 'hasSpans', boolean>) {
  const { link, refreshMs } = useView();
  const targets = useLoad([], loadTargets, { skip: !hasSamples });
  const hosts = useLoad([], loadHosts, {
    skip: !hasSamples,
    everyMs: refreshMs && Math.max(refreshMs, HOSTS_EVERY_MS_MIN),
  });
  const services = useServices(hasSpans, hasLines);
  const lines = useLoad([], (ask) => queryLines(ask, { query: ALL_STREAMS, limit: 1 }), { skip: !hasLines });
  const jobs = targets.data?.jobs ?? [];
  // Jobs and hosts lead to their metrics. Without them, the names are the way in.
  const needsNames = targets.data?.jobs.length === 0 && hosts.data?.length === 0;
  const names = useLoad([], (ask) => metricNames(ask), { skip: !needsNames });
  const loads = [targets, hosts, services, lines, names];
  const isLoading = loads.some(({ loading, data }) => loading && !data);
  const faults = loads.map(({ error }) => error?.message);
  const isEmpty = [jobs, hosts.data, services.data?.services, lines.data, names.data].every((list) => !list?.length);
  return (
    <>
      {targets.data && <DownTargets targets={targets.data} />}
      <FiringAlerts />
      <Notices tone="bad" texts={faults} />
      {services.data && <Services {...services.data} />}
      {hosts.data?.[0] && (
        <Card
          title="Hosts"
          tools={
            <a href={link('ui/hosts')}>
              {hosts.data.length > HOSTS_SHOWN ? `All ${count(hosts.data.length)} hosts` : 'Hosts and pods'}
            </a>
          }
        >
          <UnnamedNotice hosts={hosts.data} />
          <HostTable hosts={hosts.data} brief={HOSTS_SHOWN} />
        </Card>
      )}
      {jobs.length > 0 && <Jobs jobs={jobs} />}
      {lines.data?.[0] && <LatestLines query={ALL_STREAMS} />}
      {names.data?.[0] && <MetricNames hrefOf={(query) => link('graph', { 'g0.expr': query })} />}
      {isLoading && <p class="empty loading">Loading…</p>}
      {isEmpty && !isLoading && !faults.some(Boolean) && (
        <Notice tone="info">This tenant has no data in this range. Choose a longer or an earlier one.</Notice>
      )}
    </>
  );
}
