//! Objects and their targets, without any server.
use std::collections::BTreeMap;
use std::sync::Arc;

use futures::FutureExt;
use serde_json::{Value, json};

use super::super::groups::Groups;
use super::super::view::Stores;
use super::super::{namespaces, queries};
use crate::config::discovery::KubernetesSdConfig;
use crate::discovery::{Labels, TargetGroup};
use crate::kubernetes::{Kind, Query, Store, decode};

/// Objects by kind, namespace and name. They need only the fields that a test is about.
#[derive(Default)]
pub(crate) struct Objects(BTreeMap<[String; 3], Value>);

impl Objects {
    /// Reads objects in YAML, which `---` separates.
    pub(crate) fn parse(text: &str) -> Self {
        let mut objects = Self::default();
        text.split("---").for_each(|object| objects.put_yaml(object));
        objects
    }

    pub(crate) fn put_yaml(&mut self, text: &str) {
        self.put(serde_saphyr::from_str(text).unwrap());
    }

    pub(crate) fn put(&mut self, object: Value) {
        let key = [&object["kind"], &object["metadata"]["namespace"], &object["metadata"]["name"]];
        self.0.insert(key.map(|part| part.as_str().unwrap_or_default().to_owned()), object);
    }

    pub(crate) fn get(&self, kind: Kind, namespace: &str, name: &str) -> Option<&Value> {
        self.0.get(&[format!("{kind:?}"), namespace.to_owned(), name.to_owned()])
    }

    /// Returns the objects of the query's kind and namespace.
    pub(crate) fn store(&self, query: &Query) -> Store {
        assert!(query.labels.is_empty() && query.fields.is_empty(), "only a server applies selectors");
        let is_asked = |[kind, namespace, _]: &[String; 3]| {
            *kind == format!("{:?}", query.kind) && (query.namespace.is_empty() || query.namespace == *namespace)
        };
        let items: Vec<_> = self.0.iter().filter(|(key, _)| is_asked(key)).map(|(_, object)| object).collect();
        let page = json!({"metadata": {"resourceVersion": "1"}, "items": items}).to_string();
        decode::page(query.kind, page.as_bytes()).unwrap().objects.into_iter().collect()
    }
}

/// A source that keeps its groups from one look to the next.
pub(crate) struct Finder {
    queries: Vec<Query>,
    groups: Groups,
}

impl Finder {
    pub(crate) fn new(config: &KubernetesSdConfig) -> Self {
        let namespaces = namespaces(config).now_or_never().unwrap().unwrap();
        Self { queries: queries(config, &namespaces), groups: Groups::new(config) }
    }

    pub(super) fn from_json(source: &Value) -> Self {
        Self::new(&trine_query::go::yaml::read(&source.to_string()).unwrap())
    }

    pub(super) fn groups(&mut self, objects: &Objects) -> Vec<Arc<TargetGroup>> {
        let stores = self.queries.iter().map(|query| (query.clone(), objects.store(query)));
        self.groups.update(&Stores(stores.collect())).unwrap()
    }

    pub(crate) fn targets(&mut self, objects: &Objects) -> Vec<Labels> {
        self.groups(objects).iter().flat_map(|group| group.targets()).collect()
    }
}
