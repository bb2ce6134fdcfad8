//! Copy of the objects that one query selects.
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::time::Instant;

use super::counters::{self, Change};
use super::departed::Departed;
use super::object::Object;
use super::{Kind, Query};

/// Objects by their keys. A copy is cheap, and an object keeps its `Arc` for as long as it does not change.
#[derive(Clone, Debug, Default)]
pub(crate) struct Store {
    pub(crate) objects: Arc<BTreeMap<Arc<str>, Arc<Object>>>,
    /// Whether a whole list has arrived. Objects are missing before that.
    pub(crate) is_listed: bool,
    /// Reason why the objects may be out of date.
    pub(crate) error: Option<String>,
    /// Kept only for the pods of one node, because only a reader of their logs needs them.
    pub(crate) departed: Option<Arc<Departed>>,
}

impl Store {
    /// The store of a query before its first list.
    pub(super) fn new(query: &Query) -> Self {
        let is_of_node = query.kind == Kind::Pod && query.fields.contains("spec.nodeName=");
        Self { departed: is_of_node.then(Arc::default), ..Self::default() }
    }

    /// Replaces all objects. Returns whether anything has changed.
    pub(super) fn replace(&mut self, kind: Kind, listed: Vec<Object>) -> bool {
        let mut is_changed = !std::mem::replace(&mut self.is_listed, true);
        let keys: BTreeSet<String> = listed.iter().map(|object| object.metadata.key()).collect();
        let gone: Vec<_> = self.objects.keys().filter(|key| !keys.contains(&***key)).cloned().collect();
        for key in gone {
            is_changed |= self.delete(kind, &key);
        }
        for object in listed {
            is_changed |= self.put(kind, object);
        }
        is_changed
    }

    /// Adds or replaces an object. Returns whether anything has changed.
    pub(super) fn put(&mut self, kind: Kind, object: Object) -> bool {
        let key = object.metadata.key();
        let known = self.objects.get(key.as_str());
        counters::count_event(kind, if known.is_some() { Change::Update } else { Change::Add });
        if known.is_some_and(|known| **known == object) {
            return false;
        }
        let is_another = known.is_some_and(|known| known.metadata.uid != object.metadata.uid);
        let replaced = Arc::make_mut(&mut self.objects).insert(key.into(), Arc::new(object));
        if let Some(replaced) = replaced.filter(|_| is_another) {
            self.depart(replaced);
        }
        true
    }

    /// Removes an object. Returns whether it was there.
    pub(super) fn delete(&mut self, kind: Kind, key: &str) -> bool {
        counters::count_event(kind, Change::Delete);
        let Some(removed) = Arc::make_mut(&mut self.objects).remove(key) else { return false };
        self.depart(removed);
        true
    }

    fn depart(&mut self, object: Arc<Object>) {
        if let Some(departed) = &mut self.departed {
            Arc::make_mut(departed).push(object, Instant::now());
        }
    }
}

impl FromIterator<Object> for Store {
    fn from_iter<I: IntoIterator<Item = Object>>(objects: I) -> Self {
        let objects = objects.into_iter().map(|object| (object.metadata.key().into(), Arc::new(object)));
        Self { objects: Arc::new(objects.collect()), is_listed: true, ..Self::default() }
    }
}
