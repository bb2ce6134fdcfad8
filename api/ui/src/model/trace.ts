// A trace as a tree in the order of its waterfall. Faults in the data are noted, and no span is left out.
import type { Labels } from '../core/quote';
import { msOfNs, type Range } from '../core/range';
import { attributesOf, hexOf, type WireSpan, type WireTrace } from './otlp';

export interface Span {
  /** Id in hex. A second span with the same id gets a suffix. */
  id: string;
  parentId: string;
  name: string;
  service: string;
  resource: Labels;
  wire: WireSpan;
  failed: boolean;
  /** Time since the start of the trace. */
  offsetNs: number;
  /** Negative if the span ends before it starts. */
  durationNs: number;
  /** Part of the duration in which no child runs. */
  selfNs: number;
  depth: number;
  parent?: Span;
  children: Span[];
  faults: string[];
}

export interface Trace {
  id: string;
  /** Each span comes before its children, and these in the order of their starts. */
  spans: Span[];
  startNs: string;
  durationNs: number;
  range: Range;
  services: string[];
  hasRoot: boolean;
}

function spanOf(wire: WireSpan, resource: Labels, traceStartNs: bigint): Span {
  const startNs = BigInt(wire.startTimeUnixNano ?? traceStartNs);
  const durationNs = wire.endTimeUnixNano ? Number(BigInt(wire.endTimeUnixNano) - startNs) : 0;
  const faults = [];
  if (!wire.startTimeUnixNano) faults.push('This span has no start time.');
  if (!wire.endTimeUnixNano) faults.push('This span has no end time.');
  if (durationNs < 0) faults.push('This span ends before it starts.');
  return {
    id: hexOf(wire.spanId),
    parentId: hexOf(wire.parentSpanId).replace(/^0+$/, ''),
    name: wire.name ?? '',
    service: resource['service.name'] ?? 'unknown service',
    resource,
    wire,
    failed: wire.status?.code === 'STATUS_CODE_ERROR',
    offsetNs: Number(startNs - traceStartNs),
    durationNs,
    selfNs: 0,
    depth: 0,
    children: [],
    faults,
  };
}

function connect(spans: Span[]): void {
  const byId = new Map<string, Span>();
  for (const [index, span] of spans.entries()) {
    if (byId.has(span.id)) {
      span.id = `${span.id}-${index}`;
      span.faults.push('Another span has the same id.');
    }
    byId.set(span.id, span);
  }
  for (const span of spans.filter(({ parentId }) => parentId)) {
    span.parent = byId.get(span.parentId);
    if (span.parent) span.parent.children.push(span);
    else span.faults.push(`The parent of this span, ${span.parentId}, is missing.`);
  }
}

/** Cuts a circle of parents above this span, and returns the span that has become a root. */
function cutCircle(start: Span): Span {
  const passed = new Set<Span>();
  let span = start;
  while (span.parent && !passed.has(span)) {
    passed.add(span);
    span = span.parent;
  }
  span.parent?.children.splice(span.parent.children.indexOf(span), 1);
  span.parent = undefined;
  span.faults.push('This span is its own ancestor.');
  return span;
}

/** Walks without recursion, because a trace may be 10,000 spans deep. */
function ordered(spans: Span[]): Span[] {
  const order = new Set<Span>();
  const walk = (root: Span) => {
    const stack = [root];
    for (let span = stack.pop(); span; span = stack.pop()) {
      order.add(span);
      span.depth = span.parent ? span.parent.depth + 1 : 0;
      for (const child of [...span.children].reverse()) stack.push(child);
    }
  };
  for (const span of spans) if (!span.parent) walk(span);
  for (const span of spans) if (!order.has(span)) walk(cutCircle(span));
  return [...order];
}

function selfNsOf(span: Span): number {
  const endNs = span.offsetNs + span.durationNs;
  let selfNs = 0;
  let coveredNs = span.offsetNs;
  for (const child of span.children) {
    selfNs += Math.max(0, Math.min(child.offsetNs, endNs) - coveredNs);
    coveredNs = Math.max(coveredNs, child.offsetNs + Math.max(0, child.durationNs));
  }
  return selfNs + Math.max(0, endNs - coveredNs);
}

export function traceOf(id: string, wire: WireTrace): Trace {
  const all = (wire.resourceSpans ?? []).flatMap((group) => {
    const resource = attributesOf(group.resource?.attributes);
    return (group.scopeSpans ?? []).flatMap((scope) => (scope.spans ?? []).map((span) => ({ span, resource })));
  });
  const starts = all.flatMap(({ span }) => (span.startTimeUnixNano ? [BigInt(span.startTimeUnixNano)] : []));
  const startNs = starts.sort((a, b) => Number(a - b))[0] ?? 0n;
  const byStart = all
    .map(({ span, resource }) => spanOf(span, resource, startNs))
    .sort((a, b) => a.offsetNs - b.offsetNs);
  connect(byStart);
  const spans = ordered(byStart);
  for (const span of spans) span.selfNs = selfNsOf(span);
  const durationNs = spans.reduce((most, span) => Math.max(most, span.offsetNs + Math.max(0, span.durationNs)), 0);
  const startMs = msOfNs(String(startNs));
  return {
    id,
    spans,
    startNs: String(startNs),
    durationNs,
    range: { startMs, endMs: startMs + Math.ceil(durationNs / 1e6) },
    services: [...new Set(spans.map((span) => span.service))],
    hasRoot: spans.some((span) => !span.parentId),
  };
}

/** Leaves out the descendants of folded spans. */
export function unfolded(spans: Span[], folded: ReadonlySet<string>): Span[] {
  let hiddenBelow = Number.POSITIVE_INFINITY;
  return spans.filter((span) => {
    if (span.depth > hiddenBelow) return false;
    hiddenBelow = folded.has(span.id) ? span.depth : Number.POSITIVE_INFINITY;
    return true;
  });
}

/** Returns the span that spends the most time on its own. */
export const slowest = (spans: Span[]): Span | undefined =>
  spans.reduce<Span | undefined>((most, span) => (most && most.selfNs >= span.selfNs ? most : span), undefined);

/** Returns the failed spans, the deepest first. An error travels up, so the deepest span is nearest to the cause. */
export const failures = (spans: Span[]): Span[] =>
  spans.filter((span) => span.failed).sort((a, b) => b.depth - a.depth || a.offsetNs - b.offsetNs);

/** Takes the exceptions out of a span's events. Their events keep the time and the other attributes. */
export function eventsOf({ wire }: Span) {
  const all = (wire.events ?? []).map(({ name = '', timeUnixNano, attributes }) => {
    const {
      'exception.type': type,
      'exception.message': message,
      'exception.stacktrace': stack,
      ...others
    } = attributesOf(attributes);
    const exception = { type: type ?? '', message: message ?? '', stack: stack ?? '' };
    return { name, timeUnixNano, attributes: others, exception: type || message || stack ? exception : undefined };
  });
  return { exceptions: all.flatMap(({ exception }) => exception ?? []), events: all };
}
