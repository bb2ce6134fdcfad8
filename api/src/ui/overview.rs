//! `GET /trine/v1/overview`. A token without the scope `admin` learns nothing about other tenants.
use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use http::Extensions;
use http::header::CACHE_CONTROL;
use trine_protocol::admin::AdminLedgerRow;
use trine_protocol::overview::{Access, Overview, Refused, Tenant};
use trine_protocol::tenant::is_companion;
use trine_query::aside;
use trine_store::model::Signal;

use crate::credentials::{AccessMode, Holder, Restricted};
use crate::error::{ApiError, Family};
use crate::request::answer;
use crate::request::connection::Connection;
use crate::request::tenant::{TENANT_DEFAULT, TENANT_OWN};
use crate::state::Api;

/// Returns the node's state, and the caller's rights and tenants.
#[utoipa::path(get, path = "/trine/v1/overview", tag = "overview", responses((status = 200, body = Overview)))]
pub(super) async fn overview(State(api): State<Api>, extensions: Extensions) -> Response {
    // The request names no tenant.
    let listed = api.list(&Arc::from(TENANT_OWN), "overview", "");
    let holder = extensions.get::<Holder>().cloned();
    let restricted = extensions.get::<Restricted>().cloned().unwrap_or_default();
    let work = async move { Ok::<_, ApiError>(respond(api, holder, restricted).await) };
    let found = listed.run(aside::run(Box::pin(work))).await;
    let sent = found.and_then(|response| answer::send(listed, extensions.get::<Connection>().cloned(), response));
    sent.unwrap_or_else(|error| error.respond(Family::Admin))
}

async fn respond(api: Api, holder: Option<Holder>, restricted: Restricted) -> Response {
    let holder = holder.as_ref();
    let mode = api.access().mode;
    // A node that has not read the tokens yet cannot tell who may see what.
    let is_open = matches!(mode, AccessMode::Off | AccessMode::Observe);
    let has = |scope| is_open || holder.is_some_and(|holder| holder.has(&[scope]));
    // The routes about all tenants refuse a request with a policy.
    let has_no_policy = restricted.policy.is_empty();
    let access = Access {
        required: mode == AccessMode::Required,
        token: holder.map(|holder| holder.name.to_string()),
        admin: has_no_policy && has("admin"),
        all_tenants: has_no_policy && (has("admin") || holder.is_some_and(|holder| holder.allows_all(&["read"]))),
        read: has("read"),
        rules: has("rules") || has("write"),
    };
    let ready = api.ready();
    let mut troubles: Vec<String> = ready.clone().err().into_iter().collect();
    if access.all_tenants {
        let lasting = api.lasting_troubles();
        troubles.extend(lasting.all().iter().map(|trouble| trouble.text.clone()));
    }
    // The ledger shows an admin all tenants, too.
    let mut tenants = if access.read || has("admin") { tenants(&api, holder).await } else { Vec::new() };
    let is_reader = |tenant: &Tenant| holder.is_some_and(|holder| holder.allows(&["read"], &tenant.name));
    tenants.retain(|tenant| is_reader(tenant) || has("admin"));
    for tenant in tenants.iter_mut().filter(|tenant| restricted.in_tenant(&tenant.name).is_some()) {
        *tenant = Tenant { name: std::mem::take(&mut tenant.name), restricted: true, ..Tenant::default() };
    }
    let overview = Overview {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        now_ms: api.now_ms(),
        ready: ready.is_ok(),
        troubles,
        require_tenant: api.config().require_tenant,
        own_tenant: TENANT_OWN.to_owned(),
        default_tenant: TENANT_DEFAULT.to_owned(),
        access,
        tenants,
    };
    ([(CACHE_CONTROL, "no-store")], Json(overview)).into_response()
}

/// All tenants of the ledger, those with a refusal, and those that the token names.
async fn tenants(api: &Api, holder: Option<&Holder>) -> Vec<Tenant> {
    let rows = if api.check_ready().is_ok() { api.ledger_rows().await } else { Arc::default() };
    aside::weigh_without_turn(size_of_val(rows.as_slice()) as u64).await;
    let mut tenants: BTreeMap<String, Tenant> = BTreeMap::new();
    // The row without a name sums the tenants that the ledger has no room for.
    for row in rows.iter().filter(|row| !row.tenant.is_empty() && !is_companion(&row.tenant)) {
        add(tenants.entry(row.tenant.clone()).or_default(), row);
    }
    for (name, refusal) in api.last_refusals().all() {
        tenants.entry(name).or_default().last_refusal = Some(refusal);
    }
    for name in holder.iter().flat_map(|holder| holder.tenants(&["read", "admin"])).filter(|name| !name.contains('*')) {
        tenants.entry(name.clone()).or_default();
    }
    tenants.into_iter().map(|(name, tenant)| Tenant { name, ..tenant }).collect()
}

fn add(tenant: &mut Tenant, row: &AdminLedgerRow) {
    let stored = row.applied.saturating_sub(row.folded + row.expired + row.deleted);
    match Signal::ALL.into_iter().find(|signal| signal.as_str() == row.signal) {
        Some(Signal::Metrics) => tenant.samples = stored,
        Some(Signal::Logs) => tenant.lines = stored,
        Some(Signal::Traces) => tenant.spans = stored,
        None => {}
    }
    for rejected in &row.rejected_by_reason {
        tenant.refused.push(Refused {
            signal: row.signal.clone(),
            reason: rejected.reason.clone(),
            facts: rejected.facts,
        });
    }
}
