// Counts of errors by service, type and pattern. They stay exact if ids give more messages than an answer has series.
import { type Ask, HttpError } from '../core/http';
import type { Notes } from '../core/notes';
import type { Range } from '../core/range';
import {
  type Counts,
  countsOf,
  type GroupKey,
  scopeOf,
  type Tally,
  talliesOf,
  variedKinds,
  withDistinctTypes,
} from '../model/error-groups';
import {
  countQuery,
  type ErrorKind,
  isOfLogs,
  LOG_SERIES_MAX,
  type Scope,
  type Source,
  searchQuery,
} from '../model/error-queries';
import { patternOf, VARIANTS_MIN } from '../model/message-pattern';
import { EXCEPTION, EXCEPTION_TYPE } from '../model/traceql';
import { countLines } from './logs';
import { searchSpans, spanMetrics } from './traces';

export interface Census {
  tallies: Tally[];
  /** Sources that had too many messages, or whose query has failed. */
  incomplete: Source[];
  /** Errors of failed queries. */
  faults: string[];
}

interface Answer {
  tallies: Tally[];
  isCut: boolean;
}

/** The sources that find groups. `traces` only counts the groups of `spans` again. */
export const EXCEPTION_SOURCES: Source[] = ['spans', 'metadata', 'fields'];

/** The node gives at least so many series of spans, with a warning, if it cannot give all. */
const CUT_SERIES_MIN = 1000;
/** Bounds of the kinds that get a query of their own. */
const ROUNDS_MAX = 3;
const KINDS_PER_ROUND = 8;
const SAMPLE_SPANS = 500;
const DAY_MS = 86_400_000;

/** Steps of whole seconds fit such a range, so a trend adds up to its count. */
export const inWholeSeconds = (ask: Ask): Ask => ({
  ...ask,
  range: { startMs: Math.floor(ask.range.startMs / 1000) * 1000, endMs: Math.ceil(ask.range.endMs / 1000) * 1000 },
});

/** Returns the time in which a new group has not occurred: a day before the range, or the range's length if that is more. */
export const timeBefore = ({ startMs, endMs }: Range): Range => ({
  startMs: Math.max(1000, startMs - Math.max(DAY_MS, endMs - startMs)),
  endMs: startMs,
});

async function count(ask: Ask, source: Source, scope: Scope): Promise<Answer> {
  if (isOfLogs(source)) {
    const found = await countLines(ask, (rangeMs) => countQuery(source, scope, rangeMs));
    const tallies = found.flatMap(({ labels, lines }) => talliesOf(source, scope, { labels, value: lines }));
    return { tallies, isCut: found.length >= LOG_SERIES_MAX };
  }
  let hasWarning = false;
  const note = (notes: Notes) => {
    hasWarning = notes.warnings.length > 0;
    ask.note?.(notes);
  };
  const found = await spanMetrics({ ...ask, note }, countQuery(source, scope, 0));
  const tallies = found.flatMap((figure) => (figure.value > 0 ? talliesOf(source, scope, figure) : []));
  return { tallies, isCut: hasWarning && found.length >= CUT_SERIES_MIN };
}

/** A cut answer has only the series with the first labels. The newest spans show the frequent kinds of all services. */
async function sample(ask: Ask, source: Source, scope: Scope): Promise<Tally[]> {
  if (source !== 'spans') return [];
  const hits = await searchSpans(ask, searchQuery(source, scope), [EXCEPTION_TYPE, EXCEPTION], SAMPLE_SPANS);
  return hits.map(({ attributes: { 'exception.type': type = '', 'exception.message': text = '' } }) => ({
    source,
    service: '',
    type,
    pattern: patternOf(text),
    text,
    count: 1,
  }));
}

/** Takes the kinds with the most messages out of a query until the rest fits into one answer. */
async function countRest(ask: Ask, source: Source, scope: Scope): Promise<{ rest: Answer; apart: ErrorKind[] }> {
  const apart: ErrorKind[] = [];
  for (let round = 0; ; round += 1) {
    const ofRest = { ...scope, without: [...apart] };
    // The warning of a cut answer is wrong once a later round has all series.
    const notes: Notes[] = [];
    const rest = await count({ ...ask, note: (one) => notes.push(one) }, source, ofRest);
    const goesOn = rest.isCut && round < ROUNDS_MAX;
    const varied = goesOn ? variedKinds([...rest.tallies, ...(await sample(ask, source, ofRest))], VARIANTS_MIN) : [];
    if (varied.length === 0) {
      for (const one of notes) ask.note?.(one);
      return { rest, apart };
    }
    apart.push(...varied.slice(0, KINDS_PER_ROUND));
  }
}

/** Counts kinds of different types. Each query reads all spans, so one query counts them all if it can. */
async function countKinds(ask: Ask, source: Source, scope: Scope, kinds: ErrorKind[]): Promise<Answer[]> {
  if (kinds.length > 1 && (source === 'spans' || source === 'traces')) {
    const patterns = new Map(kinds.map(({ types, pattern }) => [types[0], pattern]));
    const { tallies, isCut } = await count(ask, source, { ...scope, among: kinds });
    const named = tallies.map((tally) => ({ ...tally, pattern: patterns.get(tally.type) ?? '', text: undefined }));
    // A span with several exceptions has the type of its first, which tells nothing about the kind.
    if (!isCut && tallies.every(({ type }) => patterns.has(type))) return [{ tallies: named, isCut }];
  }
  return Promise.all(kinds.map((only) => count(ask, source, { ...scope, only })));
}

async function countSource(ask: Ask, source: Source, scope: Scope, countsTraces: boolean): Promise<Answer[]> {
  const { rest, apart } = await countRest(ask, source, scope);
  const lists = withDistinctTypes(apart);
  // Two patterns may match one message, which then counts for the first.
  const countApart = (ofSource: Source) =>
    lists.map((kinds, index) => countKinds(ask, ofSource, { ...scope, without: lists.slice(0, index).flat() }, kinds));
  const more: Promise<Answer | Answer[]>[] = countApart(source);
  if (countsTraces && source === 'spans' && rest.tallies.length + apart.length > 0)
    more.push(...countApart('traces'), count(ask, 'traces', { ...scope, without: apart }));
  return [rest, ...(await Promise.all(more)).flat()];
}

/** Joins the answers of sources. A limit that refuses one source, such as a required label, does not hide the others. */
async function gather(sources: Source[], answersOf: (source: Source) => Promise<Answer[]>): Promise<Census> {
  const ofSource = async (source: Source): Promise<Census> => {
    try {
      const answers = await answersOf(source);
      const incomplete = answers.some(({ isCut }) => isCut) ? [source] : [];
      return { tallies: answers.flatMap(({ tallies }) => tallies), incomplete, faults: [] };
    } catch (error) {
      if (!(error instanceof HttpError) || error.isPassing) throw error;
      const fault = `The query of ${isOfLogs(source) ? 'logs' : 'spans'} has failed: ${error.message}`;
      return { tallies: [], incomplete: [source], faults: [fault] };
    }
  };
  const all = await Promise.all(sources.map(ofSource));
  return {
    tallies: all.flatMap(({ tallies }) => tallies),
    incomplete: all.flatMap(({ incomplete }) => incomplete),
    faults: all.flatMap(({ faults }) => faults),
  };
}

/** With `countsTraces`, the groups of spans get their counts of the source `traces`, too. */
export const countErrors = (
  ask: Ask,
  sources: Source[],
  scope: Scope,
  { countsTraces = false } = {},
): Promise<Census> => gather(sources, (source) => countSource(ask, source, scope, countsTraces));

export async function countGroup(ask: Ask, sources: Source[], key: GroupKey): Promise<Census & { counts: Counts }> {
  const census = await gather(sources, async (source) => [await count(ask, source, scopeOf(key))]);
  const counts = countsOf(census.tallies);
  const { spans = 0, traces = spans } = counts;
  if (traces < spans) {
    // One trace may have different messages of the group. A cut answer is still a lower bound, and needs no warning.
    const { tallies } = await count({ ...ask, note: undefined }, 'traces', { ...scopeOf(key), isByMessage: true });
    counts.traces = Math.max(traces, countsOf(tallies).traces ?? 0);
  }
  return { ...census, counts };
}
