// Pieces of PromQL, and rules about labels, that hosts and pods share.
import type { Unit } from '../core/format';
import { type Labels, labelName, quoted, regexOf } from '../core/quote';
import type { Range } from '../core/range';

/** One series of an instant query. */
export interface Reading {
  labels: Labels;
  value: number;
}

/** A graph of a host or a pod. It draws the first of its queries that has data. */
export interface Graph {
  title: string;
  unit: Unit;
  queries: string[];
  /** Returns the name of a curve. The default is the title. */
  nameOf?(labels: Labels): string | undefined;
}

/** Returns the increase per second of a selector's counters. */
export type Rate = (selector: string) => string;

/** The window of rates, and the longest silence of a live source. It has two samples at an interval of 60 s. */
export const WINDOW_MINUTES = 3;
export const TENANT = '__tenant_id__';
/** A list looks back at most this far, because it reads all samples of that time. */
export const LOOKBACK_S_MAX = 86_400;

/** Loopback, bridges, bonds, VLANs, tunnels and the devices of containers repeat the traffic of a physical device. */
export const VIRTUAL_DEVICES =
  'lo[0-9]*|eni.{11}|.+[.][0-9]+|(Loopback|azv|bond|br|cali|cbr|cilium|cni|docker|dummy|flannel|fw|genev|gke|ifb|kube|' +
  'lxc|lxd|ovn|ovs|podman|tailscale|tap|team|tun|vEth|veth|virbr|vlan|vmbr|vnet|vxlan|weave|wg).*';

export const rateOver =
  (window: string): Rate =>
  (selector) =>
    `rate(${selector}[${window}])`;

export const meanRate = rateOver(`${WINDOW_MINUTES}m`);

/** `rate` is too low for a series that is younger than the window, so the last two samples count for such a series. */
export const currentRate: Rate = (selector) =>
  `(${meanRate(selector)} and ${selector} offset ${WINDOW_MINUTES}m or i${meanRate(selector)})`;

export const lookbackS = ({ startMs, endMs }: Range, maxS = LOOKBACK_S_MAX): number =>
  Math.max(WINDOW_MINUTES * 60, Math.min(Math.ceil((endMs - startMs) / 1000), maxS));

export const equalTo = (labels: Labels): string[] =>
  Object.entries(labels).map(([name, value]) => `${labelName(name)}=${quoted(value)}`);

export const anyOf = (values: string[]): string => quoted([...new Set(values)].map(regexOf).join('|'));

export const oneOf = (label: string, values: string[]): string =>
  `${labelName(label)}${new Set(values).size === 1 ? `=${quoted(values[0] ?? '')}` : `=~${anyOf(values)}`}`;

/** Returns a name of OpenTelemetry as the default translation writes it. Other translations keep the dots. */
export const underscored = (name: string): string => name.replaceAll('.', '_');

export const picked = (labels: Labels, keeps: (name: string) => boolean): Labels =>
  Object.fromEntries(Object.entries(labels).filter(([name]) => keeps(name)));

/** Whether a label has different values in the two sets. A label that one of them lacks does not count. */
export const conflict = (a: Labels, b: Labels): boolean =>
  Object.entries(a).some(([name, value]) => value && b[name] && b[name] !== value);

/** Returns the labels of `own` that tell it from the others. A label that it lacks has the empty value. */
export function differing(own: Labels, all: Labels[]): Labels {
  const names = [...new Set(all.flatMap(Object.keys))].sort();
  const differs = (name: string) => all.some((labels) => labels[name] !== own[name]);
  return Object.fromEntries(names.filter(differs).map((name) => [name, own[name] ?? '']));
}

/** Returns the parameters that name the tenant and the labels of a host or a pod in an address. */
export function placeParams({ [TENANT]: tenant, ...labels }: Labels): { tenant?: string; label: string[] } {
  return { ...(tenant && { tenant }), label: Object.entries(labels).map(([name, value]) => `${name}=${value}`) };
}

export function placeOfParams(params: URLSearchParams): Labels {
  const pairs = params.getAll('label').map((pair) => /^([^=]+)=(.*)$/s.exec(pair));
  return Object.fromEntries(pairs.flatMap((pair) => (pair ? [[pair[1], pair[2]]] : [])));
}
