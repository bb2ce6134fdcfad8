//! Compares the rights of a sender with the rule of a route.
use http::{HeaderMap, HeaderValue};

use super::rules::{Restricts, Rule};
use crate::credentials::{Holder, Restricted};
use crate::error::ApiError;
use crate::request::tenant::{TENANT_DEFAULT, TENANT_HEADER};

pub(super) fn check_end(holder: &Holder, now_ms: i64) -> Result<(), ApiError> {
    if now_ms < holder.ends_ms {
        return Ok(());
    }
    Err(ApiError::Unauthorized(match holder {
        Holder { login: Some(_), .. } => "this login has ended; sign in again".to_owned(),
        Holder { identity: Some(_), .. } => "the JWT has expired".to_owned(),
        Holder { name, .. } => format!("this value of the token {name:?} has expired"),
    }))
}

/// Finds whether a sender may make a request. Names the tenant in the headers if the sender has only one for it.
pub(super) fn admit(
    holder: &Holder,
    rule: Rule,
    headers: &mut HeaderMap,
    now_ms: i64,
    require_tenant: bool,
) -> Result<(), ApiError> {
    check_end(holder, now_ms)?;
    let lacks = |scope: &str| ApiError::Forbidden(format!("{} does not have the scope {scope}", holder.described()));
    let names_tenant = headers.get_all(TENANT_HEADER).iter().any(|value| !value.is_empty());
    let is_admin = holder.has(&["admin"]);
    let scopes: &[&str] = match rule {
        Rule::Open | Rule::AnyToken => return Ok(()),
        Rule::Admin if is_admin => return Ok(()),
        Rule::Admin => return Err(lacks("admin")),
        Rule::AllTenants if is_admin || holder.allows_all(&["read"]) => return Ok(()),
        Rule::AllTenants => return Err(lacks("admin, and not the scope read for all tenants")),
        // A token with both scopes stands for its own tenant if the request names none.
        Rule::Delete if is_admin && (names_tenant || !holder.has(&["delete"])) => return Ok(()),
        Rule::Delete => &["admin", "delete"],
        Rule::Read => &["read"],
        Rule::ReadRules => &["read", "rules"],
        Rule::Rules => &["write", "rules"],
        Rule::Keep => &["write"],
        Rule::Write | Rule::Export => &["write", "ingest"],
    };
    if !holder.has(scopes) {
        return Err(lacks(&scopes.join(" or ")));
    }
    if names_tenant {
        let Some(tenant) = named_tenants(headers).find(|tenant| !holder.allows(scopes, tenant)) else { return Ok(()) };
        return Err(match holder.identity {
            None => ApiError::Forbidden(format!("{} is not for the tenant {tenant:?}", holder.described())),
            Some(_) => lacks(&format!("{} for the tenant {tenant:?}", scopes.join(" or "))),
        });
    }
    match holder.only_tenant(scopes).map(HeaderValue::from_str) {
        Some(Ok(tenant)) => {
            headers.insert(TENANT_HEADER, tenant);
            Ok(())
        }
        _ if !require_tenant && holder.allows(scopes, TENANT_DEFAULT) => Ok(()),
        _ => Err(ApiError::NoTenant),
    }
}

/// A header that is no text, or has different values, is refused in the words of the tenant's check.
fn named_tenants(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    headers.get_all(TENANT_HEADER).iter().flat_map(|value| value.to_str().unwrap_or_default().split('|'))
}

/// Refuses a restricted request on a route that cannot leave the hidden data out.
pub(super) fn admit_restricted(
    Restricted { holder, policy }: &Restricted,
    (rule, restricts): (Rule, Restricts),
    headers: &HeaderMap,
) -> Result<(), ApiError> {
    if matches!(restricts, Restricts::Filtered | Restricts::Allowed) {
        return Ok(());
    }
    let mut tenants = Vec::from_iter(named_tenants(headers).filter(|tenant| !tenant.is_empty()));
    if tenants.is_empty() {
        tenants.push(TENANT_DEFAULT);
    }
    let refuse = |who: &str| {
        Err(ApiError::Forbidden(format!("{who} may read only the data of some labels, and this route would show more")))
    };
    let is_about_all = matches!(rule, Rule::Admin | Rule::AllTenants);
    if tenants.iter().any(|tenant| policy.names(tenant)) || (is_about_all && !policy.is_empty()) {
        return refuse("a request with the header X-Prom-Label-Policy");
    }
    let Some(holder) = holder else { return Ok(()) };
    // Another grant may give the scope. But a rule reads the whole tenant, and a deletion would count only visible data.
    if !is_about_all && tenants.iter().any(|tenant| holder.selectors(tenant).is_some()) {
        return refuse(&holder.described());
    }
    Ok(())
}
