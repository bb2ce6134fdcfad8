//! The effect of one span or edge on a tenant's series: span metrics, service graph, target info and host info.
use smallvec::SmallVec;

use super::edges::{Edge, End, Half, Role};
use super::histogram::Observation;
use super::labels::{Cell, KeyBuilder, cut};
use super::plan::{EdgeLabel, IDENTITY, KIND, PARENT_ID, Plan, SCOPE_NAME, SPAN_ID, STATUS, SpanLabel, sorted};
use super::series::{Cost, Family, SeriesTable};
use super::settings::Feature;
use super::span::{Span, column, plausible_ns};
use crate::codec::{Reader, put_bytes};
use crate::model::Scope;

/// Kinds and the status of errors, as OTLP numbers them.
const SERVER: i64 = 2;
const CLIENT: i64 = 3;
const PRODUCER: i64 = 4;
const CONSUMER: i64 = 5;
const ERROR: i64 = 2;

/// Counts into the series of one tenant. It lives for one entry, and reuses its buffers.
#[derive(Debug)]
pub(super) struct Processors<'t> {
    plan: &'t Plan,
    series: &'t mut SeriesTable,
    most: Cost,
    collected_ms: i64,
    key: KeyBuilder,
    text: Vec<u8>,
    texts: Vec<u8>,
}

impl<'t> Processors<'t> {
    pub(super) fn new(plan: &'t Plan, series: &'t mut SeriesTable, most: Cost, collected_ms: i64) -> Self {
        Self { plan, series, most, collected_ms, key: KeyBuilder::default(), text: Vec::new(), texts: Vec::new() }
    }

    pub(super) fn span_metrics(&mut self, span: &Span<'_, '_>) {
        let Plan { settings, span_labels, span_multiplier, .. } = self.plan;
        let observation = self.observation(span.trace_id(), span.end_ns(), span.duration_ns());
        let weight = span.weight(settings.features.has(Feature::SpanThreshold), *span_multiplier);
        let key = self.key.build(span_labels, |label, out| match *label {
            SpanLabel::Resource(slot) => span.resource[slot].write(out),
            SpanLabel::Any(slot) => span.get(slot).write(out),
            SpanLabel::Kind => out.extend_from_slice(span.kind_name().as_bytes()),
            SpanLabel::Status => out.extend_from_slice(span.status_name().as_bytes()),
            SpanLabel::Job => write_job(self.plan, span, out),
        });
        self.series.update(settings, self.most, (Family::Spans, key), |row| {
            row.counters[0] += weight;
            row.counters[1] += span.bytes as f64;
            if settings.features.has(Feature::Latency) {
                row.histogram(0).observe(settings.features, &settings.span_buckets, observation, weight);
            }
        });
    }

    /// Notes the span's resource, if it has a job or an instance and any other attribute.
    pub(super) fn target_info(&mut self, span: &Span<'_, '_>) {
        let settings = &self.plan.settings;
        let mut r = Reader::new(span.stream);
        let mut attributes = Vec::new();
        while let Ok((scope, value_type, key)) = column(&mut r)
            && let Ok(cell) = Cell::read(&mut r, value_type)
        {
            let key = String::from_utf8_lossy(key).into_owned();
            let is_left_out = IDENTITY.contains(&key.as_str()) || settings.target_excluded.contains(&key);
            if scope == Scope::Resource as u8 && cell.is_set() && !is_left_out {
                attributes.push((key, cell));
            }
        }
        self.text.clear();
        write_job(self.plan, span, &mut self.text);
        let own = vec![("job", Cell::Text(&self.text)), ("instance", span.resource[self.plan.instance])];
        if !attributes.is_empty() && own.iter().any(|(_, cell)| cell.is_set()) {
            let key = self.key.build(&sorted(own, attributes.into_iter()), |cell, out| cell.write(out));
            self.series.update(settings, self.most, (Family::Targets, key), |_| {});
        }
    }

    pub(super) fn host_info(&mut self, span: &Span<'_, '_>) {
        let Plan { settings, hosts, .. } = self.plan;
        let mut ids = hosts.iter().map(|slot| span.resource[*slot]).zip(&settings.host_identifiers);
        let Some((id, source)) = ids.find(|(id, _)| id.is_set()) else { return };
        let labels = [("grafana_host_id".to_owned(), id), ("host_source".to_owned(), Cell::Text(source.as_bytes()))];
        let key = self.key.build(&labels, |cell, out| cell.write(out));
        self.series.update(settings, self.most, (Family::Hosts, key), |_| {});
    }

    /// Returns the span as one half of an edge, if it needs another one. A call to a database is counted at once.
    pub(super) fn half(&mut self, span: &Span<'_, '_>, since_ms: i64) -> Option<Half> {
        let role = match span.own[KIND].int() {
            _ if !span.resource[self.plan.service].is_set() => return None,
            CLIENT | PRODUCER => Role::Client,
            // OpenTelemetry's libraries name their scope, and never give two spans one id.
            SERVER if !span.resource[SCOPE_NAME].is_set() => Role::SharingServer,
            SERVER | CONSUMER => Role::Server,
            _ => return None,
        };
        let is_database = role == Role::Client && span.first(&self.plan.databases).is_set();
        let end = self.end(span, is_database);
        if is_database {
            self.edge(Edge::Database(&end));
            return None;
        }
        let parent = if role == Role::Client { None } else { span.link(PARENT_ID) };
        Some(Half { role, id: span.link(SPAN_ID)?, parent, since_ms, end, fallback: None })
    }

    fn end(&mut self, span: &Span<'_, '_>, is_database: bool) -> End {
        let plan = self.plan;
        self.texts.clear();
        self.push_text(|out| span.resource[plan.service].write(out));
        self.push_text(|out| match is_database {
            true => write_database(plan, span, out),
            false => span.first(&plan.peers).write(out),
        });
        plan.graph_dimensions.iter().for_each(|slot| self.push_text(|out| span.get(*slot).write(out)));
        End {
            texts: SmallVec::from_slice(&self.texts),
            trace_id: span.trace_id(),
            end_ns: span.end_ns(),
            duration_ns: span.duration_ns(),
            weight: span.weight(plan.settings.features.has(Feature::GraphThreshold), plan.graph_multiplier),
            is_failed: span.own[STATUS].int() == ERROR,
            is_messaging: matches!(span.own[KIND].int(), PRODUCER | CONSUMER),
        }
    }

    fn push_text(&mut self, write: impl FnOnce(&mut Vec<u8>)) {
        self.text.clear();
        write(&mut self.text);
        put_bytes(&mut self.texts, cut(&self.text));
    }

    pub(super) fn edge(&mut self, edge: Edge<'_>) {
        let settings = &self.plan.settings;
        let (Edge::Pair { client: any, .. } | Edge::Database(any) | Edge::ToVirtual(any) | Edge::FromVirtual(any)) =
            edge;
        let ends = || ends(edge).into_iter().flatten();
        // A pair is there only if both spans were sampled, so the rarer one gives the weight.
        let weight = ends().map(|end| end.weight).fold(0.0, f64::max);
        let observations = latencies_ns(edge).map(|ns| Some(self.observation(any.trace_id, any.end_ns, ns?)));
        let features = [Feature::RequestLatency, Feature::RequestLatency, Feature::MessagingLatency];
        let key = self.key.build(&self.plan.edge_labels, |label, out| out.extend_from_slice(edge_label(edge, *label)));
        self.series.update(settings, self.most, (Family::Edges, key), |row| {
            row.counters[0] += weight;
            row.counters[1] += if ends().any(|end| end.is_failed) { weight } else { 0.0 };
            for (at, observation) in observations.into_iter().enumerate() {
                if let Some(observation) = observation.filter(|_| settings.features.has(features[at])) {
                    row.histogram(at).observe(settings.features, &settings.graph_buckets, observation, weight);
                }
            }
        });
    }

    fn observation(&self, trace_id: [u8; 16], end_ns: i64, duration_ns: i64) -> Observation {
        let seconds = duration_ns as f64 / 1e9;
        Observation { seconds, trace_id, time_ms: end_ns / 1_000_000, collected_ms: self.collected_ms }
    }
}

/// Spans of the client and of the server.
fn ends(edge: Edge<'_>) -> [Option<&End>; 2] {
    match edge {
        Edge::Pair { client, server } => [Some(client), Some(server)],
        Edge::Database(client) | Edge::ToVirtual(client) => [Some(client), None],
        Edge::FromVirtual(server) => [None, Some(server)],
    }
}

/// Durations at the client, at the server, and in a queue between them.
fn latencies_ns(edge: Edge<'_>) -> [Option<i64>; 3] {
    match edge {
        Edge::Pair { client, server } => {
            let queued_ns = server.end_ns.saturating_sub(server.duration_ns).saturating_sub(client.end_ns);
            let queued_ns = (client.is_messaging || server.is_messaging).then(|| plausible_ns(queued_ns));
            [Some(client.duration_ns), Some(server.duration_ns), queued_ns]
        }
        Edge::Database(client) => [Some(client.duration_ns), Some(client.duration_ns), None],
        Edge::ToVirtual(client) => [Some(client.duration_ns), Some(0), None],
        Edge::FromVirtual(server) => [Some(0), Some(server.duration_ns), None],
    }
}

fn edge_label(edge: Edge<'_>, label: EdgeLabel) -> &[u8] {
    use EdgeLabel as L;
    let [client, server] = ends(edge);
    match (label, edge) {
        (L::Client, Edge::FromVirtual(server)) if server.peer().is_empty() => b"user",
        (L::Client, Edge::FromVirtual(end)) | (L::Server, Edge::Database(end) | Edge::ToVirtual(end)) => end.peer(),
        (L::Client, _) => client.map_or(b"", End::service),
        (L::Server, _) => server.map_or(b"", End::service),
        (L::ConnectionType, Edge::Database(_)) => b"database",
        (L::ConnectionType, Edge::ToVirtual(_) | Edge::FromVirtual(_)) => b"virtual_node",
        (L::ConnectionType, Edge::Pair { client, server }) if client.is_messaging || server.is_messaging => {
            b"messaging_system"
        }
        (L::VirtualNode, Edge::FromVirtual(_)) => b"client",
        (L::VirtualNode, Edge::ToVirtual(_)) => b"server",
        (L::ConnectionType | L::VirtualNode, _) => b"",
        (L::ClientDimension(at), _) => client.map_or(b"", |end| end.dimension(at)),
        (L::ServerDimension(at), _) => server.map_or(b"", |end| end.dimension(at)),
    }
}

/// Appends `namespace/name`, or the service's name alone.
fn write_job(plan: &Plan, span: &Span<'_, '_>, out: &mut Vec<u8>) {
    let [namespace, service] = [plan.namespace, plan.service].map(|slot| span.resource[slot]);
    if namespace.is_set() && service.is_set() {
        namespace.write(out);
        out.push(b'/');
    }
    service.write(out);
}

/// Appends the name of the database that a span calls.
fn write_database(plan: &Plan, span: &Span<'_, '_>, out: &mut Vec<u8>) {
    let name = span.first(&plan.database_names);
    let [address, port] = [plan.address, plan.port].map(|slot| span.get(slot));
    name.or(address).or(span.first(&plan.databases)).write(out);
    if !name.is_set() && address.is_set() && port.is_set() {
        out.push(b':');
        port.write(out);
    }
}
