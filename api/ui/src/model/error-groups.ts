// Groups of errors by service, type and pattern, made of the counts of several sources.
import { grouped } from '../core/frame';
import { type ErrorKind, HTTP_STATUS_FIELDS, isOfLogs, type Scope, type Source } from './error-queries';
import type { Figure } from './groups';
import { covers, isWide, patternOf, widener } from './message-pattern';
import { EXCEPTION, EXCEPTION_TYPE, SERVICE } from './traceql';

/** The errors that one source has with one message, or with one pattern. */
export interface Tally {
  source: Source;
  service: string;
  /** A failed span with neither an exception nor a message has its HTTP status here. */
  type: string;
  pattern: string;
  /** The whole message, if these errors share one. */
  text?: string;
  count: number;
}

export type Counts = Partial<Record<Source, number>>;

export interface GroupKey extends ErrorKind {
  service: string;
}

export interface ErrorGroup extends GroupKey {
  text?: string;
  counts: Counts;
}

/** Reads one series of a `countQuery`. */
export function talliesOf(source: Source, { service = '', only }: Scope, { labels, value: count }: Figure): Tally[] {
  const tally = (ofService: string, type = '', text = ''): Tally[] => {
    const kind = only ? { type: only.types[0] ?? '', pattern: only.pattern } : { type, pattern: patternOf(text) };
    return [{ source, service: ofService, ...kind, text: only || isOfLogs(source) ? undefined : text, count }];
  };
  if (isOfLogs(source)) return tally(labels.service_name ?? '', labels.exception_type, labels.exception_message);
  if (source !== 'statuses') return tally(labels[SERVICE] ?? '', labels[EXCEPTION_TYPE], labels[EXCEPTION]);
  // A series without any label gets its first one with the value nil.
  if (EXCEPTION in labels || (labels[EXCEPTION_TYPE] ?? 'nil') !== 'nil') return [];
  const httpStatus = HTTP_STATUS_FIELDS.map((field) => labels[field]).find(Boolean);
  return tally(service, patternOf(labels.statusMessage ?? '') ? '' : httpStatus, labels.statusMessage);
}

/** Divides tallies by their type and their widest pattern. */
function byKind(tallies: Tally[]): { kind: ErrorKind; alike: Tally[] }[] {
  return [...grouped(tallies, ({ type }) => type)].flatMap(([type, ofType]) => {
    const widen = widener(ofType.map(({ pattern }) => pattern));
    const byPattern = grouped(ofType, ({ pattern }) => widen(pattern));
    return [...byPattern].map(([pattern, alike]) => ({ kind: { types: [type], pattern }, alike }));
  });
}

/** Returns the kinds with at least so many different messages. The kind with the most comes first. */
export function variedKinds(tallies: Tally[], messagesMin: number): ErrorKind[] {
  const sized = byKind(tallies).map(({ kind, alike }) => ({
    kind,
    size: new Set(alike.map(({ text, pattern }) => text ?? pattern)).size,
  }));
  const varied = sized.filter(({ size }) => size >= messagesMin);
  return varied.sort((a, b) => b.size - a.size).map(({ kind }) => kind);
}

/** Divides kinds into few lists in which no type occurs twice. Kinds of one type keep their order. */
export function withDistinctTypes(kinds: ErrorKind[]): ErrorKind[][] {
  const byType = [...grouped(kinds, ({ types }) => types[0] ?? '').values()];
  const length = Math.max(0, ...byType.map((ofType) => ofType.length));
  return Array.from({ length }, (_, index) => byType.flatMap((ofType) => ofType[index] ?? []));
}

export function countsOf(tallies: Tally[]): Counts {
  const counts: Counts = {};
  for (const { source, count } of tallies) counts[source] = (counts[source] ?? 0) + count;
  return counts;
}

export const sourcesOf = (counts: Counts): Source[] => Object.keys(counts) as Source[];
export const linesCount = ({ metadata = 0, fields = 0 }: Counts): number => metadata + fields;

/**
 * Returns the number of errors. Each source may have the same error, so this is the largest count and never a sum.
 * It is exact if all sources agree. Spans may outnumber the others if a log confirms that they share their exceptions.
 */
export function occurrences(counts: Counts): { count: number; isExact: boolean } {
  const { spans = 0, traces = spans, statuses = 0, metadata = 0, fields = 0 } = counts;
  const all = [traces, statuses, metadata, fields].filter((count) => count > 0);
  const count = Math.max(0, ...all);
  return { count, isExact: all.every((one) => one === count) && (spans === traces || linesCount(counts) > 0) };
}

const shortType = (type: string): string => type.slice(type.lastIndexOf('.') + 1);

/** Returns the types of a group, without those that only lack the module of another one. */
export const typeName = ({ types }: ErrorKind): string =>
  types.filter((type) => type && !types.some((other) => other.endsWith(`.${type}`))).join(', ');

/**
 * Joins groups of one service and pattern that no source has both of. Python's spans name the module of a type, and its
 * logs do not. Node's spans have the code of an error, and its logs have the class.
 */
function joinedAcrossSources(groups: ErrorGroup[]): ErrorGroup[] {
  const joined: ErrorGroup[] = [];
  for (const group of groups) {
    const apart = joined.filter(({ counts }) => sourcesOf(group.counts).every((source) => !(source in counts)));
    const isNamesake = ({ types }: ErrorGroup) => types.map(shortType).includes(shortType(group.types[0] ?? ''));
    const partner = apart.find(isNamesake) ?? (group.pattern && apart.length === 1 ? apart[0] : undefined);
    if (partner) {
      partner.types.push(...group.types);
      Object.assign(partner.counts, group.counts);
    } else joined.push(group);
  }
  return joined;
}

/** The most frequent group comes first. */
export function errorGroups(tallies: Tally[]): ErrorGroup[] {
  const groups = [...grouped(tallies, ({ service }) => service)].flatMap(([service, ofService]) => {
    const ofKinds = byKind(ofService).map(({ kind, alike }) => {
      const text = alike.every((one) => one.text === alike[0]?.text) ? alike[0]?.text : undefined;
      return { service, ...kind, text, counts: countsOf(alike) };
    });
    return [...grouped(ofKinds, ({ pattern }) => pattern).values()].flatMap(joinedAcrossSources);
  });
  return groups.sort((a, b) => occurrences(b.counts).count - occurrences(a.counts).count);
}

/** Returns the test of whether a group is among some earlier ones. */
export function knownAmong(earlier: ErrorGroup[]): (group: GroupKey) => boolean {
  const nameOf = (service: string, type: string) => JSON.stringify([service, shortType(type)]);
  const named = earlier.flatMap(({ service, types, pattern }) =>
    types.map((type) => ({ name: nameOf(service, type), pattern })),
  );
  const exact = new Set(named.map(({ name, pattern }) => name + pattern));
  const all = grouped(named, ({ name }) => name);
  const wides = grouped(
    named.filter(({ pattern }) => isWide(pattern)),
    ({ name }) => name,
  );
  return ({ service, types, pattern }) =>
    types.some((type) => {
      const name = nameOf(service, type);
      const others = (isWide(pattern) ? all : wides).get(name) ?? [];
      const overlaps = (other: { pattern: string }) => covers(other.pattern, pattern) || covers(pattern, other.pattern);
      return exact.has(name + pattern) || others.some(overlaps);
    });
}

/** Returns the parameters of a group's page. An address drops a first value that is empty, so that one comes last. */
export const groupParams = ({ service, types, pattern }: GroupKey) => ({
  show: 'group',
  service,
  type: [...types].sort().reverse(),
  message: pattern,
});

export const keyOfParams = (params: URLSearchParams): GroupKey => ({
  service: params.get('service') ?? '',
  types: params.has('type') ? params.getAll('type') : [''],
  pattern: params.get('message') ?? '',
});

export const scopeOf = ({ service, types, pattern }: GroupKey): Scope => ({ service, only: { types, pattern } });
