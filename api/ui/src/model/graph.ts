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
  /** Name of the service. A place without one keeps room for an edge that passes the column. */
  name?: string;
  column: number;
  /** Distance from the middle line, in rows. */
  row: number;
}

export interface Layout {
  places: Place[];
  /** Places of each edge, from its client to its server. */
  routes: Map<Edge, Place[]>;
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

function inColumns(edges: Edge[]): Map<string, Place> {
  const incoming = grouped(edges, (edge) => edge.server);
  const places = new Map<string, Place>();
  for (const name of callOrder(edges)) {
    const before = (incoming.get(name) ?? []).map((edge) => places.get(edge.client)?.column ?? -1);
    places.set(name, { name, column: Math.max(-1, ...before) + 1, row: 0 });
  }
  return places;
}

export function layOut(edges: Edge[]): Layout {
  const services = inColumns(edges);
  const routes = new Map<Edge, Place[]>();
  const callers = new Map<Place, Place[]>();
  for (const edge of edges) {
    const [from, to] = [services.get(edge.client), services.get(edge.server)];
    if (!from || !to || from === to) continue;
    const length = Math.max(0, to.column - from.column - 1);
    const route = [from, ...Array.from({ length }, (_, index) => ({ column: from.column + index + 1, row: 0 })), to];
    routes.set(edge, route);
    for (const [index, place] of route.slice(1).entries()) {
      callers.set(place, [...(callers.get(place) ?? []), route[index] ?? from]);
    }
  }
  // A place lies near those that lead to it, so that few lines cross.
  const pull = (place: Place) => (callers.get(place) ?? []).reduce((sum, { row }, _, all) => sum + row / all.length, 0);
  const places = [...new Set([...services.values(), ...callers.keys()])].sort((a, b) => a.column - b.column);
  for (const column of grouped(places, (place) => String(place.column)).values()) {
    column.sort((a, b) => pull(a) - pull(b) || (a.name ?? '').localeCompare(b.name ?? ''));
    for (const [index, place] of column.entries()) place.row = index - (column.length - 1) / 2;
  }
  return { places, routes };
}
