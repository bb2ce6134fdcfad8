//! What each route asks for. A path that is not here needs the scope `admin`.
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Method};

use super::{FAMILY_OF_OTHERS, is_grpc};
use crate::error::Family;
use crate::request::prefixes::{at_root, is_remote_write};

/// Right that a route needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rule {
    /// None: health, the files of the web UI, and the page to sign in.
    Open,
    /// Any token. The route shows only what the token may see.
    AnyToken,
    /// `read` for the request's tenants.
    Read,
    /// `write` or `ingest` for the request's tenant.
    Write,
    /// The same, and pages of other sites may send it from browsers.
    Export,
    /// `read` or `rules` for the request's tenant. It stands for [`Self::Rules`] in a request that changes nothing.
    ReadRules,
    /// `write` or `rules` for the request's tenant.
    Rules,
    /// `write` for the request's tenant. The token of an agent is not enough.
    Keep,
    /// `delete` for the request's tenant, or `admin`.
    Delete,
    /// `read` for all tenants, or `admin`: the answer is about the whole node.
    AllTenants,
    /// `admin`.
    Admin,
}

/// Paths with their rules and the protocol that words a refusal. A `*` at the end stands for any text. The first row that fits counts.
pub const RULES: &[(&str, Rule, Family)] = {
    use Family as F;
    use Rule as R;
    &[
        ("/ready", R::Open, F::Admin),
        ("/-/ready", R::Open, F::Prometheus),
        ("/-/healthy", R::Open, F::Prometheus),
        ("/login", R::Open, F::Admin),
        ("/logout", R::Open, F::Admin),
        ("/graph", R::Open, F::Admin),
        ("/query", R::Open, F::Admin),
        ("/alerts", R::Open, F::Admin),
        ("/targets", R::Open, F::Admin),
        ("/ui", R::Open, F::Admin),
        ("/ui/*", R::Open, F::Admin),
        ("/version", R::Open, F::Prometheus),
        ("/api/echo", R::Open, F::Tempo),
        ("/api/status/buildinfo", R::Open, F::Tempo),
        ("/api/v1/status/buildinfo", R::Open, F::Prometheus),
        ("/alertmanager/api/v1/status/buildinfo", R::Open, F::Prometheus),
        ("/loki/api/v1/status/buildinfo", R::Open, F::Loki),
        ("/", R::AllTenants, F::Admin),
        ("/trine/v1/overview", R::AnyToken, F::Admin),
        ("/trine/v1/links", R::Read, F::Admin),
        ("/trine/v1/explain", R::Read, F::Admin),
        ("/trine/v1/usage", R::Read, F::Admin),
        ("/trine/v1/backtest", R::Read, F::Admin),
        ("/trine/v1/alerting", R::Rules, F::Admin),
        ("/trine/v1/silences*", R::Rules, F::Admin),
        ("/trine/v1/keep/rules*", R::Rules, F::Admin),
        ("/trine/v1/keep/traces/*", R::Keep, F::Admin),
        ("/trine/v1/views*", R::Rules, F::Admin),
        ("/trine/v1/deletions*", R::Delete, F::Admin),
        ("/trine/v1/drop/*", R::Delete, F::Admin),
        ("/metrics", R::AllTenants, F::RemoteWrite),
        ("/admin/v1/*", R::Admin, F::Admin),
        ("/-/*", R::Admin, F::RemoteWrite),
        // Prometheus and Mimir.
        ("/api/v1/write", R::Write, F::RemoteWrite),
        ("/api/v1/push", R::Write, F::RemoteWrite),
        ("/api/v1/admin/tsdb/delete_series", R::Delete, F::Prometheus),
        ("/api/v1/admin/*", R::Admin, F::Prometheus),
        ("/api/v1/notifications*", R::AllTenants, F::Prometheus),
        ("/api/v1/status/tsdb*", R::Read, F::Prometheus),
        ("/api/v1/status/*", R::AllTenants, F::Prometheus),
        ("/api/v1/targets*", R::AllTenants, F::Prometheus),
        ("/api/v1/scrape_pools*", R::AllTenants, F::Prometheus),
        ("/api/v1/alertmanagers", R::AllTenants, F::Prometheus),
        ("/config/v1/rules*", R::Rules, F::Ruler),
        ("/rules*", R::Rules, F::Ruler),
        ("/api/v1/otlp/*", R::Write, F::Otlp { json: false }),
        ("/federate", R::Read, F::RemoteWrite),
        ("/api/v1/read", R::Read, F::RemoteWrite),
        ("/api/v1/*", R::Read, F::Prometheus),
        // Loki.
        ("/loki/api/v1/push", R::Write, F::Loki),
        ("/logproto.Pusher/*", R::Write, F::Grpc),
        ("/api/prom/push", R::Write, F::Loki),
        ("/loki/api/v1/rules*", R::Rules, F::Ruler),
        ("/api/prom/rules*", R::Rules, F::Ruler),
        ("/loki/api/v1/delete*", R::Delete, F::Loki),
        ("/loki/api/v1/*", R::Read, F::Loki),
        ("/api/prom/*", R::Read, F::Loki),
        ("/config/tenant/v1/limits", R::Read, F::Loki),
        // Tempo.
        ("/api/traces", R::Write, F::Tempo),
        ("/api/v2/spans", R::Write, F::Tempo),
        ("/jaeger.api_v2.CollectorService/*", R::Write, F::Grpc),
        ("/api/traces/*", R::Read, F::Tempo),
        ("/api/v2/*", R::Read, F::Tempo),
        ("/api/search*", R::Read, F::Tempo),
        ("/api/metrics/*", R::Read, F::Tempo),
        ("/api/mcp", R::Read, F::Tempo),
        ("/mcp", R::Read, F::Tempo),
        ("/tempopb.StreamingQuerier/*", R::Read, F::Grpc),
        // OpenTelemetry.
        ("/v1/traces", R::Export, F::Otlp { json: false }),
        ("/v1/logs", R::Export, F::Otlp { json: false }),
        ("/v1/metrics", R::Export, F::Otlp { json: false }),
        ("/otlp/v1/logs", R::Write, F::LokiOtlp),
        ("/otlp/*", R::Write, F::Otlp { json: false }),
        ("/opentelemetry.proto.collector.*", R::Write, F::Grpc),
    ]
};

fn row_of(path: &str) -> Option<&'static (&'static str, Rule, Family)> {
    let path = at_root(path);
    RULES.iter().find(|(known, ..)| match known.strip_suffix('*') {
        Some(start) => path.starts_with(start),
        None => *known == path,
    })
}

/// The right that a request needs.
pub fn rule_of(path: &str, method: &Method) -> Rule {
    let (rule, family) = row_of(path).map_or((Rule::Admin, FAMILY_OF_OTHERS), |(_, rule, family)| (*rule, *family));
    match rule {
        // A browser asks what it may send, without credentials. Services of gRPC answer calls by any method.
        _ if *method == Method::OPTIONS && family != Family::Grpc => Rule::Open,
        Rule::Rules if matches!(*method, Method::GET | Method::HEAD) => Rule::ReadRules,
        // The warnings of queries name drop rules, so readers may look them up.
        Rule::Delete if *method == Method::GET && path == "/trine/v1/drop/rules" => Rule::Read,
        rule => rule,
    }
}

/// Whether a request changes the cluster or the rules of a tenant, or deletes data. Data that agents send are no change.
pub(super) fn is_change(path: &str, method: &Method) -> bool {
    !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS)
        && row_of(path).is_none_or(|(_, rule, _)| matches!(rule, Rule::Admin | Rule::Rules | Rule::Keep | Rule::Delete))
}

/// Whether a path takes OTLP over HTTP.
pub(crate) fn is_otlp(path: &str) -> bool {
    matches!(row_of(path), Some((_, _, Family::Otlp { .. } | Family::LokiOtlp)))
}

/// The protocol that words a refusal.
pub(crate) fn family_of(path: &str, headers: &HeaderMap) -> Family {
    let is_json = || headers.get(CONTENT_TYPE).is_some_and(|value| value.as_bytes().starts_with(b"application/json"));
    match row_of(path).map(|(.., family)| *family) {
        _ if is_grpc(headers) => Family::Grpc,
        Some(Family::Otlp { .. }) => Family::Otlp { json: is_json() },
        Some(Family::Loki) if path == "/api/prom/push" && is_remote_write(headers) => Family::RemoteWrite,
        family => family.unwrap_or(FAMILY_OF_OTHERS),
    }
}
