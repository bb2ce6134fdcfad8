//! Requests to one server, with errors that say what to do next.
pub(crate) mod access;
pub(crate) mod connection;
pub(crate) mod logins;
pub(crate) mod node;
pub(crate) mod remote;
pub(crate) mod sign_in;
pub(crate) mod tenants;
pub(crate) mod url;

use std::time::{Duration, Instant};

use bytes::Bytes;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::redirect::Policy;
use reqwest::{Method, RequestBuilder, StatusCode};
use serde::de::DeserializeOwned;
use trine_protocol::tenant::TENANT_HEADER;
use trine_protocol::text::columns::printable;
use trine_protocol::usage::IGNORE_USAGE_HEADER;

use self::sign_in::SignIn;
use self::url::{server_url, url_in};
use crate::error::{Error, io, root_cause};

/// Characters of a server's error text that a message quotes.
const QUOTED_CHARS_MAX: usize = 500;
/// Header that makes a query fail unless every shard answers.
const STRICT_HEADER: &str = "x-trine-strict";

/// A failed request.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Failure {
    #[error("no answer from {url}: {cause}; check {flag}")]
    Silent { url: String, flag: &'static str, cause: String },
    #[error("{url} answered {status}: {text}")]
    Refused { url: String, status: StatusCode, text: String },
    /// A refusal for load, which the size of the request may have caused. Only [`remote::Remote::hasty`] leads to it.
    #[error("{url} answered {status}: {text}")]
    Busy { url: String, status: StatusCode, text: String },
    #[error("the answer of {url} has an unknown form: {cause}")]
    Unreadable { url: String, cause: String },
    #[error("the answer of {url} is incomplete: {cause}")]
    Incomplete { url: String, cause: String },
}

impl Failure {
    /// Whether the same request may work later.
    pub(crate) fn is_temporary(&self) -> bool {
        match self {
            Self::Silent { .. } | Self::Busy { .. } => true,
            Self::Refused { status, .. } => [429, 502, 503, 504].contains(&status.as_u16()),
            Self::Unreadable { .. } | Self::Incomplete { .. } => false,
        }
    }

    /// Whether a request for less data may work.
    pub(crate) fn wants_less(&self) -> bool {
        match self {
            Self::Silent { .. } => false,
            Self::Refused { status, .. } => [400, 413, 422, 500, 504].contains(&status.as_u16()),
            Self::Busy { .. } | Self::Unreadable { .. } | Self::Incomplete { .. } => true,
        }
    }

    /// Whether the node will not run this query, as for a limit of its tenant.
    pub(crate) fn is_about_query(&self) -> bool {
        self.has_status(StatusCode::BAD_REQUEST) || self.has_status(StatusCode::UNPROCESSABLE_ENTITY)
    }

    pub(crate) fn has_status(&self, wanted: StatusCode) -> bool {
        matches!(self, Self::Refused { status, .. } if *status == wanted)
    }
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Query(failure.to_string())
    }
}

/// A successful answer.
#[derive(Debug)]
pub(crate) struct Answer {
    url: String,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
    /// Time from the start of the last try to the end of the body.
    pub(crate) took: Duration,
    /// Shards that answered, such as `14/16`, unless all did.
    pub(crate) partial: Option<String>,
    /// The first warning: about a missing shard, kept data or a drop rule.
    pub(crate) warning: Option<String>,
}

impl Answer {
    fn new(url: String, reply: &mut reqwest::Response, body: Bytes, started: Instant) -> Self {
        let partial = partial(reply);
        let headers = std::mem::take(reply.headers_mut());
        let warning = headers.get("x-trine-warning").and_then(|text| text.to_str().ok()).map(printable);
        Self { url, headers, body, took: started.elapsed(), partial, warning }
    }

    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, Failure> {
        serde_json::from_slice(&self.body).map_err(|error| self.unreadable(&error))
    }

    pub(crate) fn protobuf<T: prost::Message + Default>(&self) -> Result<T, Failure> {
        T::decode(self.body.clone()).map_err(|error| self.unreadable(&error))
    }

    fn unreadable(&self, cause: &dyn std::error::Error) -> Failure {
        let cause = if is_page(&self.body) {
            "it is a web page; check the URL and the credentials".to_owned()
        } else {
            cause.to_string()
        };
        Failure::Unreadable { url: self.url.clone(), cause: quoted(cause.as_bytes()) }
    }
}

/// Settings of an HTTP client. Every client of a command is built here.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Http<'a> {
    /// `None` sends no token, not even that of the environment.
    pub(crate) sign_in: Option<&'a SignIn>,
    /// URL of the node, whose stored login counts if `sign_in` has no credentials.
    pub(crate) url: Option<&'a str>,
    pub(crate) timeout: Option<Duration>,
    /// Whether `HTTP_PROXY` and `HTTPS_PROXY` count.
    pub(crate) follows_proxy: bool,
    pub(crate) keeps_one_connection: bool,
}

impl<'a> Http<'a> {
    pub(crate) fn signed_in(sign_in: &'a SignIn) -> Self {
        Self { sign_in: Some(sign_in), ..Self::default() }
    }

    pub(crate) fn timeout(self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self }
    }

    pub(crate) fn build(self) -> Result<reqwest::Client, Error> {
        let tls = self.sign_in.unwrap_or(&SignIn::default()).tls().map_err(Error::Query)?;
        self.builder(tls)?.build().map_err(|error| Error::Query(format!("make a client: {error}")))
    }

    /// A client that follows only redirects which keep the body. After any other, a page would seem to confirm the write.
    pub(crate) fn build_for_writes(self) -> Result<reqwest::Client, Error> {
        let tls = self.sign_in.unwrap_or(&SignIn::default()).tls().map_err(Error::Query)?;
        let policy = Policy::custom(|attempt| match attempt.status().as_u16() {
            307 | 308 => Policy::default().redirect(attempt),
            _ => attempt.stop(),
        });
        self.builder(tls)?.redirect(policy).build().map_err(|error| Error::Query(format!("make a client: {error}")))
    }

    fn builder(self, tls: rustls::ClientConfig) -> Result<reqwest::ClientBuilder, Error> {
        let headers = self.sign_in.map(|sign_in| sign_in.headers(self.url)).transpose().map_err(Error::Query)?;
        let mut builder = reqwest::Client::builder()
            .dns_resolver(crate::resolver::Resolver)
            .default_headers(headers.unwrap_or_default())
            .user_agent(concat!("trine/", env!("CARGO_PKG_VERSION")))
            .tls_backend_preconfigured(tls)
            .pool_max_idle_per_host(if self.keeps_one_connection { 1 } else { usize::MAX })
            .http1_only();
        if let Some(timeout) = self.timeout {
            builder = builder.timeout(timeout);
        }
        Ok(if self.follows_proxy { builder } else { builder.no_proxy() })
    }
}

/// A client of one server. Cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    /// Base URL without a slash at its end.
    pub(crate) url: String,
    http: reqwest::Client,
    /// Flag that has named the URL.
    flag: &'static str,
    tenant: Option<String>,
    is_strict: bool,
    /// Whether queries count as reads in the usage report.
    is_reader: bool,
}

impl Client {
    /// A client of the node that `--url` names.
    pub(crate) fn new(url: &str, sign_in: &SignIn, timeout: Duration) -> Result<Self, Error> {
        Self::without_password("--url", url, Http::signed_in(sign_in).timeout(timeout))
    }

    /// A client of another server, which gets none of the credentials for the cluster.
    pub(crate) fn of_other_server(flag: &'static str, url: &str, timeout: Duration) -> Result<Self, Error> {
        Self::without_password(flag, url, Http::default().timeout(timeout))
    }

    fn without_password(flag: &'static str, url: &str, http: Http<'_>) -> Result<Self, Error> {
        if url_in(flag, url).map_err(Error::Query)?.password().is_some() {
            return Err(Error::Query(format!("{flag} has a password, which messages would show; use a token instead")));
        }
        Ok(Self { flag, ..Self::with(url, http)? })
    }

    /// A client of the node that `--url` names. The URL may have a password.
    pub(crate) fn with(url: &str, http: Http<'_>) -> Result<Self, Error> {
        let url = server_url(url).map_err(Error::Query)?.as_str().trim_end_matches('/').to_owned();
        let http = Http { url: Some(&url), ..http }.build()?;
        Ok(Self { url, http, flag: "--url", tenant: None, is_strict: false, is_reader: true })
    }

    /// Text for a request that the node did not answer.
    pub(crate) fn unreachable(&self, error: &reqwest::Error) -> String {
        format!("no answer from {}: {}; use --url to give a node's address", self.url, root_cause(error))
    }

    /// The same client, whose queries fail unless every shard answers if `is_strict`.
    pub(crate) fn strict(self, is_strict: bool) -> Self {
        Self { is_strict, ..self }
    }

    /// The same client, whose queries do not count as reads.
    pub(crate) fn ignoring_usage(self) -> Self {
        Self { is_reader: false, ..self }
    }

    /// The same client for a tenant. `None` is the tenant of requests that name none.
    pub(crate) fn for_tenant(&self, tenant: Option<&str>) -> Self {
        Self { tenant: tenant.filter(|name| !name.is_empty()).map(str::to_owned), ..self.clone() }
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.http.request(method, format!("{}{path}", self.url));
        let request = if self.is_strict { request.header(STRICT_HEADER, "true") } else { request };
        let request = if self.is_reader { request } else { request.header(IGNORE_USAGE_HEADER, "true") };
        match &self.tenant {
            Some(tenant) => request.header(TENANT_HEADER, tenant),
            None => request,
        }
    }

    pub(crate) async fn send(&self, request: RequestBuilder) -> Result<Answer, Failure> {
        let url = self.url.clone();
        let silent = |error: reqwest::Error| Failure::Silent {
            url: url.clone(),
            flag: self.flag,
            cause: root_cause(&error.without_url()),
        };
        let started = Instant::now();
        let mut reply = request.send().await.map_err(silent)?;
        let status = reply.status();
        let body = body(&mut reply, usize::MAX).await.map_err(silent)?;
        if !status.is_success() {
            return Err(Failure::Refused { url, status, text: quoted(&body) });
        }
        Ok(Answer::new(url, &mut reply, body.into(), started))
    }

    /// The JSON answer to a `GET`.
    pub(crate) async fn get<T: DeserializeOwned>(&self, path: &str, query: &[(&str, &str)]) -> Result<T, Failure> {
        self.send(self.request(Method::GET, path).query(query)).await?.json()
    }
}

/// Shards that answered, such as `14/16`, unless all did.
pub(crate) fn partial(reply: &reqwest::Response) -> Option<String> {
    let text = reply.headers().get("x-trine-completeness")?.to_str().ok()?;
    text.split_once('/').is_some_and(|(answered, all)| answered != all).then(|| text.to_owned())
}

/// Reads a body to its end, or until it has more than `bytes_max` bytes.
async fn body(reply: &mut reqwest::Response, bytes_max: usize) -> Result<Vec<u8>, reqwest::Error> {
    let mut body = Vec::new();
    while body.len() <= bytes_max
        && let Some(chunk) = reply.chunk().await?
    {
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// The wait that a server asks for.
pub(crate) fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok().map(Duration::from_secs)
}

/// Whether a body is a web page, as proxies send them.
pub(crate) fn is_page(body: &[u8]) -> bool {
    body.trim_ascii_start().starts_with(b"<")
}

/// The start of a server's text, or the title of its web page, safe for a terminal.
pub(crate) fn quoted(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    let title = text.split_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
    let text = match title {
        Some((title, _)) if is_page(body) => format!("a web page with the title \"{}\"", title.trim()),
        _ => text.into_owned(),
    };
    printable(&text.trim().chars().take(QUOTED_CHARS_MAX).collect::<String>())
}

/// Runs a command's requests on this thread. It does not wait for a lookup of a name that still hangs afterwards.
pub(crate) fn block_on<T>(work: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let runtime = runtime()?;
    let result = runtime.block_on(work);
    runtime.shutdown_background();
    result
}

/// A runtime on this thread.
pub(crate) fn runtime() -> Result<tokio::runtime::Runtime, Error> {
    tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(io("start the runtime"))
}
