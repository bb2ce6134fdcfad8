// The service graph: calls between services, and a place for each service in columns from callers to callees.
import { grouped } from '../core/frame';
import type { Trace } from './trace';

export interface Edge {
  client: string;
  server: string;
  calls: number;
  failed: number;
}

export interface Place {
  name: string;
  column: number;
  /** Distance from the middle line, in rows. */
  row: number;
}

export function edgesOfTraces(traces: Trace[]): Edge[] {
  const calls = traces
    .flatMap((trace) => trace.spans)
    .filter((span) => span.parent && span.parent.service !== span.service);
  return [...grouped(calls, (span) => JSON.stringify([span.parent?.service, span.service])).values()].map((spans) => ({
    client: spans[0]?.parent?.service ?? '',
    server: spans[0]?.service ?? '',
    calls: spans.length,
    failed: spans.filter((span) => span.failed).length,
  }));
}

/** Returns the services so that each caller comes before its callees, except where calls form a circle. */
function callOrder(edges: Edge[]): string[] {
  const outgoing = grouped(edges, (edge) => edge.client);
  const called = new Set(edges.map((edge) => edge.server));
  const seen = new Set<string>();
  const finished: string[] = [];
  const visit = (name: string) => {
    if (seen.has(name)) return;
    seen.add(name);
    for (const edge of outgoing.get(name) ?? []) visit(edge.server);
    finished.push(name);
  };
  const clients = [...outgoing.keys()].sort();
  for (const name of [...clients.filter((client) => !called.has(client)), ...clients]) visit(name);
  return finished.reverse();
}

export function layOut(edges: Edge[]): Place[] {
  const incoming = grouped(edges, (edge) => edge.server);
  const places = new Map<string, Place>();
  const callers = (name: string) => (incoming.get(name) ?? []).flatMap((edge) => places.get(edge.client) ?? []);
  for (const name of callOrder(edges)) {
    places.set(name, { name, column: Math.max(-1, ...callers(name).map((place) => place.column)) + 1, row: 0 });
  }
  // A service stands near its callers, so that few lines cross.
  const pull = ({ name }: Place) => callers(name).reduce((sum, place, _, all) => sum + place.row / all.length, 0);
  const byColumn = [...places.values()].sort((a, b) => a.column - b.column);
  for (const column of grouped(byColumn, (place) => String(place.column)).values()) {
    column.sort((a, b) => pull(a) - pull(b) || a.name.localeCompare(b.name));
    for (const [index, place] of column.entries()) place.row = index - (column.length - 1) / 2;
  }
  return byColumn;
}
