//! Task that watches the objects, reads their Secrets, and translates them after each change.
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

use super::choice::Choice;
use super::references::References;
use super::translate::translate;
use super::{OperatorSource, Selection};
use crate::config::{Invalid, Loaded};
use crate::kubernetes::object::Object;
use crate::kubernetes::{Access, Kind, Query, Store, Watch, any_change};

/// Time between two reads of the Secrets and ConfigMaps.
const READ_EVERY: Duration = Duration::from_secs(30);
/// Shortest time between two translations. The objects of one `kubectl apply` are taken together.
const TRANSLATE_EVERY: Duration = Duration::from_millis(500);

/// State of the objects after a change.
#[derive(Default)]
pub(crate) struct Update {
    /// `None` if the last configuration stays, or if there is none yet.
    pub(crate) loaded: Option<Loaded>,
    /// Reason why the configuration may be missing or out of date.
    pub(crate) error: Option<String>,
}

/// Calls `changed` after each change of the objects, until the future is dropped.
pub(crate) async fn follow(source: &OperatorSource, mut changed: impl FnMut(Update)) {
    let access = source.kubeconfig_file.clone().map_or(Access::InCluster, Access::Kubeconfig);
    let (title, server) = match &source.selection {
        Selection::Selectors(selectors) => {
            ("the selectors".to_owned(), Server::Own(Store::from_iter([selectors.server()])))
        }
        Selection::Object(object) => {
            let Some((namespace, name)) = source.selection.namespace_and_name() else {
                let error = format!("the Prometheus object {object:?} must have the form namespace/name");
                return changed(Update { loaded: None, error: Some(error) });
            };
            let query = Query { fields: format!("metadata.name={name}"), ..Query::new(Kind::Prometheus, namespace) };
            (format!("the Prometheus object {object}"), Server::Watched(Watch::join(&access, query)))
        }
    };
    let mut follower = Follower { source, access, server, chosen: Vec::new(), references: References::default() };
    let mut next_read = Instant::now() + READ_EVERY;
    loop {
        let update =
            follower.look().await.unwrap_or_else(|why| Update { loaded: None, error: Some(format!("{title}: {why}")) });
        if update.loaded.is_some() || update.error.is_some() {
            changed(update);
            sleep(TRANSLATE_EVERY).await;
        }
        follower.wait(&mut next_read).await;
    }
}

/// The `Prometheus` object.
enum Server {
    Watched(Watch),
    /// Made from the node's own selectors.
    Own(Store),
}

struct Follower<'f> {
    source: &'f OperatorSource,
    access: Access,
    server: Server,
    /// Watches for the objects that it can choose.
    chosen: Vec<Watch>,
    references: References,
}

impl Follower<'_> {
    /// Translates the objects as they are now, once all lists have arrived.
    async fn look(&mut self) -> Result<Update, Invalid> {
        let Store { objects, is_listed, error, .. } = match &mut self.server {
            Server::Watched(watch) => watch.read(),
            Server::Own(store) => store.clone(),
        };
        let Some(server) = objects.values().next() else {
            return if is_listed && error.is_none() {
                Err("it does not exist; prometheus.monitor_selector and prometheus.rule_selector need no such object"
                    .into())
            } else {
                Ok(Update { loaded: None, error })
            };
        };
        let choice = Choice::read(server)?;
        // The new shares are taken before the old ones end, so the watches that stay are not started again.
        self.chosen = choice.queries().into_iter().map(|query| Watch::join(&self.access, query)).collect();
        let stores: Vec<_> = self.chosen.iter_mut().map(|watch| (watch.query().kind, watch.read())).collect();
        let error = error.or_else(|| stores.iter().find_map(|(_, store)| store.error.clone()));
        if !stores.iter().all(|(_, store)| store.is_listed) {
            return Ok(Update { loaded: None, error });
        }
        let loaded = self.translate(server, choice.choose(&stores)).await?;
        Ok(Update { loaded: Some(loaded), error })
    }

    /// Translates until every Secret and ConfigMap that the translation asks for has been read.
    async fn translate(&mut self, server: &Arc<Object>, chosen: Vec<(Kind, Arc<Object>)>) -> Result<Loaded, Invalid> {
        let input = Arc::new((server.clone(), chosen, self.source.kubeconfig_file.clone()));
        loop {
            let input = input.clone();
            let references = std::mem::take(&mut self.references);
            let translation = tokio::task::spawn_blocking(move || {
                let (server, chosen, kubeconfig_file) = &*input;
                (translate(server, chosen, &references, kubeconfig_file.as_deref()), references)
            });
            let (loaded, references) = translation.await.map_err(|error| error.to_string())?;
            self.references = references;
            let unread = self.references.finish();
            if unread.is_empty() {
                return loaded;
            }
            self.references.read(&self.access, unread).await;
        }
    }

    /// Waits until an object, a Secret or a ConfigMap has changed.
    async fn wait(&mut self, next_read: &mut Instant) {
        loop {
            let server = if let Server::Watched(watch) = &mut self.server { Some(watch) } else { None };
            tokio::select! {
                () = any_change(self.chosen.iter_mut().chain(server)) => return,
                () = sleep_until(*next_read) => {}
            }
            *next_read = Instant::now() + READ_EVERY;
            let names = self.references.names();
            if self.references.read(&self.access, names).await {
                return;
            }
        }
    }
}
