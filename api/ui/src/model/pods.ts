// Pods: the queries for cAdvisor and kube-state-metrics, and the rows that their answers give.
import { type Labels, labelName, metricSelector, quoted } from '../core/quote';
import {
  conflict,
  currentRate,
  equalTo,
  type Graph,
  type Rate,
  type Reading,
  TENANT,
  VIRTUAL_DEVICES,
  WINDOW_MINUTES,
} from './readings';

/** The labels of a tenant's pods. */
export interface Layout {
  /** Labels that tell clusters apart. */
  scope: string[];
  /** Labels that a scrape without `honor_labels` has renamed in the series of kube-state-metrics. */
  exported: string[];
}

/** Labels of the wanted pods, such as `namespace` and `pod`. */
export type Selection = Layout & { labels: Labels };

export type PodFigure = 'cpu' | 'memory' | 'disk' | 'diskIo' | 'received' | 'sent' | 'restarts';

export interface Pod extends Partial<Record<PodFigure, number>> {
  key: string;
  name: string;
  namespace: string;
  place: Labels;
  node?: string;
  /** The phase, or the reason for which a container waits. Only kube-state-metrics knows it. */
  status?: string;
  health: 'failing' | 'waiting' | 'running' | 'finished' | 'gone';
  /** Whether the pod uses the network of its host. cAdvisor then reports the traffic of the whole host. */
  isOnHostNetwork?: boolean;
}

type PodFact = 'info' | 'phase' | 'waiting' | 'unready' | 'seen' | 'wholeCpu' | 'wholeMemory';
export type PodAnswers = Partial<Record<PodFigure | PodFact, Reading[]>>;

export const OF_KUBE = '{__name__=~"kube_pod_info|kube_pod_container_status_restarts_total"}';
export const OF_CADVISOR = 'container_memory_working_set_bytes{pod!=""}';

/** Labels of the pod, of its node, or of the program that reports or scrapes. */
const NOT_OF_CLUSTERS = new RegExp(
  '^(__name__|container|endpoint|host_ip|host_network|id|image|instance|job|metrics_path|name|namespace|node|pod|' +
    'pod_ip|priority_class|service|uid|version|.*replica_*|.*(_io|_com|_sh|_aws)_.+|' +
    '(container_label|created_by|exported|otel_scope|pod_template)_.+)$',
);
const HEALTHS = ['failing', 'waiting', 'running', 'finished', 'gone'];
const STARTING = ['Pending', 'ContainerCreating', 'PodInitializing', 'Not ready'];
/** Without a container, a series is that of the whole pod or of its pause container. Older runtimes call that `POD`. */
const CONTAINERS = ['container!=""', 'container!="POD"'];
const WHOLE_POD = ['container=""', 'image=""'];
/** These devices pass their reads and writes on to others. */
const STACKED_DEVICES = 'device!~"/dev/(dm-|mapper/|md|loop).*"';

export const mayNameCluster = (label: string): boolean => label !== TENANT && !NOT_OF_CLUSTERS.test(label);

export const kubeLabel = ({ exported }: Layout, name: string): string =>
  exported.includes(name) ? `exported_${name}` : name;

const byClause = (labels: string[]) => `by (${labels.map(labelName).join(', ')})`;

/** Each query takes a container once, because two jobs or two replicas may scrape it. */
function cadvisorQueries({ scope, labels }: Selection, rate: Rate) {
  const by = (...more: string[]) => byClause([...scope, 'namespace', 'pod', ...more]);
  const own = [...(labels.pod ? [] : ['pod!=""']), ...equalTo(labels)];
  const select = (name: string, more: string[]) => metricSelector(`container_${name}`, [...own, ...more]);
  // The last sample of a container that has ended stays visible for five minutes, so only the newest one counts.
  const newest = (selector: string) =>
    `max ${by('container')} (${selector} and topk ${by('container')} (1, timestamp(${selector})) > time() - ${WINDOW_MINUTES * 60})`;
  const io = (way: string, level: string[]) =>
    `sum ${by('container')} (max ${by('container', 'device')} (${rate(select(`fs_${way}_bytes_total`, [...level, STACKED_DEVICES]))}))`;
  const devices = [`interface!~${quoted(VIRTUAL_DEVICES)}`];
  return {
    by,
    cpu: (level: string[]) => `max ${by('container')} (${rate(select('cpu_usage_seconds_total', level))})`,
    memory: (level: string[]) => newest(select('memory_working_set_bytes', level)),
    disk: (level: string[]) => newest(select('fs_usage_bytes', level)),
    diskIo: (level: string[]) => `${io('reads', level)} + ${io('writes', level)}`,
    // The containers of a pod share one network, so each of them reports all of its traffic.
    traffic: (way: string) =>
      `sum ${by()} (max ${by('interface')} (${rate(select(`network_${way}_bytes_total`, devices))}))`,
  };
}

function kubeQueries(selection: Selection) {
  const named = (name: string) => kubeLabel(selection, name);
  const by = (...more: string[]) => byClause([...selection.scope, ...['namespace', 'pod', ...more].map(named)]);
  const own = equalTo(
    Object.fromEntries(Object.entries(selection.labels).map(([name, value]) => [named(name), value])),
  );
  const select = (name: string, ...more: string[]) => metricSelector(`kube_pod_${name}`, [...own, ...more]);
  return { by, select, restarts: `max ${by('container')} (${select('container_status_restarts_total')})` };
}

/** Returns the queries that decide the order of the rows, and those that may come later. */
export function podQueries(selection: Selection, lookbackS: number) {
  const cadvisor = cadvisorQueries(selection, currentRate);
  const { by, select, restarts } = kubeQueries(selection);
  const sum = (query: string) => `sum ${cadvisor.by()} (${query})`;
  const total = (query: (level: string[]) => string) => `${sum(query(CONTAINERS))} or ${sum(query(WHOLE_POD))}`;
  const waiting = (kind: string) => `group ${by('reason')} (${select(`${kind}_status_waiting_reason`)} == 1)`;
  const memory = metricSelector('container_memory_working_set_bytes', ['pod!=""', ...equalTo(selection.labels)]);
  return {
    first: {
      cpu: sum(cadvisor.cpu(CONTAINERS)),
      memory: sum(cadvisor.memory(CONTAINERS)),
      info: `group ${by('node', 'host_network')} (${select('info')})`,
      phase: `group ${by('phase')} (${select('status_phase')} == 1)`,
      waiting: `${waiting('container')} or ${waiting('init_container')}`,
      unready: `group ${by()} (${select('status_ready', 'condition="false"')} == 1)`,
      restarts: `sum ${by()} (${restarts})`,
    },
    later: {
      // Few pods lack the series of their containers, so the first rows do not wait for these two.
      wholeCpu: sum(cadvisor.cpu(WHOLE_POD)),
      wholeMemory: sum(cadvisor.memory(WHOLE_POD)),
      disk: total(cadvisor.disk),
      diskIo: total(cadvisor.diskIo),
      received: cadvisor.traffic('receive'),
      sent: cadvisor.traffic('transmit'),
      seen: [
        `max ${by('node')} (ts_of_last_over_time(${select('info')}[${lookbackS}s]))`,
        `max ${cadvisor.by('node')} (ts_of_last_over_time(${memory}[${lookbackS}s]))`,
      ].join(' or '),
    },
  };
}

export function podGraphs(selection: Selection, rate: Rate, isOnHostNetwork = false): Graph[] {
  const cadvisor = cadvisorQueries(selection, rate);
  const kube = kubeQueries(selection);
  const nameOf = (labels: Labels) => labels.exported_container ?? labels.container;
  const levels = (query: (level: string[]) => string) => [query(CONTAINERS), query(WHOLE_POD)];
  const limits = `max ${kube.by('container')} (${kube.select('container_resource_limits', 'resource="memory"')})`;
  const traffic = (way: string) => (isOnHostNetwork ? [] : [cadvisor.traffic(way)]);
  return [
    { title: 'CPU cores', unit: 'number', queries: levels(cadvisor.cpu), nameOf },
    { title: 'Memory', unit: 'bytes', queries: levels(cadvisor.memory), nameOf },
    { title: 'Memory of the limit', unit: 'share', queries: [`${cadvisor.memory(CONTAINERS)} / ${limits}`], nameOf },
    { title: 'Restarts', unit: 'number', queries: [kube.restarts], nameOf },
    { title: 'Network in', unit: 'byteRate', queries: traffic('receive') },
    { title: 'Network out', unit: 'byteRate', queries: traffic('transmit') },
    { title: 'Disk', unit: 'bytes', queries: levels(cadvisor.disk), nameOf },
    { title: 'Disk I/O', unit: 'byteRate', queries: levels(cadvisor.diskIo), nameOf },
  ];
}

function healthOf(status = 'Running'): Pod['health'] {
  if (status === 'Running') return 'running';
  if (status === 'Succeeded') return 'finished';
  return STARTING.includes(status) ? 'waiting' : 'failing';
}

/** Returns the pods with problems first, and then the others by their CPU. */
export function podsOf(layout: Layout, { wholeCpu = [], wholeMemory = [], ...others }: PodAnswers): Pod[] {
  // The last reading of a pod counts, so the sum of its containers comes after the figure of the whole pod.
  const answers = {
    ...others,
    cpu: wholeCpu.concat(others.cpu ?? []),
    memory: wholeMemory.concat(others.memory ?? []),
  };
  const pods = new Map<string, Pod>();
  const each = (readings: Reading[] | undefined, adds: boolean, change: (pod: Pod, reading: Reading) => void) => {
    for (const reading of readings ?? []) {
      const { labels } = reading;
      const name = labels.exported_pod ?? labels.pod;
      const namespace = labels.exported_namespace ?? labels.namespace ?? '';
      const key = JSON.stringify([namespace, name, ...layout.scope.map((label) => labels[label])]);
      if (name && adds && !pods.has(key)) {
        const place = Object.fromEntries(layout.scope.map((label) => [label, labels[label] ?? '']));
        pods.set(key, { key, name, namespace, place, health: 'gone' });
      }
      const pod = pods.get(key);
      if (pod) change(pod, reading);
    }
  };
  const nodeOf = ({ labels }: Reading) => labels.exported_node ?? labels.node;
  const hasEnded = ({ status }: Pod) => status === 'Succeeded' || status === 'Failed';
  // A rate outlasts its pod by the length of the window, so only gauges tell that a pod exists.
  for (const readings of [answers.memory, answers.restarts]) each(readings, true, () => {});
  each(answers.info, true, (pod, reading) =>
    Object.assign(pod, {
      node: nodeOf(reading),
      isOnHostNetwork: reading.labels.host_network === 'true',
    }),
  );
  each(answers.phase, true, (pod, { labels }) => Object.assign(pod, { status: labels.phase }));
  each(answers.unready, false, (pod) => {
    if (pod.status === 'Running') pod.status = 'Not ready';
  });
  each(answers.waiting, true, (pod, { labels }) => {
    if (!hasEnded(pod) && healthOf(pod.status) !== 'failing') pod.status = labels.reason;
  });
  for (const pod of pods.values()) pod.health = healthOf(pod.status);
  const newestFirst = [...(answers.seen ?? [])].sort((a, b) => b.value - a.value);
  each(newestFirst, true, (pod, reading) => Object.assign(pod, { node: pod.node ?? nodeOf(reading) }));
  each(answers.restarts, false, (pod, { value }) => Object.assign(pod, { restarts: value }));
  for (const figure of ['cpu', 'memory', 'disk', 'diskIo', 'received', 'sent'] as const) {
    const isTraffic = figure === 'received' || figure === 'sent';
    each(answers[figure], false, (pod, { value }) => {
      if (pod.health !== 'gone' && !hasEnded(pod) && !(isTraffic && pod.isOnHostNetwork)) pod[figure] = value;
    });
  }
  const rank = ({ health }: Pod) => HEALTHS.indexOf(health);
  return [...pods.values()].sort(
    (a, b) => rank(a) - rank(b) || (b.cpu ?? -1) - (a.cpu ?? -1) || (a.key < b.key ? -1 : 1),
  );
}

export function isAlertOfPod({ name, namespace, place }: Pod, labels: Labels): boolean {
  const pod = labels.exported_pod ?? labels.pod ?? labels.k8s_pod_name;
  const space = labels.exported_namespace ?? labels.namespace ?? labels.k8s_namespace_name ?? namespace;
  return pod === name && space === namespace && !conflict(place, labels);
}
