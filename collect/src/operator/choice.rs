//! Objects that the selectors of the `Prometheus` object choose, and the watches that this needs.
use std::sync::Arc;

use serde_json::Value;

use super::selector::Selector;
use crate::config::Invalid;
use crate::kubernetes::object::{Body, Object};
use crate::kubernetes::{Kind, Query, Store};

/// Kinds that can be chosen, with the start of the names of their two selectors.
const KINDS: [(Kind, &str); 5] = [
    (Kind::ServiceMonitor, "serviceMonitor"),
    (Kind::PodMonitor, "podMonitor"),
    (Kind::Probe, "probe"),
    (Kind::ScrapeConfig, "scrapeConfig"),
    (Kind::PrometheusRule, "rule"),
];

/// Selectors for one kind.
struct Wanted<'s> {
    query: Query,
    objects: Selector<'s>,
    namespaces: Selector<'s>,
}

/// All selectors of a `Prometheus` object.
pub(super) struct Choice<'s>(Vec<Wanted<'s>>);

impl<'s> Choice<'s> {
    /// A missing selector of objects chooses none. A missing selector of namespaces means that of the object itself.
    pub(super) fn read(server: &'s Object) -> Result<Self, Invalid> {
        let mut wanted = Vec::new();
        for (kind, name) in KINDS {
            let objects = &spec(server)[format!("{name}Selector")];
            let namespaces = &spec(server)[format!("{name}NamespaceSelector")];
            if !objects.is_null() {
                let query = Query::new(kind, if namespaces.is_null() { &server.metadata.namespace } else { "" });
                wanted.push(Wanted {
                    query,
                    objects: Selector::read(objects)?,
                    namespaces: Selector::read(namespaces)?,
                });
            }
        }
        Ok(Self(wanted))
    }

    pub(super) fn queries(&self) -> Vec<Query> {
        let needs_namespaces = self.0.iter().any(|wanted| !wanted.namespaces.0.is_empty());
        let namespaces = needs_namespaces.then(|| Query::new(Kind::Namespace, ""));
        self.0.iter().map(|wanted| wanted.query.clone()).chain(namespaces).collect()
    }

    /// Returns the chosen objects by kind, namespace and name. `stores` has the answers to [`Self::queries`].
    pub(super) fn choose(&self, stores: &[(Kind, Store)]) -> Vec<(Kind, Arc<Object>)> {
        let with_kind = |kind| stores.iter().filter(move |(known, _)| *known == kind).map(|(_, store)| &store.objects);
        let mut chosen = Vec::new();
        for Wanted { query, objects, namespaces } in &self.0 {
            for object in with_kind(query.kind).flat_map(|objects| objects.values()) {
                let namespace = with_kind(Kind::Namespace).find_map(|all| all.get(object.metadata.namespace.as_str()));
                let is_inside = namespaces.0.is_empty()
                    || namespace.is_some_and(|namespace| namespaces.selects(&namespace.metadata.labels));
                if is_inside && objects.selects(&object.metadata.labels) {
                    chosen.push((query.kind, object.clone()));
                }
            }
        }
        chosen
    }
}

/// Returns the `spec` of an object of the operator.
pub(super) fn spec(object: &Object) -> &Value {
    if let Body::Custom(custom) = &object.body { &custom.spec } else { &Value::Null }
}
