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

/// Treatment of a caller who may read only some data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restricts {
    /// The answer is that of a tenant with only the visible data.
    Filtered,
    /// The route shows no data.
    Allowed,
    Refused,
    /// Like [`Self::Refused`], for a row that also covers later routes. A test fails for each route that ends up here.
    Undecided,
}

/// A path, its right, its treatment of restricted callers, and the protocol that words a refusal.
type Row = (&'static str, Rule, Restricts, Family);

/// A `*` at the end of a path stands for any text. The first row that fits counts.
pub const RULES: &[Row] = {
    use Family as F;
    use Restricts::{Allowed, Filtered, Refused, Undecided};
    use Rule as R;
    &[
        ("/ready", R::Open, Allowed, F::Admin),
        ("/-/ready", R::Open, Allowed, F::Prometheus),
        ("/-/healthy", R::Open, Allowed, F::Prometheus),
        ("/login", R::Open, Allowed, F::Admin),
        ("/login/options", R::Open, Allowed, F::Admin),
        ("/login/start", R::Open, Allowed, F::Admin),
        ("/login/callback", R::Open, Allowed, F::Admin),
        ("/login/terminal", R::Open, Allowed, F::Admin),
        ("/logout", R::Open, Allowed, F::Admin),
        ("/graph", R::Open, Allowed, F::Admin),
        ("/query", R::Open, Allowed, F::Admin),
        ("/alerts", R::Open, Allowed, F::Admin),
        ("/targets", R::Open, Allowed, F::Admin),
        ("/ui", R::Open, Allowed, F::Admin),
        ("/ui/*", R::Open, Allowed, F::Admin),
        ("/version", R::Open, Allowed, F::Prometheus),
        ("/api/echo", R::Open, Allowed, F::Tempo),
        ("/api/status/buildinfo", R::Open, Allowed, F::Tempo),
        ("/api/v1/status/buildinfo", R::Open, Allowed, F::Prometheus),
        ("/alertmanager/api/v1/status/buildinfo", R::Open, Allowed, F::Prometheus),
        ("/loki/api/v1/status/buildinfo", R::Open, Allowed, F::Loki),
        ("/", R::AllTenants, Refused, F::Admin),
        ("/trine/v1/overview", R::AnyToken, Allowed, F::Admin),
        ("/trine/v1/whoami", R::AnyToken, Allowed, F::Admin),
        ("/trine/v1/links", R::Read, Filtered, F::Admin),
        ("/trine/v1/explain", R::Read, Filtered, F::Admin),
        ("/trine/v1/usage", R::Read, Refused, F::Admin),
        ("/trine/v1/backtest", R::Read, Refused, F::Admin),
        ("/trine/v1/alerting", R::Rules, Refused, F::Admin),
        ("/trine/v1/silences*", R::Rules, Refused, F::Admin),
        ("/trine/v1/keep/rules*", R::Rules, Refused, F::Admin),
        ("/trine/v1/keep/traces/*", R::Keep, Refused, F::Admin),
        ("/trine/v1/views*", R::Rules, Allowed, F::Admin),
        ("/trine/v1/deletions*", R::Delete, Refused, F::Admin),
        ("/trine/v1/drop/*", R::Delete, Refused, F::Admin),
        ("/metrics", R::AllTenants, Refused, F::RemoteWrite),
        ("/admin/v1/*", R::Admin, Refused, F::Admin),
        ("/-/*", R::Admin, Refused, F::RemoteWrite),
        // Prometheus and Mimir.
        ("/api/v1/write", R::Write, Allowed, F::RemoteWrite),
        ("/api/v1/push", R::Write, Allowed, F::RemoteWrite),
        ("/api/v1/admin/tsdb/delete_series", R::Delete, Refused, F::Prometheus),
        ("/api/v1/admin/*", R::Admin, Refused, F::Prometheus),
        ("/api/v1/notifications*", R::AllTenants, Refused, F::Prometheus),
        ("/api/v1/status/tsdb", R::Read, Filtered, F::Prometheus),
        ("/api/v1/status/tsdb*", R::Read, Refused, F::Prometheus),
        ("/api/v1/status/*", R::AllTenants, Refused, F::Prometheus),
        ("/api/v1/targets*", R::AllTenants, Refused, F::Prometheus),
        ("/api/v1/scrape_pools*", R::AllTenants, Refused, F::Prometheus),
        ("/api/v1/alertmanagers", R::AllTenants, Refused, F::Prometheus),
        ("/config/v1/rules*", R::Rules, Refused, F::Ruler),
        ("/rules*", R::Rules, Refused, F::Ruler),
        ("/api/v1/otlp/*", R::Write, Allowed, F::Otlp { json: false }),
        ("/federate", R::Read, Filtered, F::RemoteWrite),
        ("/api/v1/read", R::Read, Filtered, F::RemoteWrite),
        ("/api/v1/query", R::Read, Filtered, F::Prometheus),
        ("/api/v1/query_range", R::Read, Filtered, F::Prometheus),
        ("/api/v1/query_exemplars", R::Read, Filtered, F::Prometheus),
        ("/api/v1/labels", R::Read, Filtered, F::Prometheus),
        ("/api/v1/label/*", R::Read, Filtered, F::Prometheus),
        ("/api/v1/series", R::Read, Filtered, F::Prometheus),
        ("/api/v1/search/metric_names", R::Read, Filtered, F::Prometheus),
        ("/api/v1/search/label_names", R::Read, Filtered, F::Prometheus),
        ("/api/v1/search/label_values", R::Read, Filtered, F::Prometheus),
        ("/api/v1/metadata", R::Read, Filtered, F::Prometheus),
        ("/api/v1/cardinality/label_names", R::Read, Filtered, F::Prometheus),
        ("/api/v1/cardinality/label_values", R::Read, Filtered, F::Prometheus),
        ("/api/v1/cardinality/active_series", R::Read, Filtered, F::Prometheus),
        ("/api/v1/cardinality/active_native_histogram_metrics", R::Read, Filtered, F::Prometheus),
        ("/api/v1/user_stats", R::Read, Filtered, F::Prometheus),
        ("/api/v1/alerts", R::Read, Filtered, F::Prometheus),
        ("/api/v1/format_query", R::Read, Allowed, F::Prometheus),
        ("/api/v1/parse_query", R::Read, Allowed, F::Prometheus),
        ("/api/v1/features", R::Read, Allowed, F::Prometheus),
        ("/api/v1/rules*", R::Read, Refused, F::Prometheus),
        ("/api/v1/user_limits", R::Read, Refused, F::Prometheus),
        ("/api/v1/*", R::Read, Undecided, F::Prometheus),
        // Loki.
        ("/loki/api/v1/push", R::Write, Allowed, F::Loki),
        ("/logproto.Pusher/*", R::Write, Allowed, F::Grpc),
        ("/api/prom/push", R::Write, Allowed, F::Loki),
        ("/loki/api/v1/rules*", R::Rules, Refused, F::Ruler),
        ("/api/prom/rules*", R::Rules, Refused, F::Ruler),
        ("/loki/api/v1/delete*", R::Delete, Refused, F::Loki),
        ("/loki/api/v1/query", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/query_range", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/labels", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/label", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/label/*", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/series", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/index/stats", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/index/volume", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/index/volume_range", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/index/shards", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/detected_fields", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/detected_field/*", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/detected_labels", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/patterns", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/tail", R::Read, Filtered, F::Loki),
        ("/loki/api/v1/format_query", R::Read, Allowed, F::Loki),
        ("/loki/api/v1/drilldown-limits", R::Read, Allowed, F::Loki),
        ("/loki/api/v1/*", R::Read, Undecided, F::Loki),
        ("/api/prom/query", R::Read, Filtered, F::Loki),
        ("/api/prom/label", R::Read, Filtered, F::Loki),
        ("/api/prom/label/*", R::Read, Filtered, F::Loki),
        ("/api/prom/series", R::Read, Filtered, F::Loki),
        ("/api/prom/tail", R::Read, Filtered, F::Loki),
        ("/api/prom/*", R::Read, Undecided, F::Loki),
        ("/config/tenant/v1/limits", R::Read, Allowed, F::Loki),
        // Tempo.
        ("/api/traces", R::Write, Allowed, F::Tempo),
        ("/api/v2/spans", R::Write, Allowed, F::Tempo),
        ("/jaeger.api_v2.CollectorService/*", R::Write, Allowed, F::Grpc),
        ("/api/traces/*", R::Read, Filtered, F::Tempo),
        ("/api/v2/traces/*", R::Read, Filtered, F::Tempo),
        ("/api/v2/search/tags", R::Read, Filtered, F::Tempo),
        ("/api/v2/search/tag/*", R::Read, Filtered, F::Tempo),
        ("/api/search", R::Read, Filtered, F::Tempo),
        ("/api/search/tags", R::Read, Filtered, F::Tempo),
        ("/api/search/tag/*", R::Read, Filtered, F::Tempo),
        ("/api/metrics/query", R::Read, Filtered, F::Tempo),
        ("/api/metrics/query_range", R::Read, Filtered, F::Tempo),
        ("/api/v2/*", R::Read, Undecided, F::Tempo),
        ("/api/search*", R::Read, Undecided, F::Tempo),
        ("/api/metrics/*", R::Read, Undecided, F::Tempo),
        ("/api/mcp", R::Read, Filtered, F::Tempo),
        ("/mcp", R::Read, Filtered, F::Tempo),
        ("/tempopb.StreamingQuerier/*", R::Read, Filtered, F::Grpc),
        // OpenTelemetry.
        ("/v1/traces", R::Export, Allowed, F::Otlp { json: false }),
        ("/v1/logs", R::Export, Allowed, F::Otlp { json: false }),
        ("/v1/metrics", R::Export, Allowed, F::Otlp { json: false }),
        ("/otlp/v1/logs", R::Write, Allowed, F::LokiOtlp),
        ("/otlp/*", R::Write, Allowed, F::Otlp { json: false }),
        ("/opentelemetry.proto.collector.*", R::Write, Allowed, F::Grpc),
    ]
};

fn row_of(path: &str) -> Option<&'static Row> {
    let path = at_root(path);
    RULES.iter().find(|(known, ..)| match known.strip_suffix('*') {
        Some(start) => path.starts_with(start),
        None => *known == path,
    })
}

/// The right that a request needs.
pub fn rule_of(path: &str, method: &Method) -> Rule {
    let (rule, family) = row_of(path).map_or((Rule::Admin, FAMILY_OF_OTHERS), |(_, rule, _, family)| (*rule, *family));
    match rule {
        // A browser asks what it may send, without credentials. Services of gRPC answer calls by any method.
        _ if *method == Method::OPTIONS && family != Family::Grpc => Rule::Open,
        Rule::Rules if matches!(*method, Method::GET | Method::HEAD) => Rule::ReadRules,
        // The warnings of queries name drop rules, so readers may look them up.
        Rule::Delete if *method == Method::GET && path == "/trine/v1/drop/rules" => Rule::Read,
        rule => rule,
    }
}

/// The treatment of restricted callers on a path.
pub fn restricts_of(path: &str) -> Restricts {
    row_of(path).map_or(Restricts::Undecided, |(_, _, restricts, _)| *restricts)
}

/// Whether a request changes the cluster or the rules of a tenant, or deletes data. Data that agents send are no change.
pub(super) fn is_change(path: &str, method: &Method) -> bool {
    !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS)
        && row_of(path)
            .is_none_or(|(_, rule, ..)| matches!(rule, Rule::Admin | Rule::Rules | Rule::Keep | Rule::Delete))
}

/// Whether a path takes OTLP over HTTP.
pub(crate) fn is_otlp(path: &str) -> bool {
    matches!(row_of(path), Some((.., Family::Otlp { .. } | Family::LokiOtlp)))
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
