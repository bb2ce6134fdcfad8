//! `GET /` in a terminal: what Trine is, whether this node is healthy, and where to go. Browsers get the web UI instead.
//!
//! The page asks no other node, and changes nothing.
use std::fmt::Write;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::get;
use http::header::{CACHE_CONTROL, HOST};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, StatusCode};

use crate::request::tenant::TENANT_DEFAULT;
use crate::request::{prefixes, reply};
use crate::state::Api;

const ABOUT: &str = "Metrics, logs and traces in one replicated binary.";
const DOCUMENTS: &str =
    "The manual is in the folder docs of Trine's repository. The command \"trine --help\" lists all commands.";

/// Line of a section: a name, and a path of this node.
type Line = (&'static str, &'static str);

/// Addresses to copy into other programs.
const DATA_SOURCES: &[Line] = &[("Prometheus", ""), ("Loki", ""), ("Tempo", "")];
const RECEIVERS: &[Line] = &[
    ("Prometheus remote write", "/api/v1/write"),
    ("Loki push", "/loki/api/v1/push"),
    ("OpenTelemetry over HTTP", ""),
];
/// Pages to open.
const PAGES: &[Line] = &[
    ("Web UI, in a browser", "/"),
    ("Readiness of this node", "/ready"),
    ("Metrics of this node", "/metrics"),
    ("Scrape targets", "/api/v1/targets"),
    ("Cluster", "/admin/v1/cluster"),
    ("Nodes", "/admin/v1/nodes"),
    ("Shards", "/admin/v1/shards"),
    ("Admin API as OpenAPI", "/admin/v1/openapi.json"),
];

pub(crate) fn routes() -> Router<Api> {
    Router::new().route("/", get(home))
}

async fn home(State(api): State<Api>, request: Request) -> Response {
    let mut response = reply::text(StatusCode::OK, Page::new(&api, &request).text());
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    response
}

/// Content of the page.
struct Page {
    is_ready: bool,
    /// Reasons why the node is not ready, and other trouble.
    troubles: Vec<String>,
    tenants: String,
    /// Address of this node as its client wrote it, without a slash at the end.
    base: String,
}

impl Page {
    fn new(api: &Api, request: &Request) -> Self {
        let ready = api.health().ready();
        let is_ready = ready.is_ok();
        let lasting = api.lasting_troubles();
        let troubles =
            ready.err().into_iter().chain(lasting.all().iter().map(|trouble| trouble.text.clone())).collect();
        let tenants = if api.config().require_tenant {
            "Every request needs the header X-Scope-OrgID, which names the tenant.".to_owned()
        } else {
            format!("The header X-Scope-OrgID names the tenant. Without it, the tenant is \"{TENANT_DEFAULT}\".")
        };
        Self { is_ready, troubles, tenants, base: base_url(request) }
    }

    fn state(&self) -> &'static str {
        if self.is_ready { "This node is ready." } else { "This node is not ready." }
    }

    /// Sections of addresses: title, introduction, lines.
    fn addresses(&self) -> [(&'static str, &str, &'static [Line]); 2] {
        [
            ("Data sources of Grafana", "Each node answers all three.", DATA_SOURCES),
            ("Addresses that take data", &self.tenants, RECEIVERS),
        ]
    }

    fn text(&self) -> String {
        let mut out = format!("Trine {}\n{ABOUT}\n\n{}\n", env!("CARGO_PKG_VERSION"), self.state());
        let mut line = |text: std::fmt::Arguments<'_>| {
            let written = writeln!(out, "{text}");
            debug_assert!(written.is_ok(), "writing to a string cannot fail");
        };
        for trouble in &self.troubles {
            line(format_args!("  {trouble}"));
        }
        for (title, about, lines) in self.addresses() {
            line(format_args!("\n{title}: {about}"));
            for (name, path) in lines {
                line(format_args!("  {name:<24} {}{path}", self.base));
            }
        }
        line(format_args!("\nPages"));
        for (name, path) in PAGES {
            line(format_args!("  {name:<24} {}{path}", self.base));
        }
        line(format_args!("\n{DOCUMENTS}"));
        out
    }
}

/// Address of this node as the client wrote it.
fn base_url(request: &Request) -> String {
    let header = |headers: &HeaderMap, name| Some(headers.get(name)?.to_str().ok()?.to_owned());
    let host = header(request.headers(), HOST.as_str()).and_then(|host| host.parse::<Authority>().ok());
    let host = request.uri().authority().cloned().or(host);
    let is_https = header(request.headers(), "x-forwarded-proto").is_some_and(|p| p.eq_ignore_ascii_case("https"));
    let scheme = if is_https { "https" } else { "http" };
    let host = host.as_ref().map_or("localhost:9090", Authority::as_str);
    format!("{scheme}://{host}{}", prefixes::forwarded(request.headers()))
}
