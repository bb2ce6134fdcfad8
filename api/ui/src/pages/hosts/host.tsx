// One host: its figures, alerts, graphs, filesystems and logs.
import { findHosts, findSurroundings, measure } from '../../api/hosts';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import type { Labels } from '../../core/quote';
import { useParam, useView } from '../../core/view';
import type { Figure } from '../../model/host-sources';
import {
  type Filesystem,
  hostsNamed,
  isAlertOfHost,
  type MeasuredHost,
  mountOf,
  withoutBindMounts,
} from '../../model/hosts';
import {
  equalTo,
  type Graph,
  LOOKBACK_S_MAX,
  lookbackS,
  meanRate,
  picked,
  placeOfParams,
  placeParams,
  type Rate,
} from '../../model/readings';
import { Card, Empty, Notice, Notices, Result, Stat, Text } from '../../parts/basics';
import { type Column, Table } from '../../parts/table';
import { AlertOnQuery } from '../alerts/alert-on-query';
import { LatestLines } from '../logs/latest';
import { ActiveAlerts } from './active-alerts';
import { Amount, Note, Share, toneOfShare } from './cells';
import { Events } from './events';
import { Graphs } from './graphs';
import { coresText, detailsOf, HostState, HostTable, memoryText, UnnamedNotice } from './host-table';

/** Each restart of an SDK may leave another target behind. */
const TARGETS_MAX = 5;

async function loadNamed(ask: Ask, name: string, place: Labels): Promise<MeasuredHost[]> {
  const recent = hostsNamed(await findHosts(ask), name, place);
  const wholeS = lookbackS(ask.range, Number.POSITIVE_INFINITY);
  const looksFurther = recent.length === 0 && wholeS > LOOKBACK_S_MAX;
  return measure(ask, looksFurther ? hostsNamed(await findHosts(ask, wholeS), name, place) : recent);
}

export function HostPage() {
  const name = useParam('host');
  const place = placeOfParams(useView().params);
  const loaded = useLoad([name, place], (ask) => loadNamed(ask, name, place), { skip: !name });
  if (!name) return <Notice tone="bad">The parameter “host” is missing.</Notice>;
  return (
    <Result of={loaded}>
      {(hosts) => {
        if (hosts.length > 1)
          return (
            <Card title="Several hosts have this name">
              <HostTable hosts={hosts} />
            </Card>
          );
        return hosts[0] ? (
          <HostView host={hosts[0]} />
        ) : (
          <Empty>
            The host <Text value={name} max={120} /> has no host metrics in this range. Choose another range or tenant.
          </Empty>
        );
      }}
    </Result>
  );
}

function graphsOf({ targets, filesystems }: MeasuredHost, rate: Rate): Graph[] {
  const all = targets
    .filter(({ mixed }) => mixed !== 'surely')
    .slice(0, TARGETS_MAX)
    .map((target) => {
      const mounts = withoutBindMounts(filesystems.filter((one) => one.target === target));
      return target.source.queries({ matchers: target.matchers, mounts, rate, shareRate: rate });
    });
  const queries = (figure: Figure) => all.map((ofTarget) => ofTarget[figure]);
  return [
    { title: 'CPU', unit: 'share', queries: queries('cpu') },
    { title: 'Memory', unit: 'share', queries: queries('memory') },
    { title: 'Disk used', unit: 'share', queries: queries('disk'), nameOf: mountOf },
    { title: 'Disk free', unit: 'bytes', queries: queries('free'), nameOf: mountOf },
    { title: 'Network in', unit: 'byteRate', queries: queries('received') },
    { title: 'Network out', unit: 'byteRate', queries: queries('sent') },
  ];
}

function HostView({ host }: { host: MeasuredHost }) {
  const { link } = useView();
  const around = useLoad([host.aliases, host.place], (ask) => findSurroundings(ask, host));
  const { logs = [], traces, node } = around.data ?? {};
  const cluster = picked(host.place, (label) => label === 'cluster');
  const sources = [...new Set(host.targets.map(({ source }) => source.name))];
  return (
    <>
      <div class="heading">
        <div class="grow">
          <div class="row-title">
            <h2>
              <Text value={host.name} max={120} />
            </h2>
            <HostState host={host} />
          </div>
          <Note text={[...detailsOf(host), `from ${sources.join(' and ')}`].join(' · ')} />
        </div>
        {node && (
          <a class="button" href={link('ui/hosts', { tab: 'pods', node, ...placeParams(cluster) })}>
            Pods
          </a>
        )}
        {logs.map(({ label, query }) => (
          <a key={query} class="button" href={link('ui/logs', { q: query })}>
            {logs.length > 1 ? `Logs by ${label}` : 'Logs'}
          </a>
        ))}
        {traces && (
          <a class="button" href={link('ui/traces', { q: traces })}>
            Traces
          </a>
        )}
        <a class="button" href={link('ui/metrics', { filter: host.targets[0]?.matchers.join(', ') })}>
          All metrics
        </a>
      </div>
      <UnnamedNotice hosts={[host]} />
      <Notices tone="warn" texts={[around.error && `Logs and traces could not be found. ${around.error.message}`]} />
      <Figures host={host} />
      <ActiveAlerts isOwn={(labels) => isAlertOfHost(host, labels)} />
      {host.filesystems.length > 0 && (
        <Card title="Filesystems">
          <Table rows={host.filesystems} columns={FILESYSTEM_COLUMNS} first={10} />
        </Card>
      )}
      <Graphs graphsOf={(rate) => graphsOf(host, rate)} />
      {node && <Events object={{ kind: 'Node', names: [node], place: cluster }} />}
      {logs[0] && <LatestLines query={logs[0].query} />}
      {around.data && logs.length === 0 && !traces && (
        <p class="dim footnote">No logs or traces name this host in this range.</p>
      )}
    </>
  );
}

function Figures({ host }: { host: MeasuredHost }) {
  const [fullest] = host.filesystems;
  const share = (name: string, value?: number, note?: string) => (
    <Stat name={name} tone={toneOfShare(value)}>
      <Amount value={value} unit="share" /> {note && <Note text={note} />}
    </Stat>
  );
  return (
    <div class="stats figures">
      {share('CPU', host.cpu, coresText(host))}
      {share('Memory', host.memory, memoryText(host))}
      {share('Fullest disk', fullest?.share, fullest?.mount)}
      <Stat name="Network in">
        <Amount value={host.received} unit="byteRate" />
      </Stat>
      <Stat name="Network out">
        <Amount value={host.sent} unit="byteRate" />
      </Stat>
      <Stat name="Restarts">
        <Amount value={host.restarts} unit="number" />
      </Stat>
    </div>
  );
}

const queryOfFilesystem = ({ target: { source, matchers }, label, mount }: Filesystem): string =>
  source.queries({ matchers, mounts: equalTo({ [label]: mount }), rate: meanRate }).disk;

const FILESYSTEM_COLUMNS: Column<Filesystem>[] = [
  { name: 'Mount point', look: 'wide', cell: ({ mount }) => <Text value={mount} /> },
  { name: 'Device', look: 'minor', cell: ({ device }) => <Text value={device} max={60} /> },
  { name: 'Used', look: 'number', cell: ({ share }) => <Share share={share} label="Used" /> },
  { name: 'Free', look: 'number', cell: ({ freeBytes }) => <Amount value={freeBytes} unit="bytes" /> },
  {
    name: 'Alert',
    look: 'number',
    cell: (filesystem) => (
      <span class="small">
        <AlertOnQuery language="promql" query={queryOfFilesystem(filesystem)} unit="share" />
      </span>
    ),
  },
];
