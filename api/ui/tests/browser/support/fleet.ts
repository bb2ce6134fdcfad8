// Made-up hosts and pods, in the form in which the node exporter, cAdvisor, kube-state-metrics and OpenTelemetry report them.
// Each has the series that would falsify a careless sum.
import type { Labels, Series } from './remote-write';

export const MIB = 2 ** 20;
export const GIB = 2 ** 30;

/** The scrapes of one target. */
export interface Timing {
  endMs: number;
  intervalS: number;
  lengthS: number;
}

/** Takes the seconds since the first scrape. */
type Value = number | ((passedS: number) => number);

const rising = (perSecond: number) => (passedS: number) => perSecond * (100_000 + passedS);

export function scraped({ endMs, intervalS, lengthS }: Timing, target: Labels) {
  const passed = Array.from({ length: Math.floor(lengthS / intervalS) + 1 }, (_, index) => index * intervalS);
  const firstMs = endMs - (passed.at(-1) ?? 0) * 1000;
  return (name: string, labels: Labels, value: Value): Series => ({
    labels: { __name__: name, ...target, ...labels },
    samples: passed.map((passedS) => [firstMs + passedS * 1000, typeof value === 'number' ? value : value(passedS)]),
  });
}

/** The true figures of a host with two cores, 8 GiB of memory and a disk of 100 GiB. */
export interface HostFacts {
  name: string;
  cpu: number;
  memory: number;
  disk: number;
  /** Bytes per second. The host sends half as many. */
  received: number;
  bootS?: Value;
}

export function nodeExporter(timing: Timing, target: Labels, host: HostFacts): Series[] {
  const series = scraped(timing, target);
  const filesystem = (device: string, fstype: string, mountpoint: string, share: number, readonly = 0) =>
    Object.entries({
      size_bytes: 105 * GIB,
      free_bytes: (105 - 100 * share) * GIB,
      avail_bytes: (100 - 100 * share) * GIB,
      readonly,
    }).map(([name, value]) => series(`node_filesystem_${name}`, { device, fstype, mountpoint }, value));
  const modes = Object.entries({ idle: 1 - host.cpu, user: 0.75 * host.cpu, system: 0.25 * host.cpu });
  return [
    series('up', {}, 1),
    series('node_uname_info', { nodename: host.name, machine: 'x86_64', release: '6.1.0', sysname: 'Linux' }, 1),
    // An adjustment of the clock moves the boot time by a second.
    series('node_boot_time_seconds', {}, host.bootS ?? ((passedS) => 1.7e9 + (Math.floor(passedS / 120) % 2))),
    series('node_memory_MemTotal_bytes', {}, 8 * GIB),
    series('node_memory_MemAvailable_bytes', {}, (1 - host.memory) * 8 * GIB),
    ...['0', '1'].flatMap((cpu) =>
      modes.map(([mode, share]) => series('node_cpu_seconds_total', { cpu, mode }, rising(share))),
    ),
    ...filesystem('/dev/sda1', 'ext4', '/', 0.05),
    ...filesystem('/dev/sdb1', 'xfs', '/srv/bound/data', host.disk),
    ...filesystem('/dev/sdb1', 'xfs', '/data', host.disk),
    ...filesystem('/dev/sdc1', 'ext4', '/media/archive', 1, 1),
    ...filesystem('/dev/loop0', 'squashfs', '/snap/core/1', 1, 1),
    ...filesystem('tmpfs', 'tmpfs', '/run', 0.99),
    ...['eth0', 'eth0.100', 'bond0', 'lo', 'docker0', 'veth1a2b3c'].flatMap((device) => [
      series('node_network_receive_bytes_total', { device }, rising(host.received)),
      series('node_network_transmit_bytes_total', { device }, rising(host.received / 2)),
    ]),
  ];
}

export function kubeletOfHost(timing: Timing, cluster: Labels, host: HostFacts): Series[] {
  const series = scraped(timing, { ...cluster, ...kubeletOf(host.name) });
  const machine = { boot_id: 'b1', machine_id: 'm1', system_uuid: 'u1' };
  return [
    series('machine_cpu_cores', machine, 2),
    series('machine_memory_bytes', machine, 8 * GIB),
    ...['/', '/kubepods.slice'].flatMap((id) => [
      series('container_cpu_usage_seconds_total', { id, cpu: 'total' }, rising(2 * host.cpu)),
      series('container_memory_working_set_bytes', { id }, host.memory * 8 * GIB),
    ]),
    ...Object.entries({ '/dev/sda1': host.disk, '/dev/shm': 1, '/run': 1 }).flatMap(([device, share]) => [
      series('container_fs_usage_bytes', { id: '/', device }, share * 100 * GIB),
      series('container_fs_limit_bytes', { id: '/', device }, 100 * GIB),
    ]),
    ...['ens5', 'cni0', 'flannel.1'].flatMap((name) => [
      series('container_network_receive_bytes_total', { id: '/', interface: name }, rising(host.received)),
      series('container_network_transmit_bytes_total', { id: '/', interface: name }, rising(host.received / 2)),
    ]),
  ];
}

/** Returns a request of OTLP. The Collector has short names for attributes, and the conventions have long ones. */
export function hostMetrics(timing: Timing, resource: Labels, host: HostFacts, style: 'collector' | 'conventions') {
  const attributes = (labels: Labels) =>
    Object.entries(labels).map(([key, stringValue]) => ({ key, value: { stringValue } }));
  const key = (short: string, long: string) => (style === 'collector' ? short : long);
  const sum = (name: string, unit: string, isMonotonic: boolean, all: [Labels, Value][]) => {
    const dataPoints = all.flatMap(([labels, value]) =>
      scraped(timing, {})('', {}, value).samples.map(([timeMs, asDouble]) => ({
        attributes: attributes(labels),
        timeUnixNano: `${timeMs}000000`,
        asDouble,
      })),
    );
    return { name, unit, sum: { aggregationTemporality: 2, isMonotonic, dataPoints } };
  };
  const states = (name: string, values: Record<string, Value>, more: Labels = {}) =>
    Object.entries(values).map(([state, value]): [Labels, Value] => [{ ...more, [name]: state }, value]);
  const times = (cpu: string) =>
    states(
      key('state', 'cpu.mode'),
      { idle: rising(1 - host.cpu), user: rising(host.cpu) },
      { [key('cpu', 'cpu.logical_number')]: key(`cpu${cpu}`, cpu) },
    );
  const rest = (1 - host.memory) * 8 * GIB;
  const memory = { used: host.memory * 8 * GIB, free: rest / 2, cached: rest / 2, slab_reclaimable: rest / 4 };
  const filesystem = (device: string, mount: string, type: string, mode: string, share: number) =>
    states(
      key('state', 'system.filesystem.state'),
      { used: share * 100 * GIB, free: (1 - share) * 100 * GIB, reserved: 5 * GIB },
      {
        [key('device', 'system.device')]: device,
        [key('mountpoint', 'system.filesystem.mountpoint')]: mount,
        [key('type', 'system.filesystem.type')]: type,
        [key('mode', 'system.filesystem.mode')]: mode,
      },
    );
  const traffic = (device: string) =>
    states(
      key('direction', 'network.io.direction'),
      { receive: rising(host.received), transmit: rising(host.received / 2) },
      { [key('device', 'network.interface.name')]: device },
    );
  const metrics = [
    sum('system.cpu.time', 's', true, ['0', '1'].flatMap(times)),
    sum('system.memory.usage', 'By', false, states(key('state', 'system.memory.state'), memory)),
    sum('system.filesystem.usage', 'By', false, [
      ...filesystem('/dev/sdb1', '/data', 'ext4', 'rw', host.disk),
      ...filesystem('/dev/sdc1', '/media/archive', 'ext4', 'ro', 1),
      ...filesystem('tmpfs', '/run', 'tmpfs', 'rw', 1),
    ]),
    sum('system.network.io', 'By', true, ['eth0', 'lo'].flatMap(traffic)),
  ];
  return { resourceMetrics: [{ resource: { attributes: attributes(resource) }, scopeMetrics: [{ metrics }] }] };
}

/** The true figures of a pod. Its containers have equal parts of them. */
export interface PodFacts {
  name: string;
  namespace: string;
  node: string;
  containers: string[];
  cores: number;
  bytes: number;
  /** Bytes per second. The pod sends half as many, and reads and writes as many each. */
  received: number;
  restarts: number;
  phase?: string;
  waiting?: string;
  isOnHostNetwork?: boolean;
}

const kubeletOf = (node: string) => ({ job: 'kubelet', metrics_path: '/metrics/cadvisor', instance: node, node });

/** `pause` is the name of the pause container: none with containerd, and `POD` with CRI-O. */
export function cadvisor(timing: Timing, cluster: Labels, pod: PodFacts, pause = '', run = 'a'): Series[] {
  const series = scraped(timing, { ...cluster, ...kubeletOf(pod.node), namespace: pod.namespace, pod: pod.name });
  const id = `/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod${pod.name}.slice`;
  const cgroup = (container: string, image: string) => {
    const name = `${container}-${run}`;
    return { container, image, name, id: `${id}/cri-containerd-${name}.scope` };
  };
  const sandbox = cgroup(pause, 'registry.example/pause:3.10');
  const usage = (labels: Labels, part: number) => [
    series('container_cpu_usage_seconds_total', { ...labels, cpu: 'total' }, rising(part * pod.cores)),
    series('container_memory_working_set_bytes', labels, part * pod.bytes),
    ...['reads', 'writes'].map((way) =>
      series(`container_fs_${way}_bytes_total`, { ...labels, device: '/dev/sda' }, rising(part * pod.received)),
    ),
  ];
  const part = 1 / pod.containers.length;
  return [
    ...usage({ id }, 1.05),
    ...usage(sandbox, 0.05).slice(0, 2),
    ...pod.containers.flatMap((container) => {
      const labels = cgroup(container, `registry.example/${container}:1`);
      return [
        ...usage(labels, part),
        series('container_fs_usage_bytes', { ...labels, device: '/dev/sda1' }, part * MIB),
      ];
    }),
    series('container_network_receive_bytes_total', { ...sandbox, interface: 'eth0' }, rising(pod.received)),
    series('container_network_transmit_bytes_total', { ...sandbox, interface: 'eth0' }, rising(pod.received / 2)),
  ];
}

export function kubeState(timing: Timing, cluster: Labels, pod: PodFacts): Series[] {
  const { name, namespace, node, phase = 'Running', waiting } = pod;
  const target = { job: 'kube-state-metrics', instance: '10.42.0.9:8443', container: 'kube-rbac-proxy-main' };
  const series = scraped(timing, { ...target, ...cluster, namespace, pod: name, uid: `uid-${name}` });
  const oneOf = (metric: string, label: string, values: string[], present: string) =>
    values.map((value) => series(metric, { [label]: value }, Number(value === present)));
  const [first = ''] = pod.containers;
  return [
    series('kube_pod_info', { node, created_by_kind: 'ReplicaSet', host_network: String(!!pod.isOnHostNetwork) }, 1),
    ...oneOf('kube_pod_status_phase', 'phase', ['Pending', 'Running', 'Succeeded', 'Failed', 'Unknown'], phase),
    ...oneOf(
      'kube_pod_status_ready',
      'condition',
      ['true', 'false', 'unknown'],
      String(phase === 'Running' && !waiting),
    ),
    ...pod.containers.flatMap((container) => [
      series('kube_pod_container_status_restarts_total', { container }, container === first ? pod.restarts : 0),
      series('kube_pod_container_resource_limits', { container, node, resource: 'memory', unit: 'byte' }, GIB),
    ]),
    ...(waiting ? [series('kube_pod_container_status_waiting_reason', { container: first, reason: waiting }, 1)] : []),
  ];
}
