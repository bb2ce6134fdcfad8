//! Who may send a request: tokens, their tenants and scopes, and what each route asks for.
//!
//! [`layer`] stands around all routes of all listeners. The table of tokens is replaced as a whole, so a check takes no lock.
mod check;
mod cookie;
mod origin;
mod rules;

use std::net::IpAddr;

use axum::extract::Request;
use axum::response::Response;
use http::header::{CONTENT_TYPE, COOKIE, UPGRADE, USER_AGENT};
use http::{HeaderMap, HeaderValue, Method};

pub(crate) use cookie::routes;
pub(crate) use origin::{has_other_origin, refuse_origin};

use trine_protocol::headers::merge_equal;

use crate::credentials::{
    AccessMode, AccessTable, AuditRecord, CertifiedNames, Changed, Holder, READING_TOKENS, Refused, TokenName, short,
};
use crate::error::{ApiError, Family};
use crate::request::completeness::make_strict;
use crate::request::connection::Connection;
use crate::request::tenant::{TENANT_DEFAULT, TENANT_HEADER};
use crate::state::Api;
use crate::ui;
use rules::is_change;
#[doc(hidden)]
pub use rules::{RULES, Rule, rule_of};
pub(crate) use rules::{family_of, is_otlp};

/// Paths below which changes are recorded in every mode, as are all that need the scope for deletions.
const ALWAYS_RECORDED: [&str; 4] =
    ["/admin/v1/tokens", "/admin/v1/settings", "/admin/v1/tenant-deletions", "/trine/v1/keep"];

/// Status in the record of a request that ended without an answer, as in the logs of nginx.
const NO_ANSWER: u16 = 499;

/// Middleware around all routes.
pub(crate) async fn layer<F: Future<Output = Response>>(
    api: Api,
    mut request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    // First, so that this check and the routes read the same headers.
    merge_equal(request.headers_mut());
    let is_websocket = request.headers().contains_key(UPGRADE);
    // Browsers let any page read a WebSocket, and listed pages send OTLP with cookies. Such a page needs its own token.
    if (is_websocket && has_other_origin(&request)) || is_otlp(request.uri().path()) {
        request.headers_mut().remove(COOKIE);
    }
    let table = api.access();
    let family = family_of(request.uri().path(), request.headers());
    if is_websocket && let Err(refusal) = take_tenant_from_address(&table, &mut request) {
        return refusal.respond(family);
    }
    if is_of_other_site(&request) {
        return refuse_origin(&request, "a page of another site may not change anything here").respond(family);
    }
    let rule = match rule_of(request.uri().path(), request.method()) {
        Rule::AllTenants if request.uri().path() == "/metrics" && api.config().open_metrics => Rule::Open,
        rule => rule,
    };
    // In every mode, because the token's client relies on it whether or not requests need a token.
    if rule == Rule::Read && holder_of(&table, &request).is_some_and(Holder::is_strict) {
        make_strict(request.headers_mut());
    }
    let path = request.uri().path();
    let from = request.extensions().get::<Connection>().and_then(Connection::peer);
    let changes = is_change(path, request.method());
    match table.mode {
        _ if rule == Rule::Open => return next(request).await,
        AccessMode::Off => {
            // A cluster stores nothing of its own until an operator configures it or deletes data.
            let is_recorded =
                changes && (rule == Rule::Delete || ALWAYS_RECORDED.iter().any(|start| path.starts_with(start)));
            let record = is_recorded.then(|| recorded(&table, &request, from, api.now_ns()));
            return run(&api, next, request, record).await;
        }
        AccessMode::Unknown => {
            // A node that does not serve yet tells operators why. It may begin to serve at any moment, so requests for
            // data and changes never get as far as their routes.
            let serving = api.check_ready();
            let is_about_node = !changes && matches!(rule, Rule::AnyToken | Rule::AllTenants | Rule::Admin);
            if is_about_node && !table.starts_closed && serving.is_err() {
                return next(request).await;
            }
            // The tokens of this node's configuration need no metadata.
            if check::admit(&table, rule, request.headers_mut(), None, api.now_ms(), false).is_ok() {
                let record = changes.then(|| recorded(&table, &request, from, api.now_ns()));
                return run(&api, next, request, record).await;
            }
            let reading = || ApiError::NotReady { reason: READING_TOKENS.to_owned() };
            return serving.err().unwrap_or_else(reading).respond(family);
        }
        AccessMode::Observe | AccessMode::Required => {}
    }
    let (now_ms, require_tenant) = (api.now_ms(), api.config().require_tenant);
    let certified = request.extensions().get::<CertifiedNames>().cloned();
    let names_tenant = request.headers().contains_key(TENANT_HEADER);
    let admitted =
        check::admit(&table, rule, request.headers_mut(), certified.as_ref(), now_ms, require_tenant).map(|holder| {
            holder.uses.note(now_ms, from);
            if rule == Rule::Read {
                request.extensions_mut().insert(TokenName(holder.name.clone()));
            }
            if matches!(rule, Rule::Admin | Rule::AnyToken | Rule::Rules | Rule::Delete)
                && table.mode == AccessMode::Required
            {
                // Such a route checks the token once more if it shows a tenant's data.
                request.extensions_mut().insert(holder.clone());
            }
        });
    let record = (changes || api.config().audit_reads).then(|| recorded(&table, &request, from, api.now_ns()));
    if table.mode == AccessMode::Observe && !names_tenant {
        // Data stay where they were until requests need a token.
        request.headers_mut().remove(TENANT_HEADER);
    }
    let Err(refusal) = admitted else { return run(&api, next, request, record).await };
    let is_new = api.refused().note(described(&request, from, &refusal), now_ms);
    if table.mode == AccessMode::Observe {
        return run(&api, next, request, record).await;
    }
    if is_new {
        let (status, reason) = (refusal.status(family).as_u16(), short(&refusal.to_string()));
        api.record(AuditRecord { status, reason, ..recorded(&table, &request, from, api.now_ns()) });
    }
    if request.method() == Method::GET && ui::wants_html(request.headers()) {
        return ui::to_login(request.uri().path());
    }
    refusal.respond(family)
}

/// Checks the credentials of an open request again. Its token may have expired or been revoked.
pub(crate) fn may_still_read(
    api: &Api,
    headers: &HeaderMap,
    certified: Option<&CertifiedNames>,
) -> Result<(), ApiError> {
    let table = api.access();
    if table.mode != AccessMode::Required {
        return Ok(());
    }
    // A request that began without a tenant reads the default one, whatever its token is for.
    let mut headers = headers.clone();
    headers.entry(TENANT_HEADER).or_insert(HeaderValue::from_static(TENANT_DEFAULT));
    check::admit(&table, Rule::Read, &mut headers, certified, api.now_ms(), false).map(drop)
}

/// Answers a request, and records it if it is to be.
async fn run<F: Future<Output = Response>>(
    api: &Api,
    next: impl FnOnce(Request) -> F,
    request: Request,
    record: Option<AuditRecord>,
) -> Response {
    let mut pending = Pending { api, record };
    let mut answer = next(request).await;
    let change = answer.extensions_mut().remove::<Changed>().map(|Changed(text)| short(&text)).unwrap_or_default();
    if let Some(record) = &mut pending.record {
        record.status = answer.status().as_u16();
        record.change = change;
    }
    answer
}

/// Records a request when it ends. A change may take effect although its client hangs up before the answer.
struct Pending<'a> {
    api: &'a Api,
    record: Option<AuditRecord>,
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if let Some(record) = self.record.take() {
            self.api.record(record);
        }
    }
}

/// The record of a request without its outcome.
fn recorded(table: &AccessTable, request: &Request, from: Option<IpAddr>, time_ns: i64) -> AuditRecord {
    AuditRecord {
        time_ns,
        user: holder_of(table, request).map(|holder| holder.name.to_string()).unwrap_or_default(),
        from,
        action: short(&format!("{} {}", request.method(), request.uri().path())),
        tenant: short(header(request.headers(), TENANT_HEADER)),
        status: NO_ANSWER,
        change: String::new(),
        reason: String::new(),
    }
}

/// The token of a request, if it has a known one.
fn holder_of<'t>(table: &'t AccessTable, request: &Request) -> Option<&'t Holder> {
    check::identify(table, request.headers(), request.extensions().get()).ok()
}

/// A header's value; empty when absent or not ASCII.
fn header<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

/// Lets the parameter `tenant` of a WebSocket stand for the tenant's header, which a browser cannot send there.
fn take_tenant_from_address(table: &AccessTable, request: &mut Request) -> Result<(), ApiError> {
    let mut parameters = form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes());
    let tenant = parameters.find(|(name, _)| name == "tenant").map(|(_, tenant)| tenant.into_owned());
    let Some(Ok(tenant)) = tenant.map(HeaderValue::try_from) else { return Ok(()) };
    if !has_other_origin(request) {
        request.headers_mut().entry(TENANT_HEADER).or_insert(tenant);
        return Ok(());
    }
    // A page of another site must not choose the tenant, because browsers let it read a WebSocket. It must not get the
    // lines of another tenant in silence either.
    let implied = match table.mode {
        AccessMode::Required => holder_of(table, request).and_then(Holder::only_tenant),
        _ => None,
    };
    if request.headers().contains_key(TENANT_HEADER) || tenant.is_empty() || tenant == implied.unwrap_or(TENANT_DEFAULT)
    {
        return Ok(());
    }
    Err(refuse_origin(request, "a page of another site may not choose the tenant"))
}

/// A request that was refused, or would be.
fn described(request: &Request, from: Option<IpAddr>, refusal: &ApiError) -> Refused {
    let headers = request.headers();
    let (client, tenant) = (header(headers, USER_AGENT.as_str()), header(headers, TENANT_HEADER));
    Refused::new(from, client, tenant, request.uri().path(), refusal.to_string())
}

/// Whether a browser sends a change because a page of another site told it to.
fn is_of_other_site(request: &Request) -> bool {
    is_change(request.uri().path(), request.method()) && has_other_origin(request)
}

/// Whether a request is one of gRPC.
fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

/// Words of a protocol for a request that no route has described.
const FAMILY_OF_OTHERS: Family = Family::RemoteWrite;

#[cfg(test)]
mod tests;
