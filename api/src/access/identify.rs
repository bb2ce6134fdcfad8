//! Finds the sender of a request by its token, JWT, login or certificate.
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::HeaderMap;
use http::header::AUTHORIZATION;
use tokio::time::{Instant, sleep};

use super::cookie;
use crate::credentials::{AccessMode, AccessTable, CertifiedNames, Holder, is_token};
use crate::error::ApiError;
use crate::identity::{Issuers, is_jwt};
use crate::state::Api;

/// Grafana forwards the ID token of its user in this header. Its access token may be opaque.
const ID_TOKEN: &str = "x-id-token";
/// Longest credentials that are looked at. A JWT with 200 groups has 11 KB.
const VALUE_BYTES_MAX: usize = 16 << 10;
/// Longest wait for a login that another node has just made, and the interval between two looks.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(2);
const LOGIN_POLL: Duration = Duration::from_millis(10);

fn unknown(reason: &str) -> ApiError {
    ApiError::Unauthorized(reason.to_owned())
}

/// Finds the sender of a request. Its credentials may have expired.
pub(super) async fn identify(
    api: &Api,
    headers: &HeaderMap,
    certified: Option<&CertifiedNames>,
) -> Result<Holder, ApiError> {
    let mut deadline = None;
    loop {
        let table = api.access();
        let found =
            Lookup { table: &table, issuers: api.issuers(), now_ms: api.now_ms() }.find(headers, certified).await;
        let lags = matches!(found, Err(ApiError::NotReady { .. })) && table.mode != AccessMode::Unknown;
        if !lags || Instant::now() >= *deadline.get_or_insert_with(|| Instant::now() + LOGIN_TIMEOUT) {
            return found;
        }
        Box::pin(sleep(LOGIN_POLL)).await;
    }
}

pub(super) struct Lookup<'a> {
    pub(super) table: &'a AccessTable,
    pub(super) issuers: &'a Issuers,
    pub(super) now_ms: i64,
}

impl Lookup<'_> {
    pub(super) async fn find(
        &self,
        headers: &HeaderMap,
        certified: Option<&CertifiedNames>,
    ) -> Result<Holder, ApiError> {
        // This header alone decides. Otherwise a person without rights would get those of the data source's token.
        if self.issuers.take_jwts()
            && let Some(jwt) = single(headers, ID_TOKEN, "X-ID-Token")?
        {
            return self.issuers.holder(self.table, jwt.trim(), self.now_ms).await;
        }
        let by_name = |names: &CertifiedNames| names.0.iter().find_map(|name| self.table.certified.get(name));
        if let Some(holder) = certified.filter(|_| !headers.contains_key(AUTHORIZATION)).and_then(by_name) {
            return Ok(holder.clone());
        }
        let refusal = match sent_value(headers) {
            Ok(value) => match self.of_trine(&value) {
                Some(outcome) => return outcome,
                None if is_jwt(&value) && self.issuers.take_jwts() => {
                    match self.issuers.holder(self.table, &value, self.now_ms).await {
                        Ok(holder) if self.now_ms < holder.ends_ms => return Ok(holder),
                        Ok(_) => unknown("the JWT has expired"),
                        Err(refusal) => refusal,
                    }
                }
                None if is_jwt(&value) => unknown(
                    "the token is not known. It looks like a JWT, but no issuer in [access.issuers] has audiences",
                ),
                None => not_known(),
            },
            Err(refusal) if has_several(headers, AUTHORIZATION.as_str()) => return Err(refusal),
            Err(refusal) if self.issuers.sign_in().is_some() && !headers.contains_key(AUTHORIZATION) => {
                unknown(&format!("{refusal}; in a terminal, run `trine login`"))
            }
            Err(refusal) => refusal,
        };
        // The header has no credentials for Trine. It may be meant for a proxy that has its own sign-in.
        let Some(value) = cookie::value_in(headers, cookie::TOKEN) else { return Err(refusal) };
        self.of_trine(value).unwrap_or_else(|| Err(not_known()))
    }

    /// Looks up a token or login. Returns `None` for a value that Trine has not made.
    fn of_trine(&self, value: &str) -> Option<Result<Holder, ApiError>> {
        if let Some(holder) = self.table.find(value) {
            return Some(Ok(holder.clone()));
        }
        let Some(found) = self.table.find_login(value, self.now_ms) else {
            return is_token(value).then(|| Err(not_known()));
        };
        Some(found.and_then(|holder| {
            let is_trusted = |name| holder.identity.as_ref().is_some_and(|identity| identity.issuer == name);
            match self.issuers.names().any(is_trusted) {
                true => Ok(holder),
                false => Err(unknown("this node's configuration lacks the issuer of this login")),
            }
        }))
    }
}

fn not_known() -> ApiError {
    unknown("the token is not known; it may have been revoked")
}

fn has_several(headers: &HeaderMap, name: &str) -> bool {
    headers.get_all(name).iter().nth(1).is_some()
}

/// The text of a header with credentials. `shown` is its name for people.
fn single<'h>(headers: &'h HeaderMap, name: &str, shown: &str) -> Result<Option<&'h str>, ApiError> {
    let Some(value) = headers.get(name) else { return Ok(None) };
    if has_several(headers, name) {
        return Err(unknown(&format!("several {shown} headers with different values; send one")));
    }
    if value.len() > VALUE_BYTES_MAX {
        return Err(unknown(&format!("the {shown} header is longer than any token: over {VALUE_BYTES_MAX} bytes")));
    }
    value.to_str().map(Some).map_err(|_| unknown(&format!("the {shown} header is not ASCII")))
}

/// The value that the header `Authorization` carries: as Bearer, or as the password of Basic.
fn sent_value(headers: &HeaderMap) -> Result<String, ApiError> {
    let text = single(headers, AUTHORIZATION.as_str(), "Authorization")?.ok_or_else(|| {
        unknown("no credentials: send a token as `Authorization: Bearer TOKEN`, or as the password of a user")
    })?;
    let (scheme, rest) = text.split_once(' ').unwrap_or((text, ""));
    let rest = rest.trim();
    if scheme.eq_ignore_ascii_case("bearer") && !rest.is_empty() {
        return Ok(rest.to_owned());
    }
    if !scheme.eq_ignore_ascii_case("basic") {
        return Err(unknown("the Authorization header has neither a Bearer token nor a user and password"));
    }
    let decoded = BASE64_STANDARD.decode(rest).map_err(|_| unknown("the user and password are not base64"))?;
    let decoded = String::from_utf8(decoded).map_err(|_| unknown("the user and password are not UTF-8"))?;
    let (_, password) =
        decoded.split_once(':').ok_or_else(|| unknown("there is no colon between user and password"))?;
    Ok(password.to_owned())
}
