//! The check of one request against the table of tokens.
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::header::{AUTHORIZATION, COOKIE};
use http::{HeaderMap, HeaderValue};

use super::cookie;
use super::rules::Rule;
use crate::credentials::{AccessTable, CertifiedNames, Holder, is_token};
use crate::error::ApiError;
use crate::request::tenant::{TENANT_DEFAULT, TENANT_HEADER};

/// Longest credentials that are looked at.
const VALUE_BYTES_MAX: usize = 1024;

fn unknown(reason: &str) -> ApiError {
    ApiError::Unauthorized(reason.to_owned())
}

/// Finds the token of a request.
pub(super) fn identify<'t>(
    table: &'t AccessTable,
    headers: &HeaderMap,
    certified: Option<&CertifiedNames>,
) -> Result<&'t Holder, ApiError> {
    let by_name = |names: &CertifiedNames| names.0.iter().find_map(|name| table.certified.get(name));
    if let Some(holder) = certified.filter(|_| !headers.contains_key(AUTHORIZATION)).and_then(by_name) {
        return Ok(holder);
    }
    let find =
        |value: &str| table.find(value).ok_or_else(|| unknown("the token is not known; it may have been revoked"));
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let sent = match (values.next(), values.next()) {
        (Some(value), None) => value_of(value),
        (Some(_), Some(_)) => return Err(unknown("several Authorization headers with different values; send one")),
        (None, _) => {
            Err(unknown("no credentials: send a token as `Authorization: Bearer TOKEN`, or as the password of a user"))
        }
    };
    let refusal = match sent.as_deref().map(find) {
        Ok(Ok(holder)) => return Ok(holder),
        Ok(Err(refusal)) if sent.as_deref().is_ok_and(is_token) => return Err(refusal),
        Ok(Err(refusal)) => refusal,
        Err(refusal) => refusal.clone(),
    };
    // The header has no token of Trine. It may be meant for a proxy that has its own sign-in.
    let mut cookies = headers.get_all(COOKIE).iter().filter_map(|cookies| cookies.to_str().ok());
    cookies.find_map(cookie::value_in).map_or(Err(refusal), find)
}

/// Finds who sends a request, and whether they may. Names the tenant in the headers if the token has only one.
pub(super) fn admit<'t>(
    table: &'t AccessTable,
    rule: Rule,
    headers: &mut HeaderMap,
    certified: Option<&CertifiedNames>,
    now_ms: i64,
    require_tenant: bool,
) -> Result<&'t Holder, ApiError> {
    let holder = identify(table, headers, certified)?;
    let name = &holder.name;
    if now_ms >= holder.ends_ms {
        return Err(ApiError::Unauthorized(format!("this value of the token {name:?} has expired")));
    }
    let lacks = |scope: &str| ApiError::Forbidden(format!("the token {name:?} does not have the scope {scope}"));
    let names_tenant = headers.get_all(TENANT_HEADER).iter().any(|value| !value.is_empty());
    let scopes: &[&str] = match rule {
        Rule::Open | Rule::AnyToken => return Ok(holder),
        Rule::Admin if holder.has("admin") => return Ok(holder),
        Rule::Admin => return Err(lacks("admin")),
        Rule::AllTenants if holder.has("admin") || (holder.has("read") && holder.covers_all()) => return Ok(holder),
        Rule::AllTenants => return Err(lacks("admin, and not the scope read for all tenants")),
        // A token with both scopes stands for its own tenant if the request names none.
        Rule::Delete if holder.has("admin") && (names_tenant || !holder.has("delete")) => return Ok(holder),
        Rule::Delete => &["admin", "delete"],
        Rule::Read => &["read"],
        Rule::ReadRules => &["read", "rules"],
        Rule::Rules => &["write", "rules"],
        Rule::Keep => &["write"],
        Rule::Write | Rule::Export => &["write", "ingest"],
    };
    if !scopes.iter().any(|scope| holder.has(scope)) {
        return Err(lacks(&scopes.join(" or ")));
    }
    let foreign = |tenant: &str| ApiError::Forbidden(format!("the token {name:?} is not for the tenant {tenant:?}"));
    if names_tenant {
        // A header that is no text, or has different values, is refused in the words of the tenant's check.
        let texts = headers.get_all(TENANT_HEADER).iter().map(|value| value.to_str().unwrap_or_default());
        return match texts.flat_map(|text| text.split('|')).find(|tenant| !holder.covers(tenant)) {
            Some(tenant) => Err(foreign(tenant)),
            None => Ok(holder),
        };
    }
    match holder.only_tenant().map(HeaderValue::from_str) {
        Some(Ok(tenant)) => {
            headers.insert(TENANT_HEADER, tenant);
            Ok(holder)
        }
        _ if !require_tenant && holder.covers(TENANT_DEFAULT) => Ok(holder),
        _ => Err(ApiError::NoTenant),
    }
}

/// The value that the header `Authorization` carries: as Bearer, or as the password of Basic.
fn value_of(value: &HeaderValue) -> Result<String, ApiError> {
    if value.len() > VALUE_BYTES_MAX {
        return Err(unknown("the Authorization header is longer than any token"));
    }
    let text = value.to_str().map_err(|_| unknown("the Authorization header is not ASCII"))?;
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
