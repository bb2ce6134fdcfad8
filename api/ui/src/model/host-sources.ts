// The queries for the figures of hosts, for each program that reports them.
import { labelName, metricSelector, quoted } from '../core/quote';
import { meanRate, oneOf, type Rate, underscored, VIRTUAL_DEVICES } from './readings';

/** `cpu`, `memory` and `disk` are shares from 0 to 1. `disk` and `free` have a series for each mount point. */
export type Figure = 'cpu' | 'cores' | 'memory' | 'memoryBytes' | 'disk' | 'free' | 'received' | 'sent';

export interface Wanted {
  /** Matchers of the host, and those of its filesystems. */
  matchers: string[];
  mounts?: string[];
  rate: Rate;
  /** The rate in a quotient of two rates. Its error for a young series cancels out. */
  shareRate?: Rate;
}

/** The queries keep all labels of the target, because any of them may tell two hosts apart. */
export interface Source {
  name: string;
  /** Selectors with few series for each host. */
  signs: string[];
  queries(wanted: Wanted): Record<Figure, string>;
  restarts(lookbackS: number): string;
}

/** These filesystems are in memory, are always full, or show the space of another one. */
const PSEUDO = quoted(
  '.*tmpfs|autofs|devfs|efivarfs|erofs|fuse.(lxcfs|snapfuse)|iso9660|nsfs|overlay|proc|ramfs|rootfs|squashfs|sysfs',
);
const VIRTUAL = quoted(VIRTUAL_DEVICES);
const UPTIME_STEPS = 240;
const UPTIME_STEP_S_MIN = 15;

export const NODE_EXPORTER: Source = {
  name: 'node exporter',
  signs: [
    'node_uname_info',
    'node_memory_MemTotal_bytes',
    'node_cpu_seconds_total{cpu="0", mode="idle"}',
    'node_filesystem_size_bytes{mountpoint="/"}',
  ],
  queries({ matchers, mounts = [], rate, shareRate = meanRate }) {
    const node = (name: string, ...more: string[]) => metricSelector(`node_${name}`, [...matchers, ...more]);
    const time = (...more: string[]) => `sum without (cpu, mode) (${shareRate(node('cpu_seconds_total', ...more))})`;
    const traffic = (way: string) =>
      `sum without (device) (${rate(node(`network_${way}_bytes_total`, `device!~${VIRTUAL}`))})`;
    const available = node('filesystem_avail_bytes', `fstype!~${PSEUDO}`, ...mounts);
    const size = node('filesystem_size_bytes');
    // Like `df`, the share leaves out the blocks that are reserved for root. Some setups drop the metric of free bytes.
    const usable = `${size} - ${node('filesystem_free_bytes')} + ${node('filesystem_avail_bytes')} or ${size}`;
    // Without the brackets, the form of a rule would take the whole query for a condition, and offer no threshold.
    const writable = `unless (${node('filesystem_readonly')} == 1)`;
    return {
      cpu: `1 - ${time('mode="idle"')} / ${time()}`,
      cores: `count without (cpu, mode) (${node('cpu_seconds_total', 'mode="idle"')})`,
      memory: `1 - ${node('memory_MemAvailable_bytes')} / ${node('memory_MemTotal_bytes')}`,
      memoryBytes: node('memory_MemTotal_bytes'),
      disk: `1 - ${available} / (${usable}) ${writable}`,
      free: `${available} ${writable}`,
      received: traffic('receive'),
      sent: traffic('transmit'),
    };
  },
  // The boot time moves by a second when the clock is adjusted, so a count of its changes would be too high.
  restarts(lookbackS) {
    const stepS = Math.max(UPTIME_STEP_S_MIN, Math.ceil(lookbackS / UPTIME_STEPS));
    return `resets((time() - node_boot_time_seconds)[${lookbackS}s:${stepS}s])`;
  },
};

/** The root cgroup stands for the whole machine. */
export const CADVISOR: Source = {
  name: 'cAdvisor',
  signs: ['container_memory_working_set_bytes{id="/"}'],
  queries({ matchers, mounts = [], rate }) {
    const root = (name: string, ...more: string[]) =>
      metricSelector(`container_${name}`, [...matchers, 'id="/"', ...more]);
    const machine = (name: string) =>
      `max without (boot_id, machine_id, system_uuid) (${metricSelector(`machine_${name}`, matchers)})`;
    const traffic = (way: string) =>
      `sum without (id, interface) (${rate(root(`network_${way}_bytes_total`, `interface!~${VIRTUAL}`))})`;
    const used = root('fs_usage_bytes', 'device=~"/dev/.+"', 'device!~"/dev/(shm|loop.*)"', ...mounts);
    return {
      cpu: `sum without (id, cpu) (${rate(root('cpu_usage_seconds_total'))}) / ${machine('cpu_cores')}`,
      cores: machine('cpu_cores'),
      memory: `sum without (id) (${root('memory_working_set_bytes')}) / ${machine('memory_bytes')}`,
      memoryBytes: machine('memory_bytes'),
      disk: `${used} / ${root('fs_limit_bytes')}`,
      free: `${root('fs_limit_bytes')} - ${used}`,
      received: traffic('receive'),
      sent: traffic('transmit'),
    };
  },
  restarts: (lookbackS) => `resets(container_cpu_usage_seconds_total{id="/"}[${lookbackS}s])`,
};

/** Selects OpenTelemetry's host metrics in each translation of their names. */
export const OTEL_METRICS =
  '{__name__=~"system.(cpu.time|memory.(usage|utilization|limit)|filesystem.usage|network.io)(_.+)?"}';

/** The Collector and the SDKs follow different versions of the conventions, so an attribute has several names. */
export const OTEL_LABELS = {
  cpu: ['cpu', 'cpu_logical_number', 'system_cpu_logical_number'],
  cpuState: ['state', 'cpu_mode', 'system_cpu_state'],
  memoryState: ['state', 'system_memory_state'],
  diskState: ['state', 'system_filesystem_state'],
  diskType: ['type', 'system_filesystem_type'],
  diskMode: ['mode', 'system_filesystem_mode'],
  mount: ['mountpoint', 'system_filesystem_mountpoint'],
  device: ['device', 'system_device', 'network_interface_name'],
  direction: ['direction', 'network_io_direction'],
};
type Attribute = keyof typeof OTEL_LABELS;

/** `metrics` and `labels` are the names that the series of `OTEL_METRICS` have. */
export function otelSource(metrics: string[], labels: string[]): Source {
  const namesOf = (attribute: Attribute) => labels.filter((name) => OTEL_LABELS[attribute].includes(underscored(name)));
  // With several names in use, each series has only one of them, and passes the matchers of the others.
  const is = (attribute: Attribute, ...values: string[]) =>
    namesOf(attribute).map((name, _, all) => oneOf(name, all.length > 1 ? [...values, ''] : values));
  const isNot = (attribute: Attribute, regex: string) =>
    namesOf(attribute).map((name) => `${labelName(name)}!~${regex}`);
  const over = (operator: string, attributes: Attribute[], inner: string) =>
    `${operator} without (${attributes.flatMap(namesOf).map(labelName).join(', ')}) (${inner})`;
  const found = (name: string) =>
    metrics.filter((one) => underscored(one).replace(/(_seconds|_bytes|_ratio)?(_total)?$/, '') === `system_${name}`);
  const select = (name: string, matchers: string[]) => {
    const [first = `system_${name}`, ...others] = found(name);
    if (others.length === 0) return metricSelector(first, matchers);
    return `{${[oneOf('__name__', [first, ...others]), ...matchers].join(', ')}}`;
  };
  const firstCpus = select('cpu_time', [...is('cpu', '', '0', '1', 'cpu0'), ...is('cpuState', 'user')]);
  return {
    name: 'OpenTelemetry',
    signs: [firstCpus, select('memory_usage', is('memoryState', 'used')), select('filesystem_usage', is('mount', '/'))],
    queries({ matchers, mounts = [], rate, shareRate = meanRate }) {
      const system = (name: string, ...more: string[][]) => select(name, [...matchers, ...more.flat()]);
      const time = (...more: string[][]) => over('sum', ['cpu', 'cpuState'], shareRate(system('cpu_time', ...more)));
      const memory = (name: string, ...states: string[]) =>
        over('sum', ['memoryState'], system(name, is('memoryState', ...states)));
      const ifFound = (name: string, query: string) => (found(name).length > 0 ? `${query} or ` : '');
      // The states of slabs are left out, because the other states include them.
      const states = memory('memory_usage', 'used', 'free', 'buffered', 'buffers', 'cached', 'inactive');
      const memoryBytes = ifFound('memory_limit', system('memory_limit')) + states;
      const utilization = ifFound('memory_utilization', memory('memory_utilization', 'used'));
      const real = [...isNot('diskType', PSEUDO), ...isNot('diskMode', '"ro"'), ...mounts];
      const space = (...more: string[][]) => over('sum', ['diskState'], system('filesystem_usage', ...more));
      const traffic = (way: string) =>
        over(
          'sum',
          ['device', 'direction'],
          rate(system('network_io', is('direction', way), isNot('device', VIRTUAL))),
        );
      return {
        cpu: `1 - ${time(is('cpuState', 'idle'))} / ${time()}`,
        // A sender may add up all CPUs, and then their number is not known.
        cores: `${over('count', ['cpu', 'cpuState'], system('cpu_time', is('cpuState', 'idle')))} > 1`,
        memory: `${utilization}${memory('memory_usage', 'used')} / (${memoryBytes})`,
        memoryBytes,
        disk: `${space(is('diskState', 'used'), real)} / ${space(is('diskState', 'used', 'free'))}`,
        free: space(is('diskState', 'free'), real),
        received: traffic('receive'),
        sent: traffic('transmit'),
      };
    },
    restarts: (lookbackS) => `resets(${firstCpus}[${lookbackS}s])`,
  };
}
