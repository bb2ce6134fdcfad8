//! Settings in the form that counting uses: attributes have numbered slots, and labels are sorted.
use std::sync::Arc;

use hashbrown::HashMap;

use super::labels::label_name;
use super::settings::{Feature, Settings};
use crate::model::{Scope, intrinsic};

/// Position of a field or an attribute among the values that are read from a span.
pub(super) type Slot = usize;

pub(super) const TRACE_ID: Slot = 0;
pub(super) const SPAN_ID: Slot = 1;
pub(super) const PARENT_ID: Slot = 2;
const NAME: Slot = 3;
pub(super) const KIND: Slot = 4;
pub(super) const DURATION: Slot = 5;
pub(super) const STATUS: Slot = 6;
const STATUS_MESSAGE: Slot = 7;
pub(super) const TRACE_STATE: Slot = 8;
pub(super) const SCOPE_NAME: Slot = 9;
const INTRINSICS: [(&str, Slot); 10] = [
    (intrinsic::TRACE_ID, TRACE_ID),
    (intrinsic::SPAN_ID, SPAN_ID),
    (intrinsic::PARENT_SPAN_ID, PARENT_ID),
    (intrinsic::NAME, NAME),
    (intrinsic::KIND, KIND),
    (intrinsic::DURATION_NS, DURATION),
    (intrinsic::STATUS_CODE, STATUS),
    (intrinsic::STATUS_MESSAGE, STATUS_MESSAGE),
    (intrinsic::TRACE_STATE, TRACE_STATE),
    (intrinsic::SCOPE_NAME, SCOPE_NAME),
];
/// Resource attributes that make `job` and `instance`.
pub(super) const IDENTITY: [&str; 3] = ["service.name", "service.namespace", "service.instance.id"];

/// Source of a label of span metrics.
#[derive(Clone, Copy, Debug)]
pub(super) enum SpanLabel {
    Resource(Slot),
    /// The resource's value, or else the span's.
    Any(Slot),
    Kind,
    Status,
    Job,
}

/// Source of a label of an edge. Numbers are positions among the dimensions.
#[derive(Clone, Copy, Debug)]
pub(super) enum EdgeLabel {
    Client,
    Server,
    ConnectionType,
    VirtualNode,
    ClientDimension(usize),
    ServerDimension(usize),
}

/// Slots of the attributes that any processor reads.
#[derive(Debug, Default)]
pub(super) struct Slots(HashMap<Box<[u8]>, Slot>);

impl Slots {
    pub(super) fn count(&self) -> usize {
        INTRINSICS.len() + self.0.len()
    }

    /// Slot of a column, by the number of its scope and its key.
    pub(super) fn find(&self, scope: u8, key: &[u8]) -> Option<Slot> {
        match Scope::from_u8(scope)? {
            Scope::Intrinsic => INTRINSICS.iter().find(|(name, _)| name.as_bytes() == key).map(|(_, slot)| *slot),
            Scope::Resource | Scope::Record => self.0.get(key).copied(),
            _ => None,
        }
    }

    fn add(&mut self, attribute: &str) -> Slot {
        let next = self.count();
        *self.0.entry(attribute.as_bytes().into()).or_insert(next)
    }

    fn add_all(&mut self, attributes: &[impl AsRef<str>]) -> Vec<Slot> {
        attributes.iter().map(|attribute| self.add(attribute.as_ref())).collect()
    }
}

/// Everything that follows from one tenant's settings.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) settings: Arc<Settings>,
    pub(super) slots: Slots,
    pub(super) service: Slot,
    pub(super) namespace: Slot,
    pub(super) instance: Slot,
    /// Attributes that mark a call to a database.
    pub(super) databases: Vec<Slot>,
    /// Attributes that name a database better than those.
    pub(super) database_names: Vec<Slot>,
    pub(super) address: Slot,
    pub(super) port: Slot,
    pub(super) peers: Vec<Slot>,
    pub(super) hosts: Vec<Slot>,
    pub(super) graph_dimensions: Vec<Slot>,
    pub(super) span_multiplier: Option<Slot>,
    pub(super) graph_multiplier: Option<Slot>,
    pub(super) span_labels: Vec<(String, SpanLabel)>,
    pub(super) edge_labels: Vec<(String, EdgeLabel)>,
}

impl Plan {
    /// Reuses the `last` plan if it has these settings, because most tenants have the cluster's.
    pub(super) fn shared(last: &mut Option<Arc<Self>>, settings: &Arc<Settings>) -> Arc<Self> {
        last.take_if(|plan| !Arc::ptr_eq(&plan.settings, settings));
        last.get_or_insert_with(|| Self::new(settings.clone())).clone()
    }

    pub(super) fn new(settings: Arc<Settings>) -> Arc<Self> {
        let mut slots = Slots::default();
        let [service, namespace, instance] = IDENTITY.map(|attribute| slots.add(attribute));
        let [span_multiplier, graph_multiplier] = [&settings.span_multiplier, &settings.graph_multiplier]
            .map(|key| (!key.is_empty()).then(|| slots.add(key)));
        Arc::new(Self {
            service,
            namespace,
            instance,
            databases: slots.add_all(&["db.namespace", "db.name", "db.system", "db.system.name"]),
            database_names: slots.add_all(&["peer.service", "server.address"]),
            address: slots.add("network.peer.address"),
            port: slots.add("network.peer.port"),
            peers: slots.add_all(&settings.peer_attributes),
            hosts: slots.add_all(&settings.host_identifiers),
            graph_dimensions: slots.add_all(&settings.graph_dimensions),
            span_multiplier,
            graph_multiplier,
            span_labels: span_labels(&settings, &mut slots, service, instance),
            edge_labels: edge_labels(&settings),
            slots,
            settings,
        })
    }
}

fn span_labels(settings: &Settings, slots: &mut Slots, service: Slot, instance: Slot) -> Vec<(String, SpanLabel)> {
    let mut own = vec![
        ("service", SpanLabel::Resource(service)),
        ("span_name", SpanLabel::Any(NAME)),
        ("span_kind", SpanLabel::Kind),
        ("status_code", SpanLabel::Status),
    ];
    if settings.features.has(Feature::StatusMessage) {
        own.push(("status_message", SpanLabel::Any(STATUS_MESSAGE)));
    }
    if settings.features.has(Feature::TargetInfo) {
        own.extend([("job", SpanLabel::Job), ("instance", SpanLabel::Resource(instance))]);
    }
    sorted(own, settings.span_dimensions.iter().map(|key| (key.clone(), SpanLabel::Any(slots.add(key)))))
}

fn edge_labels(settings: &Settings) -> Vec<(String, EdgeLabel)> {
    use EdgeLabel as L;
    let mut own = vec![("client", L::Client), ("server", L::Server), ("connection_type", L::ConnectionType)];
    if settings.features.has(Feature::VirtualNodeLabel) {
        own.push(("virtual_node", L::VirtualNode));
    }
    // Without prefixes both ends share a label, and the server's value comes first.
    let (server, client) =
        if settings.features.has(Feature::ClientServerPrefix) { ("server_", "client_") } else { ("", "") };
    let both = |(at, key)| {
        [(format!("{server}{key}"), L::ServerDimension(at)), (format!("{client}{key}"), L::ClientDimension(at))]
    };
    sorted(own, settings.graph_dimensions.iter().enumerate().flat_map(both))
}

/// A metric's own labels and those of attributes, by name. Labels of one name keep their order.
pub(super) fn sorted<T>(own: Vec<(&str, T)>, attributes: impl Iterator<Item = (String, T)>) -> Vec<(String, T)> {
    let taken: Vec<&str> = own.iter().map(|(name, _)| *name).collect();
    let attributes = attributes.map(|(key, source)| (label_name(&key, &taken), source));
    let mut all: Vec<_> = own.into_iter().map(|(name, source)| (name.to_owned(), source)).chain(attributes).collect();
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all
}
