// Queries that lead from one signal to another, made of the labels that the node has found to match.

import type { Label, Links, Match } from '../api/documents';
import { attribute, type Labels, labelName, quoted, regexOf } from '../core/quote';
import { ALL_STREAMS } from './logql';

export type { Label, Links, Match };

/** The service, and the pod or else the host, that a span, a line or a sample comes from. */
export interface Origin {
  service?: string;
  pod?: string;
  host?: string;
  namespace?: string;
}

/** The label that the node gives to each stream. */
export const SERVICE_NAME: Label = { label: 'service_name', prefixed: false, stream: true };
/** OTLP makes the attribute `host.name` a field of each line, and a label of `target_info`. */
const HOST_NAME: Label = { label: 'host_name', prefixed: false, stream: false };
/** More services than these make a selector that is hard to read. */
const SERVICES_MAX = 20;
const METRIC_LABELS_MAX = 3;

export function matcher({ label, prefixed }: Label, values: string[]): string {
  const name = labelName(label);
  if (!prefixed && values.length === 1) return `${name}=${quoted(values[0] ?? '')}`;
  const any = values.map(regexOf).join('|');
  return `${name}=~${quoted(prefixed ? `(.*/)?(${any})` : any)}`;
}

export const plainValue = (label: Label, value: string): string =>
  label.prefixed ? value.slice(value.lastIndexOf('/') + 1) : value;

/**
 * Returns the word for the things that `links.pod` matches. An SDK in a pod reports the pod's name as `host.name`, so
 * such a name is that of a pod if a label for pods has it, too.
 */
export function podNoun({ pod }: Links): 'pod' | 'host' {
  const labels = [...pod.logs, ...pod.metrics];
  const isHostName = pod.span_attribute ? pod.span_attribute === 'host.name' : labels.length > 0;
  return isHostName && labels.every(({ label }) => label === HOST_NAME.label) ? 'host' : 'pod';
}

/** A tenant may have programs in pods and on plain hosts. */
function withPlace(links: Links, origin: Origin, hostName?: string): Origin {
  const { pod, ...others } = origin;
  const host = podNoun(links) === 'host' ? (pod ?? hostName) : pod ? undefined : hostName;
  return host ? { ...others, host } : origin;
}

export const podAttribute = (links?: Links): string => links?.pod.span_attribute ?? 'k8s.pod.name';
export const podField = (links?: Links): string => attribute('resource', podAttribute(links));
const namespaceAttribute = (links?: Links): string => links?.namespace.span_attribute ?? 'k8s.namespace.name';
export const namespaceField = (links?: Links): string => attribute('resource', namespaceAttribute(links));

export function originOfSpan(links: Links, resource: Labels): Origin {
  const origin = {
    service: resource[links.service.span_attribute ?? 'service.name'],
    pod: resource[podAttribute(links)],
    namespace: resource[namespaceAttribute(links)],
  };
  return withPlace(links, origin, resource['host.name']);
}

export function originOfLabels(links: Links, signal: 'logs' | 'metrics', labels: Labels): Origin {
  const value = (match: Match) => {
    const found = match[signal].find(({ label }) => labels[label]);
    return found && plainValue(found, labels[found.label] ?? '');
  };
  const origin = { service: value(links.service), pod: value(links.pod), namespace: value(links.namespace) };
  return withPlace(links, origin, labels[HOST_NAME.label]);
}

function logQuery(conditions: [Label | undefined, (string | undefined)[]][]): string {
  const parts = conditions.flatMap(([label, values]) => {
    const known = values.flatMap((value) => value || []);
    return label && known.length > 0 ? [{ isStream: label.stream, text: matcher(label, known) }] : [];
  });
  const matchers = parts.filter((part) => part.isStream).map((part) => part.text);
  const filters = parts.filter((part) => !part.isStream).map((part) => ` | ${part.text}`);
  return (matchers.length > 0 ? `{${matchers.join(', ')}}` : ALL_STREAMS) + filters.join('');
}

export const serviceLogsQuery = (links: Links, service: string): string =>
  logQuery([[links.service.logs[0] ?? SERVICE_NAME, [service]]]);

/** Returns the query for the lines of the pod or the host. Returns none if the logs do not name it. */
export function podLogsQuery(links: Links, { service, pod, host, namespace }: Origin): string | undefined {
  const podLabel = pod ? links.pod.logs[0] : links.pod.logs.find(({ label }) => label === HOST_NAME.label);
  const name = pod || host;
  if (!name || !podLabel) return undefined;
  // A filter on metadata reads all lines of its streams, so the service narrows them.
  const serviceLabel = podLabel.stream ? undefined : links.service.logs[0];
  return logQuery([
    [links.namespace.logs[0], [namespace]],
    [serviceLabel, [service]],
    [podLabel, [name]],
  ]);
}

export function traceLogsQuery(links: Links, traceId: string, services: string[]): string {
  const streams = logQuery([[links.service.logs[0], services.length > SERVICES_MAX ? [] : services]]);
  const field = links.trace_id.log_field;
  // Programs with ids of 64 bits write them without the zeros in front.
  const short = traceId.replace(/^0{16}/, '');
  if (!field) return `${streams} |= ${quoted(short)}`;
  return `${streams} | ${matcher({ label: field, prefixed: false, stream: false }, [...new Set([traceId, short])])}`;
}

/** Returns lists of matchers for the metrics of the pod, the host, or else the service. The narrowest comes first. */
export function metricMatchers(links: Links, { service, pod, host, namespace }: Origin): string[][] {
  if (host && !pod) return [[matcher(HOST_NAME, [host])]];
  const [match, value] = pod ? [links.pod, pod] : [links.service, service ?? ''];
  const own = match.metrics.slice(0, METRIC_LABELS_MAX).map((label) => [matcher(label, [value])]);
  const spaceLabel = links.namespace.metrics[0];
  if (!namespace || !spaceLabel) return own;
  // Series without the label of the namespace still count.
  const space = `${labelName(spaceLabel.label)}=~${quoted(`${regexOf(namespace)}|`)}`;
  return own.map((matchers) => [...matchers, space]);
}

/** Returns a trace id with all its 32 digits, if the text is one. */
export function asTraceId(text: string | undefined): string | undefined {
  return text && /^[0-9a-f]{1,32}$/i.test(text) && /[^0]/.test(text) ? text.toLowerCase().padStart(32, '0') : undefined;
}

/** Finds the trace id of a line or an exemplar: in the known field, in a field of a usual name, or in the text. */
export function traceIdIn(labels: Labels, field: string | null | undefined, text = ''): string | undefined {
  const usual = Object.keys(labels).find((name) => /^trace[_.]?id$/i.test(name));
  const named = /trace[_.-]?id\W{1,4}([0-9a-f]{16,32})\b/i.exec(text) ?? /\b([0-9a-f]{32})\b/.exec(text);
  return asTraceId(labels[field ?? '']) ?? asTraceId(labels[usual ?? '']) ?? asTraceId(named?.[1]);
}
