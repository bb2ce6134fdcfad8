//! `GET /`: what Trine is, whether this node is healthy, and where to go. HTML for browsers, plain text for others.
//!
//! The page loads nothing else, asks no other node, and changes nothing.
mod graph;
mod targets;

use std::fmt::Write;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::get;
use http::header::{ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, HOST, VARY};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, StatusCode};

use crate::reply;
use crate::state::Api;
use crate::tenant::TENANT_DEFAULT;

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
    ("Readiness of this node", "/ready"),
    ("Metrics of this node", "/metrics"),
    ("Scrape targets", "/targets"),
    ("Cluster", "/admin/v1/cluster"),
    ("Nodes", "/admin/v1/nodes"),
    ("Shards", "/admin/v1/shards"),
    ("Admin API as OpenAPI", "/admin/v1/openapi.json"),
];

const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; form-action 'none'; base-uri 'none'";
const STYLE: &str = "\
:root{color-scheme:light dark;--text:#1d2733;--dim:#5b6875;--page:#f6f8fa;--card:#fff;--line:#dde3ea;--link:#0b62c4;\
--good:#1a7f4b;--bad:#b3470b}\
@media(prefers-color-scheme:dark){:root{--text:#e3e9ef;--dim:#9ba8b5;--page:#11161c;--card:#1a2129;--line:#2d3742;\
--link:#76b4ff;--good:#52c98a;--bad:#ff9f5e}}\
body{margin:0 auto;max-width:44rem;padding:1.5rem 1rem 3rem;background:var(--page);color:var(--text);\
font:1rem/1.5 system-ui,sans-serif}\
h1{margin:0;font-size:1.75rem}h2{margin:0 0 .25rem;font-size:1.1rem}p{margin:.25rem 0}\
footer{margin-top:1rem}.dim{color:var(--dim)}\
section{margin-top:1rem;padding:1rem;background:var(--card);border:1px solid var(--line);border-radius:.5rem}\
ul{margin:.5rem 0 0;padding:0;list-style:none}\
li{display:flex;flex-wrap:wrap;align-items:baseline;gap:0 1rem;padding:.35rem 0;border-top:1px solid var(--line)}\
li>span{flex:0 0 14rem}\
code{font:.9rem ui-monospace,monospace;overflow-wrap:anywhere}a{color:var(--link)}\
.state{border-left:.35rem solid var(--good)}.state.bad{border-color:var(--bad)}";

pub(crate) fn routes() -> Router<Api> {
    Router::new().route("/", get(home)).route("/graph", get(graph::graph)).route("/targets", get(targets::targets))
}

async fn home(State(api): State<Api>, request: Request) -> Response {
    let page = Page::new(&api, &request);
    let wants_html =
        request.headers().get_all(ACCEPT).iter().any(|v| v.to_str().is_ok_and(|v| v.contains("text/html")));
    let mut response = if wants_html {
        reply::with_type(StatusCode::OK, "text/html; charset=utf-8", page.html())
    } else {
        reply::text(StatusCode::OK, page.text())
    };
    for (name, value) in [(VARY, "Accept"), (CACHE_CONTROL, "no-store"), (CONTENT_SECURITY_POLICY, POLICY)] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Content of the page, for both forms.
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
        let lasting = api.notifications().look(api.health(), api.now_ns());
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

    fn html(&self) -> String {
        let mut out = format!(
            "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
             <meta name=\"viewport\" content=\"width=device-width,initial-scale=1\">\n<title>Trine</title>\n\
             <style>{STYLE}</style>\n</head>\n<body>\n<h1>Trine</h1>\n<p>{ABOUT} <span class=\"dim\">Version {}</span></p>\n",
            env!("CARGO_PKG_VERSION"),
        );
        let class = if self.is_ready && self.troubles.is_empty() { "state" } else { "state bad" };
        out.push_str(&format!("<section class=\"{class}\">\n<h2>{}</h2>\n", self.state()));
        for trouble in &self.troubles {
            out.push_str(&format!("<p>{}</p>\n", escaped(trouble)));
        }
        out.push_str("</section>\n");
        for (title, about, lines) in self.addresses() {
            out.push_str(&format!("<section>\n<h2>{title}</h2>\n<p class=\"dim\">{}</p>\n<ul>\n", escaped(about)));
            for (name, path) in lines {
                out.push_str(&format!("<li><span>{name}</span><code>{}{path}</code></li>\n", escaped(&self.base)));
            }
            out.push_str("</ul>\n</section>\n");
        }
        out.push_str("<section>\n<h2>Pages</h2>\n<ul>\n");
        for (name, path) in PAGES {
            // Relative, because a proxy may serve this page below a path.
            let relative = path.trim_start_matches('/');
            out.push_str(&format!("<li><span>{name}</span><a href=\"{relative}\"><code>{path}</code></a></li>\n"));
        }
        out.push_str(&format!(
            "</ul>\n</section>\n<footer class=\"dim\">{}</footer>\n</body>\n</html>\n",
            escaped(DOCUMENTS)
        ));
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
    format!("{scheme}://{}", host.as_ref().map_or("localhost:9090", Authority::as_str))
}

/// Text as HTML, in elements and in quoted attributes.
pub(crate) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;").replace('\'', "&#39;")
}
