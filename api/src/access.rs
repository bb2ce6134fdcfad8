//! Access control: tokens, JWTs and logins, their tenants, scopes and selectors, and the right that each route needs.
//!
//! [`layer`] stands around all routes of all listeners. The table of tokens is replaced as a whole, so a check takes no lock.
mod check;
mod cookie;
mod identify;
pub(crate) mod login;
mod origin;
mod page;
mod rules;
mod sign_in;
mod trail;
pub(crate) mod whoami;

use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use axum::routing::get;
use http::header::{CONTENT_TYPE, COOKIE, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method};
use trine_protocol::headers::merge_equal;
use trine_query::scatter::Restrictions;

use self::identify::identify;
pub(crate) use self::origin::{has_other_origin, refuse_origin};
use self::rules::is_change;
#[doc(hidden)]
pub use self::rules::{RULES, Restricts, Rule, restricts_of, rule_of};
pub(crate) use self::rules::{family_of, is_otlp};
use self::trail::{Pending, described, recorded, sender};
use crate::credentials::{
    AccessMode, AccessTable, AuditRecord, CertifiedNames, Holder, POLICY_HEADER, Policy, READING_TOKENS, Restricted,
    TokenName, short,
};
use crate::error::{ApiError, Family};
use crate::request::completeness::make_strict;
use crate::request::tenant::{TENANT_DEFAULT, TENANT_HEADER};
use crate::state::Api;
use crate::ui;

/// Paths below which changes are recorded in every mode, as are all that need the scope for deletions.
const ALWAYS_RECORDED: [&str; 6] = [
    "/admin/v1/tokens",
    "/admin/v1/grants",
    "/admin/v1/logins",
    "/admin/v1/settings",
    "/admin/v1/tenant-deletions",
    "/trine/v1/keep",
];

pub(crate) fn routes() -> Router<Api> {
    Router::new().route("/trine/v1/whoami", get(whoami::whoami)).merge(login::routes()).merge(sign_in::routes())
}

/// Middleware around all routes.
pub(crate) async fn layer<F: Future<Output = Response>>(
    api: Api,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    let (mut parts, body) = request.into_parts();
    // First, so that this check and the routes read the same headers.
    merge_equal(&mut parts.headers);
    let is_foreign = has_other_origin(&parts.headers, &parts.uri);
    // Browsers let any page read a WebSocket, and listed pages send OTLP with cookies. Such a page needs its own token.
    if (is_foreign && parts.headers.contains_key(UPGRADE)) || is_otlp(parts.uri.path()) {
        parts.headers.remove(COOKIE);
    }
    let family = family_of(parts.uri.path(), &parts.headers);
    let changes = is_change(parts.uri.path(), &parts.method);
    if changes && is_foreign {
        let reason = "a page of another site may not change anything here";
        return refuse_origin(&parts.headers, &parts.uri, reason).respond(family);
    }
    let rule = match rule_of(parts.uri.path(), &parts.method) {
        Rule::AllTenants if parts.uri.path() == "/metrics" && api.config().open_metrics => Rule::Open,
        rule => rule,
    };
    let table = api.access();
    if rule == Rule::Open || (table.mode == AccessMode::Off && matches!(rule, Rule::Write | Rule::Export)) {
        return next(Request::from_parts(parts, body)).await;
    }
    let holder = identify(&api, &parts.headers, parts.extensions.get()).await;
    let record = match (Check { api: &api, table: &table, rule, family, changes, holder }).decide(&mut parts) {
        Ok(record) => record,
        Err(refusal) => return *refusal,
    };
    // An open request must not keep old tokens in memory.
    drop(table);
    let pending = Pending { api: &api, record };
    pending.finish(next(Request::from_parts(parts, body)).await)
}

/// The check of one request whose route is not open.
struct Check<'a> {
    api: &'a Api,
    table: &'a AccessTable,
    rule: Rule,
    family: Family,
    changes: bool,
    holder: Result<Holder, ApiError>,
}

impl Check<'_> {
    /// Prepares a request for its route, and returns its record if it needs one.
    fn decide(&self, parts: &mut Parts) -> Result<Option<AuditRecord>, Box<Response>> {
        let respond = |refusal: ApiError| Box::new(refusal.respond(self.family));
        if parts.headers.contains_key(UPGRADE) {
            self.take_tenant_from_address(parts).map_err(respond)?;
        }
        let names_tenant = parts.headers.contains_key(TENANT_HEADER);
        let is_recorded = match self.table.mode {
            AccessMode::Off => {
                let is_always = ALWAYS_RECORDED.iter().any(|start| parts.uri.path().starts_with(start));
                // A cluster stores nothing of its own until an operator configures it or deletes data.
                self.changes && (self.rule == Rule::Delete || is_always)
            }
            AccessMode::Unknown => {
                self.admit_at_start(parts).map_err(respond)?;
                self.changes
            }
            AccessMode::Observe | AccessMode::Required => {
                self.admit(parts).or_else(|refusal| self.refuse(parts, &refusal))?;
                self.changes || self.api.config().audit_reads
            }
        };
        let record = is_recorded.then(|| self.recorded(parts));
        if self.table.mode == AccessMode::Observe && !names_tenant {
            // Data stay where they were until requests need a token.
            parts.headers.remove(TENANT_HEADER);
        }
        self.narrow(parts).map_err(|refusal| {
            self.note(parts, &refusal);
            respond(refusal)
        })?;
        Ok(record)
    }

    fn admit_at_start(&self, parts: &mut Parts) -> Result<(), ApiError> {
        // A node that does not serve yet tells operators why. It may begin to serve at any moment, so requests for
        // data and changes never get as far as their routes.
        let serving = self.api.check_ready();
        let is_about_node = !self.changes && matches!(self.rule, Rule::AnyToken | Rule::AllTenants | Rule::Admin);
        // The tokens of this node's configuration need no metadata.
        let mut admits = |holder| check::admit(holder, self.rule, &mut parts.headers, self.api.now_ms(), false).is_ok();
        if (is_about_node && !self.table.starts_closed && serving.is_err())
            || self.holder.as_ref().is_ok_and(&mut admits)
        {
            return Ok(());
        }
        Err(serving.err().unwrap_or_else(|| ApiError::NotReady { reason: READING_TOKENS.to_owned() }))
    }

    fn admit(&self, parts: &mut Parts) -> Result<(), ApiError> {
        let (holder, now_ms) = (self.holder.as_ref().map_err(ApiError::clone)?, self.api.now_ms());
        check::admit(holder, self.rule, &mut parts.headers, now_ms, self.api.config().require_tenant)?;
        holder.uses.note(now_ms, sender(parts));
        if self.rule == Rule::Read {
            parts.extensions.insert(TokenName(holder.name.clone()));
        }
        if matches!(self.rule, Rule::Admin | Rule::AnyToken | Rule::Rules | Rule::Delete)
            && self.table.mode == AccessMode::Required
        {
            // Such a route checks the token once more if it shows a tenant's data.
            parts.extensions.insert(holder.clone());
        }
        Ok(())
    }

    /// Lists a refusal, and answers with it unless the cluster only observes.
    fn refuse(&self, parts: &Parts, refusal: &ApiError) -> Result<(), Box<Response>> {
        self.note(parts, refusal);
        if self.table.mode == AccessMode::Observe {
            return Ok(());
        }
        let may_sign_in = refusal.status(self.family).is_client_error();
        if may_sign_in && parts.method == Method::GET && ui::wants_html(&parts.headers) {
            return Err(Box::new(ui::to_login(parts.uri.path())));
        }
        Err(Box::new(refusal.respond(self.family)))
    }

    fn note(&self, parts: &Parts, refusal: &ApiError) {
        let is_new = self.api.refused().note(described(parts, refusal), self.api.now_ms());
        if is_new && self.table.mode == AccessMode::Required {
            let (status, reason) = (refusal.status(self.family).as_u16(), short(&refusal.to_string()));
            self.api.record(AuditRecord { status, reason, ..self.recorded(parts) });
        }
    }

    fn recorded(&self, parts: &Parts) -> AuditRecord {
        recorded(self.holder.as_ref().ok(), parts, self.api.now_ns())
    }

    /// Applies strictness and selectors in every mode, because clients rely on them whether or not requests need a token.
    fn narrow(&self, parts: &mut Parts) -> Result<(), ApiError> {
        if matches!(self.rule, Rule::Write | Rule::Export) {
            return Ok(());
        }
        let holder = self.holder.as_ref().ok();
        if self.rule == Rule::Read && holder.is_some_and(Holder::is_strict) {
            make_strict(&mut parts.headers);
        }
        if let Some(holder) = holder.filter(|holder| self.api.now_ms() < holder.ends_ms)
            && parts.uri.path() == trine_protocol::whoami::PATH
        {
            parts.extensions.insert(holder.clone());
        }
        if let Some(restricted) = restricted(self.api, holder, &parts.headers)? {
            check::admit_restricted(&restricted, (self.rule, restricts_of(parts.uri.path())), &parts.headers)?;
            parts.extensions.insert(restricted);
        }
        Ok(())
    }

    /// Lets the parameter `tenant` of a WebSocket stand for the tenant's header, which a browser cannot send there.
    fn take_tenant_from_address(&self, parts: &mut Parts) -> Result<(), ApiError> {
        let mut parameters = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
        let tenant = parameters.find(|(name, _)| name == "tenant").map(|(_, tenant)| tenant.into_owned());
        let Some(Ok(tenant)) = tenant.map(HeaderValue::try_from) else { return Ok(()) };
        if !has_other_origin(&parts.headers, &parts.uri) {
            parts.headers.entry(TENANT_HEADER).or_insert(tenant);
            return Ok(());
        }
        // A page of another site must not choose the tenant, because browsers let it read a WebSocket. It must not get the
        // lines of another tenant in silence either.
        let implied = match (&self.holder, self.table.mode) {
            (Ok(holder), AccessMode::Required) => holder.only_tenant(&["read"]),
            _ => None,
        };
        if parts.headers.contains_key(TENANT_HEADER) || tenant.is_empty() || tenant == implied.unwrap_or(TENANT_DEFAULT)
        {
            return Ok(());
        }
        Err(refuse_origin(&parts.headers, &parts.uri, "a page of another site may not choose the tenant"))
    }
}

/// The selectors of a request, if it has any.
fn restricted(api: &Api, holder: Option<&Holder>, headers: &HeaderMap) -> Result<Option<Restricted>, ApiError> {
    let mut policy = Policy::default();
    if headers.contains_key(POLICY_HEADER) {
        match api.access().ignores_policies {
            true => api.notifications().note_ignored_policy(api.now_ms()),
            false => policy = Policy::parse(headers)?,
        }
    }
    let holder = holder.filter(|holder| holder.is_restricted()).cloned();
    Ok((holder.is_some() || !policy.is_empty()).then_some(Restricted { holder, policy }))
}

/// Checks the credentials of an open request again. They may have expired, and their rights may have changed.
pub(crate) async fn may_still_read(
    api: &Api,
    (headers, certified): (&HeaderMap, Option<&CertifiedNames>),
    (tenant, restrictions): (&str, &Restrictions),
) -> Result<(), ApiError> {
    let holder = identify(api, headers, certified).await;
    if api.access().mode == AccessMode::Required {
        // A request that began without a tenant reads the default one, whatever its token is for.
        let mut headers = headers.clone();
        headers.entry(TENANT_HEADER).or_insert(HeaderValue::from_static(TENANT_DEFAULT));
        check::admit(holder.as_ref().map_err(ApiError::clone)?, Rule::Read, &mut headers, api.now_ms(), false)?;
    }
    let now = restricted(api, holder.as_ref().ok(), headers)?;
    if now.map_or(Restrictions::NONE, |now| now.restrictions(tenant)) == *restrictions {
        return Ok(());
    }
    Err(ApiError::Forbidden("the selectors of these credentials have changed; connect again".to_owned()))
}

/// A header's value; empty when absent or not ASCII.
fn header<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Whether a request is one of gRPC.
fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// Words of a protocol for a request that no route has described.
const FAMILY_OF_OTHERS: Family = Family::RemoteWrite;

/// Runs the decoders of the headers with credentials and selectors. Panics only at a bug.
pub(crate) fn fuzz(bytes: &[u8]) {
    let Ok(value) = HeaderValue::from_bytes(bytes) else { return };
    let headers = HeaderMap::from_iter([(http::HeaderName::from_static(POLICY_HEADER), value.clone())]);
    drop((Policy::parse(&headers), AccessTable::default().find_login(value.to_str().unwrap_or_default(), 0)));
}

#[cfg(test)]
mod tests;
