//! One issuer's discovery document and keys, and the times at which a node fetches them.
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use http::Request;
use http::header::ACCEPT;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::claims::Claims;
use super::jwt::{Key, Unverified, read_keys};
use super::{IssuerConfig, check_url};
use crate::credentials::short;
use crate::error::ApiError;

const REFRESH: Duration = Duration::from_secs(3600);
/// Min time between two fetches. Anybody can send a JWT with an unknown key.
const PAUSE: Duration = Duration::from_secs(10);
/// Time for which keys count while fetching fails.
const KEPT: Duration = Duration::from_secs(86_400);
const DISCOVERY: &str = "/.well-known/openid-configuration";
/// The `jwks_uri` of Kubernetes may be a public address, which a node cannot reach and must not send its token to.
const KUBERNETES_KEYS: &str = "/openid/v1/jwks";

#[derive(Deserialize)]
pub(super) struct Discovery {
    pub(super) issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) userinfo_endpoint: Option<String>,
    #[serde(default)]
    pub(super) token_endpoint_auth_methods_supported: Vec<String>,
}

pub(super) struct Documents {
    pub(super) discovery: Discovery,
    keys: Vec<Key>,
    /// Start of their fetch.
    fetched: Instant,
}

pub(super) struct Issuer {
    pub(super) config: IssuerConfig,
    documents: ArcSwapOption<Documents>,
    /// Reason why the last fetch has failed.
    failure: ArcSwapOption<String>,
    /// Start of the last fetch. It is locked while one runs.
    last_fetch: Arc<Mutex<Option<Instant>>>,
}

impl Issuer {
    pub(super) fn new(config: IssuerConfig) -> Self {
        Self { config, documents: ArcSwapOption::empty(), failure: ArcSwapOption::empty(), last_fetch: Arc::default() }
    }

    pub(super) fn is_failing(&self) -> bool {
        self.failure.load().is_some()
    }

    /// Fetches the documents every hour, and more often while that fails. Never returns.
    pub(super) async fn refresh(self: &Arc<Self>) {
        loop {
            self.fetch().await;
            sleep(if self.is_failing() { PAUSE } else { REFRESH }).await;
        }
    }

    /// The documents, which are fetched first if the node has none.
    pub(super) async fn documents(self: &Arc<Self>) -> Result<Arc<Documents>, ApiError> {
        if self.kept().is_none() {
            self.fetch().await;
        }
        self.kept().ok_or_else(|| self.unavailable())
    }

    pub(super) async fn verify(
        self: &Arc<Self>,
        jwt: &Unverified<'_>,
        audiences: &[String],
    ) -> Result<Claims, ApiError> {
        let asked = Instant::now();
        let verify = |documents: &Documents| jwt.verify(&documents.keys, &documents.discovery.issuer, audiences);
        if let Some(outcome) = self.kept().and_then(|documents| verify(&documents)) {
            return outcome;
        }
        self.fetch().await;
        let documents = self.kept().ok_or_else(|| self.unavailable())?;
        verify(&documents).unwrap_or_else(|| {
            // Older keys prove nothing, and agents drop their data after a 401.
            Err(if documents.fetched >= asked { self.unknown_key() } else { self.unavailable() })
        })
    }

    fn kept(&self) -> Option<Arc<Documents>> {
        self.documents.load_full().filter(|documents| documents.fetched.elapsed() < KEPT)
    }

    fn unknown_key(&self) -> ApiError {
        ApiError::Unauthorized(format!("the JWT is not signed by any key of the issuer {:?}", self.config.name))
    }

    fn unavailable(&self) -> ApiError {
        let name = &self.config.name;
        let reason = match self.failure.load().as_deref() {
            Some(failure) => format!("the keys of the issuer {name:?} are not available: {failure}"),
            None => format!("this node does not know the JWT's key yet; it asks the issuer {name:?} again in a moment"),
        };
        ApiError::Unavailable { reason, retry_after_s: PAUSE.as_secs() }
    }

    /// Waits for a running fetch, and begins one unless the last one is recent.
    async fn fetch(self: &Arc<Self>) {
        let mut last = self.last_fetch.clone().lock_owned().await;
        if last.is_some_and(|began| began.elapsed() < PAUSE) {
            return;
        }
        let (issuer, began) = (self.clone(), *last.insert(Instant::now()));
        // A task, so that a client that hangs up does not waste this turn.
        let fetching = tokio::spawn(async move {
            let _turn = last;
            issuer.note(issuer.download(began).await);
        });
        drop(fetching.await);
    }

    fn note(&self, outcome: Result<Documents, String>) {
        let failure = outcome.map(|documents| self.documents.store(Some(Arc::new(documents)))).err().map(Arc::new);
        let issuer = &self.config.name;
        match (self.failure.swap(failure.clone()), failure) {
            (before, Some(reason)) if before.as_ref() != Some(&reason) => {
                tracing::warn!(issuer, %reason, "cannot fetch the keys of an issuer; retrying");
            }
            (Some(_), None) => tracing::info!(issuer, "the keys of an issuer are available again"),
            _ => {}
        }
    }

    async fn download(&self, fetched: Instant) -> Result<Documents, String> {
        let url = format!("{}{DISCOVERY}", self.config.url.as_deref().unwrap_or_default().trim_end_matches('/'));
        let discovery: Discovery = serde_json::from_slice(&self.get(&url).await?)
            .map_err(|error| format!("{url} is no discovery document: {error}"))?;
        let keys_url = match &self.config.url {
            None => KUBERNETES_KEYS,
            Some(own) if *own != discovery.issuer => {
                return Err(format!("its url must be {:?}, exactly as {url} has it", short(&discovery.issuer)));
            }
            Some(_) => {
                let Discovery { jwks_uri, authorization_endpoint, token_endpoint, userinfo_endpoint, .. } = &discovery;
                let endpoints = [authorization_endpoint, token_endpoint, userinfo_endpoint].into_iter().flatten();
                endpoints.chain([jwks_uri]).try_for_each(|at| check_url(at)).map_err(|why| format!("{url}: {why}"))?;
                jwks_uri
            }
        };
        let keys = read_keys(&self.get(keys_url).await?).map_err(|why| format!("{}: {why}", short(keys_url)))?;
        Ok(Documents { discovery, keys, fetched })
    }

    async fn get(&self, url: &str) -> Result<Bytes, String> {
        let failed = |reason: String| format!("{}: {reason}", short(url));
        // Kubernetes serves its keys only under their own type.
        let request = Request::get(url).header(ACCEPT, "application/json, application/jwk-set+json").body(Bytes::new());
        let answer =
            self.config.client.send(request.map_err(|error| failed(error.to_string()))?).await.map_err(failed)?;
        if answer.status().is_success() {
            Ok(answer.into_body())
        } else {
            Err(failed(format!("it answered {}", answer.status())))
        }
    }
}
