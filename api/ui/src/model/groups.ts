// Figures of spans that have the same values in some fields.
import { grouped, total } from '../core/frame';
import type { Labels } from '../core/quote';
import { DATABASE_FIELDS, equals, PEER_ADDRESS_FIELDS, PEER_NAME_FIELDS, SERVICE } from './traceql';

/** The value of one series over the whole range. */
export interface Figure {
  labels: Labels;
  value: number;
}

export interface Group {
  /** Values of the fields that these spans have. */
  labels: Labels;
  /** Condition of TraceQL that picks these spans. */
  condition: string;
  count: number;
  failed: number;
  p95Seconds?: number;
}

export const sumOf = (figures: Figure[]): number => total(figures.map(({ value }) => value));
export const isFailed = ({ labels }: { labels: Labels }): boolean => labels.status === 'error';

/** Rounds down to the three digits that pages show, so that a quantile never reads higher than the max. */
export function roundedDown(seconds: number): number {
  if (seconds <= 0) return seconds;
  const unit = [86_400, 3600, 60].find((size) => seconds >= size) ?? 1;
  const lastDigit = unit * 10 ** (Math.floor(Math.log10(seconds / unit)) - 2);
  // The division may end just below a whole number.
  return Math.floor(seconds / lastDigit + 1e-9) * lastDigit;
}

function conditionOf(fields: string[], labels: Labels): string {
  const present = Object.entries(labels).map(([field, value]) => equals(field, value));
  // The node may quote a name in another way, so names are compared only if a label is missing.
  const absent = present.length < fields.length ? fields.filter((field) => !(field in labels)) : [];
  return [...present, ...absent.map((field) => `${field} = nil`)].join(' && ');
}

export const worstFirst = (a: Group, b: Group): number => b.failed - a.failed || b.count - a.count;

/** Joins counts by the fields and the status with quantiles by the fields. */
export function groupsOf(fields: string[], counts: Figure[], p95: Figure[]): Group[] {
  const isField = (name: string) => fields.includes(name) || (name !== 'status' && name !== 'p');
  const keyOf = ({ labels }: Figure) => JSON.stringify(Object.entries(labels).filter(([name]) => isField(name)));
  const quantiles = new Map(p95.map((figure) => [keyOf(figure), roundedDown(figure.value)]));
  const groups = [...grouped(counts, keyOf)].map(([key, figures]) => {
    const labels: Labels = Object.fromEntries(JSON.parse(key));
    return {
      labels,
      condition: conditionOf(fields, labels),
      count: sumOf(figures),
      failed: sumOf(figures.filter(isFailed)),
      p95Seconds: quantiles.get(key),
    };
  });
  return groups.sort(worstFirst);
}

export const distinct = (texts: (string | undefined)[]): string[] => [...new Set(texts.flatMap((text) => text || []))];

/** Lists the operations and pods of some counts. The most frequent ones come first. */
export function placesOf(counts: Figure[], podField: string, namespaceField: string) {
  const sorted = [...counts].sort((a, b) => b.value - a.value);
  const podOf = ({ labels }: Figure) =>
    labels[podField] && JSON.stringify({ name: labels[podField], namespace: labels[namespaceField] });
  const pods: { name: string; namespace?: string }[] = distinct(sorted.map(podOf)).map((pod) => JSON.parse(pod));
  return { operations: distinct(sorted.map(({ labels }) => labels.name)), pods };
}

/** Names the other end of a call as the service graph does. The other values of the group follow. */
export function peerNames({ labels }: Pick<Group, 'labels'>): string[] {
  const [address, port] = PEER_ADDRESS_FIELDS.map((field) => labels[field]);
  if (address) return [port ? `${address}:${port}` : address];
  return distinct([SERVICE, ...PEER_NAME_FIELDS, ...DATABASE_FIELDS].map((field) => labels[field]));
}
