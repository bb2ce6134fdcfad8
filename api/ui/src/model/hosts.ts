// Hosts, put together from the series of their sources. Each machine becomes one host, however many sources report it.
import { grouped } from '../core/frame';
import type { Labels } from '../core/quote';
import { type Figure, NODE_EXPORTER, OTEL_LABELS, type Source } from './host-sources';
import {
  conflict,
  differing,
  equalTo,
  oneOf,
  picked,
  type Reading,
  TENANT,
  underscored,
  WINDOW_MINUTES,
} from './readings';

/** The series that one source has for one host. */
export interface Target {
  source: Source;
  key: string;
  labels: Labels;
  /** Labels, and attributes of the resource, with underscores in their names. */
  facts: Labels;
  /** Matchers that select this target and no other. */
  matchers: string[];
  seenMs?: number;
  bootS?: number;
  state: 'up' | 'down' | 'silent';
  /** Whether several hosts write into these series, or may do so because the series name no host. */
  mixed?: 'surely' | 'perhaps';
}

export interface Host {
  name: string;
  /** All names and addresses under which other data may know the host. */
  aliases: string[];
  /** Its cluster, and the labels that tell it from hosts of the same name. */
  place: Labels;
  /** The best source comes first. */
  targets: Target[];
  state: Target['state'];
}

export interface Filesystem {
  mount: string;
  device: string;
  share: number;
  freeBytes?: number;
  /** The label that names the mount point, and the bind mounts of the same filesystem. */
  label: string;
  otherMounts: string[];
  target: Target;
}

export type HostFigures = Partial<Record<Exclude<Figure, 'disk' | 'free'> | 'restarts', number>> & {
  /** The fullest comes first. */
  filesystems: Filesystem[];
};

export type MeasuredHost = Host & HostFigures;

/** Answers about all hosts. Each value of `seen` and `resources` is the time of the last sample, in seconds. */
export interface Survey {
  seen: [Source, Reading[]][];
  boots: Reading[];
  ups: Reading[];
  resources: Reading[];
  endMs: number;
}

export type Answers = Map<Source, Partial<Record<Figure | 'restarts', Reading[]>>>;

/** Labels that the exporters put on single metrics. */
const OF_METRICS = [
  ...Object.values(OTEL_LABELS).flat(),
  '__name__|device_error|fstype|id|interface|domainname|machine|nodename|release|sysname|version',
].join('|');
/** Labels of the program that reports or scrapes. They differ between replicas, and change with a new pod. */
const OF_SENDERS =
  'app|k8s_app|chart|component|container|endpoint|metrics_path|namespace|pod|service|uid|.*replica_*|' +
  '(app_kubernetes_io|controller|helm_sh|k8s_pod|os|otel_scope|pod_template|process|service|telemetry)_.+';
const NOT_OF_HOSTS = new RegExp(`^((exported_)?(${OF_METRICS})|${OF_SENDERS})$`);
const RESOURCE_FACTS = /^(host_name|host_id|k8s_node_name|k8s_cluster_name)$/;
/** Labels that stay in a host's queries even without a twin, so that an alert does not cover a later one. */
const ALWAYS_MATCHED = /^(cluster|host_name|k8s_cluster_name|k8s_node_name)$/;
/** Labels of logs and alerts that may name a host. */
export const HOST_LABELS = [
  'host',
  'hostname',
  'host_name',
  'nodename',
  'node',
  'node_name',
  'k8s_node_name',
  'instance',
];
/** Names that many machines have, and the ids that Docker gives as names. */
const NO_NAME = /^(localhost(\.localdomain)?|127\.[\d.]+|\[?::1\]?|[0-9a-f]{12})$/;
const BOOT_JITTER_S = 5;
const SAME_SHARE = 0.001;
const BIND_MOUNTS_MAX = 20;
const STATES = ['up', 'down', 'silent'];

const ofHost = (labels: Labels): Labels => picked(labels, (name) => !NOT_OF_HOSTS.test(underscored(name)));
const keyOf = (labels: Labels): string => JSON.stringify(Object.entries(ofHost(labels)).sort());
const jobKey = (labels: Labels): string => JSON.stringify([labels[TENANT], labels.job]);
const instanceKey = (labels: Labels): string => jobKey(labels) + (labels.instance ?? '');
const byKey = (readings: Reading[] = []) => grouped(readings, ({ labels }) => keyOf(labels));
const largest = (readings: Reading[] = []): number | undefined =>
  readings.length > 0 ? readings.reduce((most, { value }) => Math.max(most, value), -Infinity) : undefined;
const newestFirst = (readings: Reading[] = []) => [...readings].sort((a, b) => b.value - a.value);
const withoutPort = (address = ''): string => address.replace(/:\d+$/, '');
const shortName = (name: string): string => (/^[\d.]+$/.test(name) ? name : name.replace(/\..*/s, '')).toLowerCase();

function factsOf(labels: Labels): Labels {
  const facts = Object.fromEntries(Object.entries(labels).map(([name, value]) => [underscored(name), value]));
  return facts.k8s_cluster_name ? { cluster: facts.k8s_cluster_name, ...facts } : facts;
}

function targetsOf({ seen, boots, ups, resources, endMs }: Survey): Target[] {
  const bootsByKey = byKey(boots);
  const upsByKey = byKey(ups);
  const resourcesByInstance = grouped(resources, ({ labels }) => instanceKey(labels));
  const isFresh = (timeS = 0) => timeS * 1000 > endMs - WINDOW_MINUTES * 60_000;
  return seen.flatMap(([source, readings]) =>
    [...byKey(readings)].map(([key, own]): Target => {
      const labels = ofHost(own[0]?.labels ?? {});
      const infos = newestFirst(resourcesByInstance.get(instanceKey(labels)))
        .map(({ labels: info, value }) => ({
          value,
          facts: picked(factsOf(info), (name) => RESOURCE_FACTS.test(name)),
        }))
        .filter(({ facts }) => !conflict(facts, factsOf(labels)));
      const senders = new Set(infos.filter(({ value }) => isFresh(value)).map(({ facts }) => facts.host_name));
      const nodename = newestFirst(own).find((reading) => reading.labels.nodename)?.labels.nodename;
      const facts = factsOf({ ...(senders.size <= 1 && infos[0]?.facts), ...(nodename && { nodename }), ...labels });
      const seenS = largest(own) ?? 0;
      const isDown = largest(upsByKey.get(key)) === 0;
      return {
        source,
        key,
        labels,
        facts,
        matchers: [],
        seenMs: seenS * 1000,
        bootS: largest(bootsByKey.get(key)),
        state: isDown ? 'down' : isFresh(seenS) ? 'up' : 'silent',
        mixed: senders.size > 1 ? 'surely' : namesOf(facts).length === 0 && !labels.instance ? 'perhaps' : undefined,
      };
    }),
  );
}

/** Returns the targets that were down in the whole range, in jobs whose other targets are all node exporters. */
function neverSeen(targets: Target[], ups: Reading[]): Target[] {
  const exporters = targets.filter(({ source }) => source === NODE_EXPORTER);
  const known = new Set(exporters.map(({ key }) => key));
  const others = [...byKey(ups)].flatMap(([key, own]) =>
    known.has(key) ? [] : { key, labels: ofHost(own[0]?.labels ?? {}), isUp: largest(own) !== 0 },
  );
  const jobs = new Set(exporters.map(({ labels }) => jobKey(labels)));
  for (const { labels, isUp } of others) if (isUp) jobs.delete(jobKey(labels));
  return others
    .filter(({ labels }) => jobs.has(jobKey(labels)))
    .map(({ key, labels }) => ({
      source: NODE_EXPORTER,
      key,
      labels,
      facts: factsOf(labels),
      matchers: [],
      state: 'down',
    }));
}

function withMatchers(targets: Target[]): Target[] {
  const twins = grouped(targets, ({ source, labels }) => source.name + instanceKey(labels));
  return [...twins.values()].flatMap((group) =>
    group.map((target) => {
      const { job = '', instance = '' } = target.labels;
      const usual = picked(target.labels, (name) => ALWAYS_MATCHED.test(underscored(name)));
      const all = group.map(({ labels }) => labels);
      return { ...target, matchers: equalTo({ job, instance, ...usual, ...differing(target.labels, all) }) };
    }),
  );
}

/** Returns the names of a target's host, the best first. An instance without a port is a name that a user has chosen. */
function namesOf(facts: Labels): string[] {
  const address = withoutPort(facts.instance);
  const chosen = address === facts.instance && !/^[\d.]+$/.test(address) ? address : undefined;
  const { node, k8s_node_name, kubernetes_io_hostname, host_name, hostname, host, nodename } = facts;
  const names = [node, k8s_node_name, kubernetes_io_hostname, host_name, hostname, host, chosen, nodename, address];
  return names.flatMap((name) => (name && !NO_NAME.test(name) ? name : []));
}

function nameOf({ facts }: Target): string {
  const [best] = namesOf(facts);
  // The port may be all that tells two addresses apart.
  return (best === withoutPort(facts.instance) ? undefined : best) ?? facts.instance ?? facts.job ?? '(no name)';
}

/** Whether two names are equal, or one is the other with a domain. */
export function isSameName(a: string, b: string): boolean {
  const [first, second] = [a.toLowerCase(), b.toLowerCase()];
  return first === second || shortName(first) === second || first === shortName(second);
}

const scopeOf = ({ facts }: Target): Labels =>
  picked(facts, (name) => !['job', 'instance', 'nodename', 'host_name'].includes(name));

function isSameMachine(a: Target, b: Target): boolean {
  if (conflict(scopeOf(a), scopeOf(b))) return false;
  if (a.source !== NODE_EXPORTER || b.source !== NODE_EXPORTER)
    return namesOf(a.facts).some((name) => namesOf(b.facts).some((other) => isSameName(name, other)));
  if (a.facts.node && a.facts.node === b.facts.node) return true;
  // Copies of one image have the same name, and one job scrapes no machine twice.
  const hasSameBoot = Math.abs((a.bootS ?? Number.NaN) - (b.bootS ?? Number.NaN)) <= BOOT_JITTER_S;
  return a.facts.job !== b.facts.job && a.facts.nodename === b.facts.nodename && hasSameBoot;
}

/** A target joins a machine only if no second one fits. */
function machinesOf(targets: Target[]): Target[][] {
  const machines: Target[][] = [];
  const byName = new Map<string, Set<Target[]>>();
  for (const target of targets) {
    const names = namesOf(target.facts).map(shortName);
    const near = new Set(names.flatMap((name) => [...(byName.get(name) ?? [])]));
    const fitting = [...near].filter(([first]) => first && isSameMachine(first, target));
    const machine = (fitting.length === 1 && fitting[0]) || [];
    if (machine.length === 0) machines.push(machine);
    machine.push(target);
    for (const name of names) byName.set(name, (byName.get(name) ?? new Set()).add(machine));
  }
  return machines;
}

/** The sources in `survey.seen` are in the order of preference. */
export function hostsOf(survey: Survey): Host[] {
  const seen = targetsOf(survey);
  const machines = machinesOf(withMatchers([...seen, ...neverSeen(seen, survey.ups)]));
  const named = machines.flatMap((targets) => (targets[0] ? { first: targets[0], targets } : []));
  return [...grouped(named, ({ first }) => nameOf(first))].flatMap(([name, namesakes]) =>
    namesakes.map(({ first, targets }) => {
      const sorted = [...targets].sort((a, b) => STATES.indexOf(a.state) - STATES.indexOf(b.state));
      const all = namesakes.map((one) => one.first.facts);
      const usual = picked(first.facts, (label) => label === 'cluster' || label === TENANT);
      return {
        name,
        aliases: [...new Set([name, ...targets.flatMap(({ facts }) => namesOf(facts))])],
        place: { ...usual, ...differing(first.facts, all) },
        targets: sorted,
        state: sorted[0]?.state ?? 'silent',
      };
    }),
  );
}

/** Returns the hosts that an address names. A link from a pod or a span may have another name, or other labels. */
export function hostsNamed(hosts: Host[], name: string, place: Labels): Host[] {
  const near = hosts.filter(({ aliases }) => aliases.some((alias) => isSameName(alias, name)));
  const hasPlace = ({ facts }: Target) =>
    Object.entries(place).every(([label, value]) => (facts[label] ?? '') === value);
  const exact = near.filter((host) => host.name === name && host.targets.some(hasPlace));
  return exact.length > 0 ? exact : near.filter(({ targets }) => targets.every(({ facts }) => !conflict(facts, place)));
}

export function isAlertOfHost({ aliases, targets }: Host, labels: Labels): boolean {
  const fitting = targets.filter((target) => !conflict(scopeOf(target), labels));
  const isOfTarget = ({ labels: { job, instance } }: Target) =>
    instance !== undefined && instance === labels.instance && (labels.job ?? job) === job;
  const isNamed = HOST_LABELS.some((label) => aliases.includes(labels[label] ?? ''));
  return fitting.some(isOfTarget) || (fitting.length > 0 && isNamed);
}

const labelAmong = (labels: Labels, names: string[]) =>
  Object.keys(labels).find((name) => names.includes(underscored(name)));
/** cAdvisor knows only the device. */
const mountLabel = (labels: Labels): string => labelAmong(labels, OTEL_LABELS.mount) ?? 'device';
export const mountOf = (labels: Labels): string => labels[mountLabel(labels)] ?? '';

/** A filesystem with several mount points gets the shortest one. */
function filesystemsOf(target: Target, shares: Reading[], frees: Reading[] = []): Filesystem[] {
  const freeBytes = new Map(frees.map(({ labels, value }) => [mountOf(labels), value]));
  const found: Filesystem[] = [];
  for (const { labels, value: share } of [...shares].sort(
    (a, b) => mountOf(a.labels).length - mountOf(b.labels).length,
  )) {
    const mount = mountOf(labels);
    const device = labels[labelAmong(labels, OTEL_LABELS.device) ?? ''] ?? '';
    const same = found.find((one) => one.device === device && Math.abs(one.share - share) < SAME_SHARE);
    if (same && same.mount !== mount) same.otherMounts.push(mount);
    if (same) continue;
    const label = mountLabel(labels);
    found.push({ mount, device, share, freeBytes: freeBytes.get(mount), label, otherMounts: [], target });
  }
  return found.sort((a, b) => b.share - a.share);
}

/** Returns matchers that leave out bind mounts, so that a full disk fires one alert. */
export function withoutBindMounts(filesystems: Filesystem[]): string[] {
  const mounts = filesystems.flatMap(({ otherMounts }) => otherMounts).slice(0, BIND_MOUNTS_MAX);
  const label = filesystems[0]?.label;
  return label && mounts.length > 0 ? [oneOf(label, mounts).replace(/=(~?)/, (_, tilde) => `!${tilde || '='}`)] : [];
}

/** Takes each figure from the best source that has it. A host that is not up has only its restarts. */
export function measured(hosts: Host[], answers: Answers): MeasuredHost[] {
  const indexes = new Map<Reading[] | undefined, Map<string, Reading[]>>();
  const readingsOf = ({ source, key }: Target, figure: Figure | 'restarts') => {
    const all = answers.get(source)?.[figure];
    if (!indexes.has(all)) indexes.set(all, byKey(all));
    return indexes.get(all)?.get(key);
  };
  return hosts.map((host) => {
    const own = host.targets.filter(({ mixed }) => mixed !== 'surely');
    const live = own.filter(({ state }) => state === 'up');
    const best = (figure: Figure | 'restarts', targets = live) =>
      targets.map((target) => largest(readingsOf(target, figure))).find((value) => value !== undefined);
    const ofDisks = live.find((target) => readingsOf(target, 'disk'));
    return {
      ...host,
      cpu: best('cpu'),
      cores: best('cores'),
      memory: best('memory'),
      memoryBytes: best('memoryBytes'),
      received: best('received'),
      sent: best('sent'),
      restarts: best('restarts', own),
      filesystems: ofDisks
        ? filesystemsOf(ofDisks, readingsOf(ofDisks, 'disk') ?? [], readingsOf(ofDisks, 'free'))
        : [],
    };
  });
}

/** Hosts that are down or silent come first, and then the others by their largest share. */
export function worstHostsFirst(a: MeasuredHost, b: MeasuredHost): number {
  const load = ({ state, cpu = 0, memory = 0, filesystems }: MeasuredHost) =>
    state === 'up' ? Math.max(cpu, memory, filesystems[0]?.share ?? 0) : state === 'down' ? 3 : 2;
  return load(b) - load(a) || a.name.localeCompare(b.name);
}
