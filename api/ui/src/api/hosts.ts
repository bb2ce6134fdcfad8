// Loads hosts and their figures, and finds their logs, traces and pods.
import type { Ask } from '../core/http';
import { attribute, metricSelector, quoted } from '../core/quote';
import { placeFilters } from '../model/events';
import { CADVISOR, NODE_EXPORTER, OTEL_METRICS, otelSource, type Source } from '../model/host-sources';
import { HOST_LABELS, type Host, hostsOf, isSameName, type MeasuredHost, measured } from '../model/hosts';
import { ALL_STREAMS } from '../model/logql';
import { OF_CADVISOR, OF_KUBE } from '../model/pods';
import { currentRate, lookbackS, oneOf, picked, type Reading } from '../model/readings';
import { findLinks } from './links';
import { streamLabels, streamLabelValues } from './logs';
import { labelNames, labelValues, metricNames } from './metrics';
import { read, readAll } from './readings';
import { tagValues } from './traces';

/** More jobs than these would not fit into an address, so all jobs are read. */
const JOBS_MAX = 50;
const HOST_ATTRIBUTES = ['host.name', 'k8s.node.name'];

async function findOtel(ask: Ask): Promise<Source | undefined> {
  const metrics = await metricNames(ask, OTEL_METRICS);
  return metrics.length > 0 ? otelSource(metrics, await labelNames(ask, OTEL_METRICS)) : undefined;
}

/** Finds the hosts that have samples in the last `seconds` of the range. */
export async function findHosts(ask: Ask, seconds = lookbackS(ask.range)): Promise<Host[]> {
  const lastTime = (selector: string) => `ts_of_last_over_time(${selector}[${seconds}s])`;
  const look = async (source?: Source): Promise<[Source, Reading[]][]> =>
    source ? [[source, await read(ask, source.signs.map(lastTime).join(' or '))]] : [];
  const [exporters, otel, cadvisor] = await Promise.all([
    look(NODE_EXPORTER),
    findOtel(ask).then(look),
    look(CADVISOR),
  ]);
  const ofJobs = (seen: typeof otel, query: (matchers: string[]) => string) => {
    const jobs = [...new Set(seen.flatMap(([, readings]) => readings.map(({ labels }) => labels.job ?? '')))];
    return jobs.length > 0 ? read(ask, query(jobs.length > JOBS_MAX ? [] : [oneOf('job', jobs)])) : [];
  };
  const seen = [...exporters, ...otel, ...cadvisor];
  const [boots, ups, resources] = await Promise.all([
    ofJobs(exporters, () => `last_over_time(node_boot_time_seconds[${seconds}s])`),
    ofJobs(seen, (jobs) => metricSelector('up', jobs)),
    ofJobs(otel, (jobs) => lastTime(metricSelector('target_info', jobs))),
  ]);
  return hostsOf({ seen, boots, ups, resources, endMs: ask.range.endMs });
}

/** Adds the figures at the end of the range. */
export async function measure(ask: Ask, hosts: Host[]): Promise<MeasuredHost[]> {
  const targets = hosts.flatMap((host) => host.targets);
  const answers = [...new Set(targets.map(({ source }) => source))].map(async (source) => {
    const own = targets.filter((target) => target.source === source);
    const matchers = (own.length === 1 && own[0]?.matchers) || [];
    const queries = {
      ...source.queries({ matchers, rate: currentRate }),
      restarts: source.restarts(lookbackS(ask.range)),
    };
    return [source, await readAll(ask, queries)] as const;
  });
  return measured(hosts, new Map(await Promise.all(answers)));
}

export const loadHosts = async (ask: Ask): Promise<MeasuredHost[]> => measure(ask, await findHosts(ask));

export interface Surroundings {
  /** A query for each label by which logs name the host. */
  logs: { label: string; query: string }[];
  traces?: string;
  /** The host's name in Kubernetes, if it has pods. */
  node?: string;
}

/** Finds the names under which the tenant's other data know a host. */
export async function findSurroundings(ask: Ask, { aliases, place }: Host): Promise<Surroundings> {
  const own = (values: string[]) => values.filter((value) => aliases.some((alias) => isSameName(alias, value)));
  const inStreams = async () => {
    const present = await streamLabels(ask);
    const labels = HOST_LABELS.filter((label) => present.includes(label));
    return Promise.all(labels.map(async (label) => ({ label, names: own(await streamLabelValues(ask, label)) })));
  };
  const inSpans = HOST_ATTRIBUTES.map((name) => attribute('resource', name)).map(async (field) =>
    own(await tagValues(ask, field)).map((name) => `${field} = ${quoted(name)}`),
  );
  const [links, streams, conditions, nodes] = await Promise.all([
    findLinks(ask),
    inStreams(),
    Promise.all(inSpans),
    Promise.all([OF_KUBE, OF_CADVISOR].map((selector) => labelValues(ask, 'node', selector))),
  ]);
  const filters = placeFilters(picked(place, (label) => label === 'cluster'));
  const logs = streams.flatMap(({ label, names }) =>
    names.length > 0 ? { label, query: `{${oneOf(label, names)}}${filters}` } : [],
  );
  // OTLP makes the name of the host a field of each line.
  if (links.pod.logs.some(({ label, stream }) => label === 'host_name' && !stream))
    logs.push({ label: 'host_name', query: `${ALL_STREAMS} | ${oneOf('host_name', aliases)}${filters}` });
  const spans = conditions.flat();
  return { logs, traces: spans.length > 0 ? `{ ${spans.join(' || ')} }` : undefined, node: own(nodes.flat())[0] };
}
