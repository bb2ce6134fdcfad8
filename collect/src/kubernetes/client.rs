//! Reading and replacing single objects in one namespace. No request is retried, and each ends within 15 s.
use std::path::Path;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Access, Api, Error, Kind, own_namespace};

/// Client for the objects of one namespace.
pub struct Client {
    api: Api,
    namespace: String,
}

/// Outcome of [`Client::replace`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replaced {
    Done,
    /// The object has changed since it was read, and stays as it is.
    Conflict,
}

impl Client {
    /// Uses the current context of a kubeconfig file with its namespace, or else the account and the namespace of this
    /// pod. No request is sent yet.
    pub async fn connect(kubeconfig: Option<&Path>) -> Result<Self, Error> {
        let access = kubeconfig.map_or(Access::InCluster, |path| Access::Kubeconfig(path.to_owned()));
        let server = access.server().await?;
        let api = Api::new(&server)?;
        let namespace = match server.namespace {
            Some(namespace) => namespace,
            None => own_namespace().await?,
        };
        Ok(Self { api, namespace })
    }

    /// Uses another namespace.
    pub fn with_namespace(self, namespace: &str) -> Self {
        Self { namespace: namespace.to_owned(), ..self }
    }

    /// Namespace of the objects.
    pub fn namespace(&self) -> &str {
        &self.namespace
    }

    /// Reads the newest state of an object. Returns `None` if it does not exist.
    pub async fn get<T: DeserializeOwned>(&self, kind: Kind, name: &str) -> Result<Option<T>, Error> {
        self.api.object(kind, &self.namespace, name).await
    }

    /// Replaces an object, if it still has the `resourceVersion` of `object`.
    pub async fn replace(&self, kind: Kind, name: &str, object: &Value) -> Result<Replaced, Error> {
        match self.api.replace(kind, &self.namespace, name, object).await {
            Ok(()) => Ok(Replaced::Done),
            Err(Error::Refused { code: 409, .. }) => Ok(Replaced::Conflict),
            Err(error) => Err(error),
        }
    }
}
