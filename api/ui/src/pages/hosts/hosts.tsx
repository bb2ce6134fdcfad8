// The lists of hosts and pods.
import type { ComponentChildren } from 'preact';
import { loadHosts } from '../../api/hosts';
import { labelValues } from '../../api/metrics';
import { usePods } from '../../api/pods';
import { here } from '../../core/address';
import { nowMs } from '../../core/clock';
import { count, counted, visible } from '../../core/format';
import type { Ask } from '../../core/http';
import { type Loaded, useLoad } from '../../core/load';
import { resolve } from '../../core/range';
import { useParam, useView } from '../../core/view';
import type { MeasuredHost } from '../../model/hosts';
import { kubeLabel, type Layout, OF_CADVISOR, OF_KUBE, type Pod } from '../../model/pods';
import { LOOKBACK_S_MAX, placeOfParams, WINDOW_MINUTES } from '../../model/readings';
import { Card, Empty, Notices, Result, Tabs, Text } from '../../parts/basics';
import { Choice, Filter, useFilter } from '../../parts/forms';
import { useActiveAlerts } from './active-alerts';
import { placeText } from './cells';
import { detailsOf, HostTable, UnnamedNotice } from './host-table';
import { PodTable, statusOf } from './pod-table';

const NAMESPACES_MAX = 1000;
const HEALTHS = new Map<string, Pod['health'][]>([
  ['problems', ['failing', 'waiting']],
  ['running', ['running']],
  ['ended', ['finished', 'gone']],
]);

export function HostsPage() {
  const asked = useParam('tab');
  const hosts = useLoad([], loadHosts, { skip: asked === 'pods' });
  // A tenant without hosts opens on its pods.
  const showsPods = asked === 'pods' || (asked !== 'hosts' && hosts.data?.length === 0);
  const tab = (name: string, current: boolean) => {
    const forgotten = { find: '', sort: '', namespace: '', node: '', label: '', state: '' };
    return { name, current, href: here({ tab: name.toLowerCase(), ...forgotten }) };
  };
  const tabs = <Tabs label="List" tabs={[tab('Hosts', !showsPods), tab('Pods', showsPods)]} />;
  return showsPods ? <PodList tabs={tabs} lacksHosts={asked !== 'pods'} /> : <HostList tabs={tabs} hosts={hosts} />;
}

const HostHelp = () => (
  <Empty>
    No host has samples in this range. Scrape a node exporter or cAdvisor, or send OpenTelemetry's host metrics.
  </Empty>
);

const shownText = (shown: number, all: number, noun: string): string =>
  shown === all ? counted(all, noun) : `${count(shown)} of ${counted(all, noun)}`;

function Footnote({ children }: { children: ComponentChildren }) {
  const { startMs, endMs } = resolve(useView().range, nowMs());
  return (
    <p class="dim footnote">
      The figures are those at the end of the range, and rates are means over {WINDOW_MINUTES} minutes. {children}
      {endMs - startMs > LOOKBACK_S_MAX * 1000 && <strong> The list covers only the last day of this range.</strong>}
    </p>
  );
}

function HostList({ tabs, hosts }: { tabs: ComponentChildren; hosts: Loaded<MeasuredHost[]> }) {
  const matches = useFilter('find');
  const { alerts, fault } = useActiveAlerts();
  const all = hosts.data ?? [];
  const shown = all.filter((host) =>
    matches(...host.aliases, ...detailsOf(host), ...host.targets.flatMap(({ labels }) => Object.values(labels))),
  );
  return (
    <>
      <div class="bar">
        {tabs}
        {all.length > 0 && <Filter parameter="find" label="Filter hosts" />}
      </div>
      <Notices tone="warn" texts={[fault]} />
      <UnnamedNotice hosts={all} />
      <Result of={hosts}>
        {() =>
          all.length === 0 ? (
            <HostHelp />
          ) : (
            <Card label="Hosts" title={shownText(shown.length, all.length, 'host')}>
              <HostTable hosts={shown} alerts={alerts} />
              <Footnote>Restarts are the reboots in the range.</Footnote>
            </Card>
          )
        }
      </Result>
    </>
  );
}

async function loadNamespaces(ask: Ask, layout: Layout): Promise<string[]> {
  const lists = [labelValues(ask, kubeLabel(layout, 'namespace'), OF_KUBE), labelValues(ask, 'namespace', OF_CADVISOR)];
  return [...new Set((await Promise.all(lists)).flat())].sort().slice(0, NAMESPACES_MAX);
}

function PodList({ tabs, lacksHosts }: { tabs: ComponentChildren; lacksHosts: boolean }) {
  const namespace = useParam('namespace');
  const node = useParam('node');
  const healths = HEALTHS.get(useParam('state'));
  const place = placeOfParams(useView().params);
  const matches = useFilter('find');
  const loaded = usePods({ ...place, ...(namespace && { namespace }) });
  const { layout, pods = [], isComplete = false } = loaded.data ?? {};
  const namespaces = useLoad([layout], async (ask) => layout && loadNamespaces(ask, layout), { skip: !layout });
  const { alerts, fault } = useActiveAlerts();
  const shown = pods.filter(
    (pod) =>
      (!node || pod.node === node) &&
      (!healths || healths.includes(pod.health)) &&
      matches(pod.name, pod.namespace, pod.node ?? '', statusOf(pod) ?? '', ...placeText(pod.place)),
  );
  const isEmpty = isComplete && pods.length === 0 && !namespace && !node;
  return (
    <>
      <div class="bar">
        {tabs}
        {node && (
          <a class="button" href={here({ node: '', label: '' })} title="Show the pods of all hosts">
            On <Text value={node} max={60} /> <span aria-hidden="true">✕</span>
          </a>
        )}
        {!isEmpty && (
          <>
            <Choice
              parameter="namespace"
              label="Namespace"
              options={[
                ['', 'All namespaces'],
                ...(namespaces.data ?? []).map((one): [string, string] => [one, visible(one)]),
              ]}
            />
            <Choice
              parameter="state"
              label="State"
              options={[
                ['', 'All states'],
                ['problems', 'With problems'],
                ['running', 'Running'],
                ['ended', 'Succeeded or gone'],
              ]}
            />
            <Filter parameter="find" label="Filter pods" />
          </>
        )}
      </div>
      <Notices tone="warn" texts={[fault, namespaces.error?.message]} />
      <Result of={loaded}>
        {() =>
          isEmpty ? (
            <>
              {lacksHosts && <HostHelp />}
              <Empty>
                No pod has samples in this range. Scrape the kubelet's cAdvisor page, or kube-state-metrics.
              </Empty>
            </>
          ) : (
            <Card label="Pods" title={shownText(shown.length, pods.length, 'pod')}>
              <PodTable pods={shown} alerts={alerts} isComplete={isComplete} />
              <Footnote>Restarts count from the creation of the pod.</Footnote>
            </Card>
          )
        }
      </Result>
    </>
  );
}
