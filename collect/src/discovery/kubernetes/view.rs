//! Objects that a group is built from. The view notes each object that is looked up, also a missing one.
use std::collections::BTreeMap;
use std::sync::Arc;

use super::labels::MetaLabels;
use crate::config::discovery::KubernetesAttach;
use crate::discovery::Labels;
use crate::kubernetes::object::Object;
use crate::kubernetes::{Kind, Query, Store};

/// Objects of all watches of one source, at one moment.
pub(super) struct Stores(pub(super) Vec<(Query, Store)>);

impl Stores {
    pub(super) fn all(&self, kind: Kind) -> impl Iterator<Item = (&Arc<str>, &Arc<Object>)> {
        self.with_kind(kind).flat_map(|store| store.objects.iter())
    }

    pub(super) fn get(&self, kind: Kind, key: &str) -> Option<&Arc<Object>> {
        self.with_kind(kind).find_map(|store| store.objects.get(key))
    }

    fn with_kind(&self, kind: Kind) -> impl Iterator<Item = &Store> {
        self.0.iter().filter(move |(query, _)| query.kind == kind).map(|(_, store)| store)
    }
}

/// Results of the lookups for one group.
#[derive(Default)]
pub(super) struct Lookups(BTreeMap<(Kind, String), Option<Arc<Object>>>);

impl Lookups {
    /// Whether each lookup would have the same result now.
    pub(super) fn are_current(&self, stores: &Stores) -> bool {
        let address = |object: Option<&Arc<Object>>| object.map(Arc::as_ptr);
        self.0.iter().all(|((kind, key), found)| address(stores.get(*kind, key)) == address(found.as_ref()))
    }
}

pub(super) struct View<'s> {
    stores: &'s Stores,
    pub(super) attach: &'s KubernetesAttach,
    pub(super) lookups: Lookups,
}

impl<'s> View<'s> {
    pub(super) fn new(stores: &'s Stores, attach: &'s KubernetesAttach) -> Self {
        Self { stores, attach, lookups: Lookups::default() }
    }

    pub(super) fn get(&mut self, kind: Kind, key: String) -> Option<&'s Object> {
        let found = self.stores.get(kind, &key);
        self.lookups.0.insert((kind, key), found.cloned());
        found.map(|object| &**object)
    }

    /// Adds the labels of a node if they are asked for. Returns `false` if they are, and the node is not known.
    pub(super) fn attach_node(&mut self, name: &str, labels: &mut Labels) -> bool {
        !self.attach.node || self.get(Kind::Node, name.to_owned()).map(|node| labels.object("node", node)).is_some()
    }

    /// Returns the labels that every group of an object in a namespace has.
    pub(super) fn common_labels(&mut self, role: &str, object: &Object) -> Labels {
        let namespace = &object.metadata.namespace;
        let mut labels = Labels::new();
        labels.meta("namespace", namespace);
        labels.object(role, object);
        if self.attach.namespace
            && let Some(namespace) = self.get(Kind::Namespace, namespace.clone())
        {
            labels.labels_and_annotations("namespace", namespace);
        }
        labels
    }
}
