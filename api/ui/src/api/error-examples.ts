// The newest exceptions of one group, with their stack traces.
import type { Ask } from '../core/http';
import { msOfNs } from '../core/range';
import { type Counts, type GroupKey, scopeOf } from '../model/error-groups';
import { type Source, searchQuery } from '../model/error-queries';
import { labelsOf } from '../model/line';
import { type Origin, traceIdIn } from '../model/links';
import { EXCEPTION, EXCEPTION_TYPE } from '../model/traceql';
import { EXCEPTION_SOURCES } from './error-counts';
import { queryLines } from './logs';
import { searchSpans } from './traces';

export interface Example {
  timeMs: number;
  type: string;
  message: string;
  stack: string;
  origin: Origin;
  traceId?: string;
  span?: { id?: string; name: string };
  line?: { id: string; query: string };
}

const EXAMPLES = 8;
const SPAN_FIELDS = [
  EXCEPTION_TYPE,
  EXCEPTION,
  'event.exception.stacktrace',
  'resource.k8s.pod.name',
  'resource.k8s.namespace.name',
  'resource.host.name',
];

async function ofSpans(ask: Ask, query: string): Promise<Example[]> {
  // A search also finds spans that only touch the range. They are better than no stack trace.
  const hits = await searchSpans(ask, query, SPAN_FIELDS, 2 * EXAMPLES);
  const inside = hits.filter(({ startMs }) => startMs >= ask.range.startMs && startMs <= ask.range.endMs);
  return (inside.length > 0 ? inside : hits).map(({ startMs, traceId, id, name = '', attributes }) => ({
    timeMs: startMs,
    type: attributes['exception.type'] ?? '',
    message: attributes['exception.message'] ?? '',
    stack: attributes['exception.stacktrace'] ?? '',
    origin: {
      pod: attributes['k8s.pod.name'],
      namespace: attributes['k8s.namespace.name'],
      host: attributes['host.name'],
    },
    traceId,
    span: { id, name },
  }));
}

async function ofLines(ask: Ask, query: string): Promise<Example[]> {
  const lines = await queryLines(ask, { query, limit: EXAMPLES });
  return lines.map((line) => {
    const labels = labelsOf(line);
    return {
      timeMs: msOfNs(line.timeNs),
      type: labels.exception_type ?? '',
      message: labels.exception_message?.trimEnd() ?? '',
      stack: labels.exception_stacktrace ?? '',
      origin: {
        pod: labels.k8s_pod_name ?? labels.pod,
        namespace: labels.k8s_namespace_name ?? labels.namespace,
        host: labels.host_name ?? labels.host,
      },
      traceId: traceIdIn(labels, undefined),
      line: { id: line.id, query },
    };
  });
}

/** Returns a list for each source that has the group. That of spans comes first. */
export function groupExamples(ask: Ask, key: GroupKey, counts: Counts): Promise<Example[][]> {
  const load = async (source: Source) => {
    const examples = await (source === 'spans' ? ofSpans : ofLines)(ask, searchQuery(source, scopeOf(key)));
    return examples.sort((a, b) => b.timeMs - a.timeMs).slice(0, EXAMPLES);
  };
  return Promise.all(EXCEPTION_SOURCES.filter((source) => counts[source]).map(load));
}
