//! Watches that all their users share: equal access and an equal query lead to one list and one connection.
use std::sync::{Arc, Mutex, PoisonError, Weak};

use futures::future::select_all;
use tokio::runtime::{self, Handle};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::{Access, Query, Store, reflector};
use crate::panics::COLLECTING;

/// Watches of this process. Jobs, Alertmanagers and the operator's objects have no common owner that could hold them.
static RUNNING: Mutex<Vec<Weak<Shared>>> = Mutex::new(Vec::new());

struct Shared {
    /// Runtime of the task. Users on another runtime get their own watch, because this runtime may stop first.
    runtime: runtime::Id,
    access: Access,
    query: Query,
    store: watch::Receiver<Store>,
    _task: JoinSet<()>,
}

/// One user's share in a watch. The watch ends with its last share.
pub(crate) struct Watch {
    shared: Arc<Shared>,
    store: watch::Receiver<Store>,
}

impl Watch {
    /// Joins the watch for these objects, or starts it.
    pub(crate) fn join(access: &Access, query: Query) -> Self {
        let runtime = Handle::current().id();
        let mut running = RUNNING.lock().unwrap_or_else(PoisonError::into_inner);
        running.retain(|shared| shared.strong_count() > 0);
        let is_same =
            |shared: &Arc<Shared>| shared.runtime == runtime && shared.query == query && shared.access == *access;
        let shared = running.iter().filter_map(Weak::upgrade).find(is_same).unwrap_or_else(|| {
            let (sender, store) = watch::channel(Store::new(&query));
            let mut task = JoinSet::new();
            let (own_access, own_query) = (access.clone(), query.clone());
            task.spawn(
                COLLECTING.restart(move || reflector::run(own_access.clone(), own_query.clone(), sender.clone())),
            );
            let shared = Arc::new(Shared { runtime, access: access.clone(), query, store, _task: task });
            running.push(Arc::downgrade(&shared));
            shared
        });
        Self { store: shared.store.clone(), shared }
    }

    pub(crate) fn query(&self) -> &Query {
        &self.shared.query
    }

    /// Returns the objects as they are now. [`any_change`] waits for later ones.
    pub(crate) fn read(&mut self) -> Store {
        self.store.borrow_and_update().clone()
    }
}

/// Waits until a watch has something that was not read yet. Cancel-safe.
pub(crate) async fn any_change(watches: impl IntoIterator<Item = &mut Watch>) {
    let changes: Vec<_> = watches.into_iter().map(|watch| Box::pin(watch.store.changed())).collect();
    // A channel only closes when the runtime stops.
    if changes.is_empty() || select_all(changes).await.0.is_err() {
        std::future::pending::<()>().await;
    }
}
