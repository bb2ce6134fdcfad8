//! Issuers of identities: their keys, their JWTs, and the code flow with which people sign in (ADR 0076).
//!
//! Start at [`Issuers`]. No text of this module quotes a JWT, a code or a secret.
mod claims;
mod flow;
mod issuer;
mod jwt;
pub mod sections;
mod signatures;
mod verified;

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, Response, Uri};

pub(crate) use self::flow::Attempt;
use self::issuer::Issuer;
use self::jwt::Unverified;
pub(crate) use self::jwt::is_jwt;
use self::verified::Verified;
use crate::credentials::{AccessTable, Holder, hash_of, short};
use crate::error::ApiError;

/// Sends requests to one issuer. It follows no redirect, and bounds the time and the size of each answer.
#[async_trait]
pub trait IssuerClient: Send + Sync + 'static {
    /// The error is a sentence for operators.
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, String>;
}

/// A section `[access.issuers.NAME]`.
pub struct IssuerConfig {
    pub name: String,
    /// Equals the claim `iss`. `None` for Kubernetes, whose client takes paths and knows the API server.
    pub url: Option<String>,
    /// Audiences of the JWTs that clients may send.
    pub audiences: Vec<String>,
    pub client: Arc<dyn IssuerClient>,
}

/// The section `[access.sign_in]`.
pub struct SignInConfig {
    pub issuer: String,
    pub client_id: String,
    pub client_secret: String,
    /// Without a slash at its end.
    pub public_url: String,
    pub scopes: Vec<String>,
    pub session_s: u64,
}

/// The issuers that a node trusts.
#[derive(Default)]
pub struct Issuers {
    all: Vec<Arc<Issuer>>,
    sign_in: Option<SignInConfig>,
    verified: Verified,
}

impl Issuers {
    /// Sends no request.
    pub fn new(issuers: Vec<IssuerConfig>, sign_in: Option<SignInConfig>) -> Self {
        let all = issuers.into_iter().map(|config| Arc::new(Issuer::new(config))).collect();
        Self { all, sign_in, verified: Verified::default() }
    }

    /// Keeps the keys of all issuers fresh. Returns only if there is no issuer.
    pub async fn refresh(&self) {
        futures::future::join_all(self.all.iter().map(Issuer::refresh)).await;
    }

    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.all.iter().map(|issuer| issuer.config.name.as_str())
    }

    /// Names of the issuers whose keys could not be fetched at the last try.
    pub fn failing(&self) -> impl Iterator<Item = &str> {
        self.all.iter().filter(|issuer| issuer.is_failing()).map(|issuer| issuer.config.name.as_str())
    }

    pub(crate) fn sign_in(&self) -> Option<&SignInConfig> {
        self.sign_in.as_ref()
    }

    fn of_clients(&self) -> impl Iterator<Item = &Arc<Issuer>> {
        self.all.iter().filter(|issuer| !issuer.config.audiences.is_empty())
    }

    /// Whether clients may send JWTs.
    pub(crate) fn take_jwts(&self) -> bool {
        self.of_clients().next().is_some()
    }

    /// Returns the holder of a client's JWT, which may have expired since it was verified.
    pub(crate) async fn holder(&self, table: &AccessTable, text: &str, now_ms: i64) -> Result<Holder, ApiError> {
        let hash = hash_of(text);
        if let Some(holder) = self.verified.get(&hash, table.changes) {
            return Ok(holder);
        }
        // Boxed, because every request carries the state of this function.
        let holder = Box::pin(self.verify(table, text)).await?;
        self.verified.put(hash, &holder, table.changes, now_ms);
        Ok(holder)
    }

    async fn verify(&self, table: &AccessTable, text: &str) -> Result<Holder, ApiError> {
        let jwt = Unverified::read(text)?;
        let issuer = self.issuer_of(&jwt.issuer).await?;
        let claims = issuer.verify(&jwt, &issuer.config.audiences).await?;
        let identity = claims.identity(&issuer.config.name, &table.grants)?;
        let holder = Holder::of_jwt(identity, claims.ends_ms(), &table.grants);
        if holder.rights.is_empty() { Err(claims.no_grant(&issuer.config.name)) } else { Ok(holder) }
    }

    async fn issuer_of(&self, url: &str) -> Result<&Arc<Issuer>, ApiError> {
        if let Some(issuer) = self.of_clients().find(|issuer| issuer.config.url.as_deref() == Some(url)) {
            return Ok(issuer);
        }
        // Only the API server can tell the URL of Kubernetes.
        for issuer in self.of_clients().filter(|issuer| issuer.config.url.is_none()) {
            if issuer.documents().await?.discovery.issuer == url {
                return Ok(issuer);
            }
        }
        Err(ApiError::Unauthorized(format!(
            "the JWT is from {:?}, which is not the url of an issuer with audiences in [access.issuers]",
            short(url)
        )))
    }
}

/// Checks that nobody on the way can read or change the requests to an address.
fn check_url(url: &str) -> Result<(), String> {
    let parsed = url.parse::<Uri>().ok().filter(|uri| uri.authority().is_some_and(|at| !at.as_str().contains('@')));
    let Some(uri) = parsed else {
        return Err("it must be a URL without credentials, such as https://id.example.org".into());
    };
    let host = uri.host().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback = host == "localhost" || host.parse::<std::net::IpAddr>().is_ok_and(|ip| ip.is_loopback());
    match uri.scheme_str() {
        Some("https") => Ok(()),
        Some("http") if is_loopback => Ok(()),
        _ => Err(format!("{} must begin with https://; plain HTTP is only for loopback addresses", short(url))),
    }
}

/// Runs the decoders of JWTs, keys and claims. Panics only at a bug.
pub(crate) fn fuzz(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    drop((Unverified::read(&text), jwt::read_keys(bytes), Attempt::decode(&text), check_url(&text)));
    if let Ok(claims) = serde_json::from_slice::<claims::Claims>(bytes) {
        drop((claims.identity("a", &[]), claims.no_grant("a"), claims.ends_ms()));
    }
}
