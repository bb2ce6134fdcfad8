//! A server that is read at length: a system that Trine replaces, or the cluster.
//!
//! Requests are retried while the server is busy, and answers have a max size. No redirect is followed, because it would take
//! the headers to another server.
use std::fmt::Display;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use reqwest::header::{HeaderMap, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{ClientBuilder, Method, RequestBuilder, Response, StatusCode};
use trine_protocol::tenant::TENANT_HEADER;
use trine_protocol::usage::IGNORE_USAGE_HEADER;

pub(crate) use super::access::Access;
use super::sign_in::SignIn;
use super::url::url_in;
use super::{Answer, Failure, Http, STRICT_HEADER, body, quoted, retry_after};
use crate::error::{Error, root_cause};
use crate::out;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// Longest silence of a server that has a request. Queries of Prometheus may take two minutes.
const READ_TIMEOUT: Duration = Duration::from_secs(150);
/// Time after which a request that fails is taken for too large, and is not sent again.
pub(crate) const SLOW: Duration = Duration::from_secs(20);
const WAIT_MIN: Duration = Duration::from_millis(100);
/// Longest wait between tries, unless the server asks for more.
const WAIT_MAX: Duration = Duration::from_secs(16);
/// Wait from which the user is told the reason.
const WAIT_NOTED: Duration = Duration::from_secs(3);
/// Tries of a request that can be made smaller, while the server is busy.
const HASTY_TRIES: u32 = 3;
/// A server that asks for a longer wait than this is throttling, whatever the size of the request.
const HASTY_WAIT_MAX: Duration = Duration::from_secs(1);
/// Start of the warnings with which Loki only names its query engine.
const ENGINE_WARNING: &str = "Query was executed using the ";
/// Bytes of a refusal that are read.
const REFUSAL_BYTES_MAX: usize = 64 << 10;
/// Length from which a word in a header is taken for a secret.
const SECRET_BYTES_MIN: usize = 7;

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Remote {
    server: Arc<Server>,
    /// Whether a busy server ends a request with [`Failure::Busy`].
    is_hasty: bool,
    /// Parts of the warnings that do not mean missing data.
    harmless: Arc<[String]>,
}

struct Server {
    http: reqwest::Client,
    /// Base URL without a slash at its end.
    base: String,
    /// The same without a password.
    shown: String,
    /// Flag that has named the URL.
    flag: &'static str,
    /// Start of the flags for signing in. `None` for the cluster.
    prefix: Option<&'static str>,
    headers: HeaderMap,
    /// Texts that no message may show.
    secrets: Vec<String>,
    retry_for: Duration,
    has_answered: AtomicBool,
}

impl Server {
    fn new(flag: &'static str, url: &str, builder: ClientBuilder, retry_for: Duration) -> Result<Self, Error> {
        let url = url_in(flag, url).map_err(Error::Usage)?;
        let builder = builder.redirect(Policy::none()).connect_timeout(CONNECT_TIMEOUT).read_timeout(READ_TIMEOUT);
        Ok(Self {
            http: builder.build().map_err(|error| Error::Query(format!("make a client: {error}")))?,
            base: url.as_str().trim_end_matches('/').to_owned(),
            shown: url.origin().ascii_serialization() + url.path().trim_end_matches('/'),
            flag,
            prefix: None,
            headers: HeaderMap::new(),
            secrets: Vec::new(),
            retry_for,
            has_answered: AtomicBool::new(false),
        })
    }
}

impl Remote {
    fn new(server: Server) -> Self {
        Self { server: Arc::new(server), is_hasty: false, harmless: Arc::new([]) }
    }

    /// The old system at the URL of `flag`. It gets none of the credentials for the cluster.
    pub(crate) fn old(flag: &'static str, url: &str, access: &Access, retry_for: Duration) -> Result<Self, Error> {
        let prefix = access.prefix;
        if url.contains(['@', '?', '#']) {
            return Err(Error::Usage(format!(
                "{flag} takes a base URL without a password or parameters; sign in with {prefix}-user and {prefix}-token-file"
            )));
        }
        let mut server = Server::new(flag, url, Http::default().builder(access.tls()?)?, retry_for)?;
        let token = access.token()?;
        let request = match (server.http.get(&server.base), &access.user, &token) {
            (request, Some(user), password) => request.basic_auth(user, password.as_ref()),
            (request, None, Some(token)) => request.bearer_auth(token),
            (request, None, None) => request,
        };
        let request = request.headers(access.header_map()?).build();
        server.headers = request.map_err(|error| Error::Query(format!("make a request: {error}")))?.headers().clone();
        let values = server.headers.iter().filter(|(name, _)| *name != TENANT_HEADER);
        let words = values.filter_map(|(_, value)| value.to_str().ok()).flat_map(str::split_whitespace);
        server.secrets = words.filter(|word| word.len() >= SECRET_BYTES_MIN).map(str::to_owned).chain(token).collect();
        server.prefix = Some(prefix);
        Ok(Self::new(server))
    }

    /// The node that `--url` names. Its queries fail unless every shard answers.
    pub(crate) fn trine(url: &str, sign_in: &SignIn, tenant: Option<&str>, retry_for: Duration) -> Result<Self, Error> {
        let http = Http { url: Some(url), ..Http::signed_in(sign_in) };
        let builder = http.builder(sign_in.tls().map_err(Error::Query)?)?;
        let mut server = Server::new("--url", url, builder, retry_for)?;
        server.headers.insert(STRICT_HEADER, HeaderValue::from_static("true"));
        server.headers.insert(IGNORE_USAGE_HEADER, HeaderValue::from_static("true"));
        if let Some(tenant) = tenant.filter(|name| !name.is_empty()) {
            let value = tenant.parse().map_err(|_| Error::Usage("--tenant has control characters".into()))?;
            server.headers.insert(TENANT_HEADER, value);
        }
        Ok(Self::new(server))
    }

    /// The same server for a request that the caller `can_shrink`, which then does not wait for an old system that is busy.
    ///
    /// Servers answer 429, 502 or 503 both in an outage and to a query that overflows their queue, memory or time. Only the
    /// smallest request tells these apart.
    pub(crate) fn hasty(&self, can_shrink: bool) -> Self {
        Self { is_hasty: can_shrink && !self.is_cluster(), ..self.clone() }
    }

    /// The same server, whose warnings with one of these texts are harmless.
    pub(crate) fn allowing(self, warnings: &[String]) -> Self {
        Self { harmless: warnings.into(), ..self }
    }

    /// Fails if a warning of an old system may mean that its answer lacks data.
    pub(crate) fn check_warnings<'a>(&self, warnings: impl IntoIterator<Item = &'a String>) -> Result<(), Failure> {
        let Some(prefix) = self.server.prefix else { return Ok(()) };
        let is_harmless = |warning: &str| {
            warning.starts_with(ENGINE_WARNING) || self.harmless.iter().any(|part| warning.contains(part.as_str()))
        };
        match warnings.into_iter().find(|warning| !is_harmless(warning)) {
            Some(warning) => Err(self.incomplete(format_args!(
                "{warning}; if this warning is harmless, give a part of it in {prefix}-allow-warning"
            ))),
            None => Ok(()),
        }
    }

    /// The base URL as messages show it.
    pub(crate) fn url(&self) -> &str {
        &self.server.shown
    }

    /// Whether this is the cluster, whose answers are complete even if they have warnings.
    pub(crate) fn is_cluster(&self) -> bool {
        self.server.prefix.is_none()
    }

    /// Fails if the server says that it is not Trine. The default of `--url` is also the usual address of Prometheus.
    pub(crate) async fn check_is_trine(&self) -> Result<(), Error> {
        for (api, name) in [("/api/v1", "Prometheus"), ("/loki/api/v1", "Loki"), ("/api", "Tempo")] {
            // A proxy may hide this page, and the next request reports any other trouble.
            let Ok(mut reply) = self.try_once(&self.get(&format!("{api}/status/buildinfo"))).await else { continue };
            let bytes = body(&mut reply, REFUSAL_BYTES_MAX).await.unwrap_or_default();
            let json: serde_json::Value = serde_json::from_slice(&bytes).unwrap_or_default();
            match json.get("data").unwrap_or(&json)["branch"].as_str() {
                Some("trine") => break,
                Some(_) => {
                    return Err(Error::Usage(format!("{} is a {name}; give Trine's URL with --url", self.url())));
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Fails if the old system is the same tenant at the same URL.
    pub(crate) fn check_differs_from(&self, trine: &Self) -> Result<(), Error> {
        if self.url() == trine.url()
            && self.server.headers.get(TENANT_HEADER) == trine.server.headers.get(TENANT_HEADER)
        {
            return Err(Error::Usage(format!("{} and --url are equal; give Trine's with --url", self.server.flag)));
        }
        Ok(())
    }

    pub(crate) fn get(&self, path: &str) -> RequestBuilder {
        self.request(Method::GET, path)
    }

    pub(crate) fn post(&self, path: &str) -> RequestBuilder {
        self.request(Method::POST, path)
    }

    fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.server.http.request(method, format!("{}{path}", self.server.base)).headers(self.server.headers.clone())
    }

    /// Reads a whole successful answer of up to `bytes_max` bytes.
    pub(crate) async fn fetch(&self, request: RequestBuilder, bytes_max: usize) -> Result<Answer, Failure> {
        let mut was_cut = false;
        loop {
            let (mut reply, started) = self.head(&request).await?;
            match body(&mut reply, bytes_max).await {
                Ok(body) if body.len() > bytes_max => {
                    return Err(self.incomplete(format_args!("it is larger than max {bytes_max} bytes")));
                }
                Ok(body) => return Ok(Answer::new(self.url().to_owned(), &mut reply, body.into(), started)),
                Err(error) if was_cut => return Err(self.lost(error)),
                Err(_) => was_cut = true,
            }
        }
    }

    /// The failure of a body that broke off.
    fn lost(&self, error: reqwest::Error) -> Failure {
        self.incomplete(root_cause(&error.without_url()))
    }

    pub(crate) fn incomplete(&self, cause: impl Display) -> Failure {
        Failure::Incomplete { url: self.url().to_owned(), cause: self.quote(cause.to_string()) }
    }

    /// Waits for the head of a successful answer. Returns the start of that try, too.
    async fn head(&self, request: &RequestBuilder) -> Result<(Response, Instant), Failure> {
        let first = Instant::now();
        let mut backoff = WAIT_MIN;
        let mut has_erred = false;
        let mut is_noted = false;
        let mut tries = 0;
        loop {
            let started = Instant::now();
            let (failure, asked) = match self.try_once(request).await {
                Ok(reply) => return Ok((reply, started)),
                Err(failed) => failed,
            };
            tries += 1;
            let is_throttled = asked.is_some_and(|wait| wait > HASTY_WAIT_MAX);
            let asks_for_less = self.is_hasty && (started.elapsed() >= SLOW || (tries >= HASTY_TRIES && !is_throttled));
            let left = self.server.retry_for.saturating_sub(first.elapsed());
            let tries_again = match &failure {
                // A server that has never answered most likely has another address.
                Failure::Silent { .. } => self.server.has_answered.load(Ordering::Relaxed) && !left.is_zero(),
                Failure::Refused { url, status, text } => match status.as_u16() {
                    429 | 502 | 503 if asks_for_less || (self.is_hasty && !is_throttled && left.is_zero()) => {
                        return Err(Failure::Busy { url: url.clone(), status: *status, text: text.clone() });
                    }
                    429 | 502 | 503 => !left.is_zero(),
                    500 | 504 => started.elapsed() < SLOW && !std::mem::replace(&mut has_erred, true),
                    _ => false,
                },
                _ => false,
            };
            if !tries_again {
                return Err(failure);
            }
            let wait = asked.unwrap_or_default().max(backoff).min(left);
            if wait >= WAIT_NOTED && !is_noted {
                is_noted = out::note(format_args!("waiting: {failure}")).is_ok();
            }
            tokio::time::sleep(wait).await;
            backoff = WAIT_MAX.min(backoff * 2);
        }
    }

    /// A failure comes with the wait that the server asks for.
    async fn try_once(&self, request: &RequestBuilder) -> Result<Response, (Failure, Option<Duration>)> {
        let url = || self.url().to_owned();
        let silent = |cause| (Failure::Silent { url: url(), flag: self.server.flag, cause }, None);
        let request = request.try_clone().ok_or_else(|| silent("the request is not valid".to_owned()))?;
        let started = Instant::now();
        let mut reply = match request.send().await {
            Ok(reply) => reply,
            // Servers also close the connection when their own timeout has passed.
            Err(error) if started.elapsed() >= SLOW && !error.is_connect() => return Err((self.lost(error), None)),
            Err(error) => return Err(silent(self.with_tls_advice(root_cause(&error.without_url())))),
        };
        self.server.has_answered.store(true, Ordering::Relaxed);
        match reply.status() {
            StatusCode::PARTIAL_CONTENT => Err((self.incomplete("it has the status 206"), None)),
            status if status.is_success() => Ok(reply),
            status => {
                let body = body(&mut reply, REFUSAL_BYTES_MAX).await.unwrap_or_default();
                let text = self.quote(String::from_utf8_lossy(&body).into_owned()) + &self.advice(status);
                Err((Failure::Refused { url: url(), status, text }, retry_after(reply.headers())))
            }
        }
    }

    fn advice(&self, status: StatusCode) -> String {
        match (status.as_u16(), self.server.prefix) {
            (300..=399, _) => format!("; redirects are not followed, so give the final URL in {}", self.server.flag),
            (401 | 403, Some(prefix)) => format!("; check {prefix}-tenant, {prefix}-token-file and {prefix}-header"),
            (404, Some(_)) if self.server.flag.ends_with("prometheus") => {
                format!("; check {}; the URL of a Mimir ends in /prometheus", self.server.flag)
            }
            (404, Some(_)) => format!("; check that {} is the base URL of that system", self.server.flag),
            _ => String::new(),
        }
    }

    fn with_tls_advice(&self, cause: String) -> String {
        if ["alert: CertificateRequired", "alert: UnknownCA", "alert: BadCertificate"]
            .iter()
            .any(|text| cause.contains(text))
        {
            format!(
                "{cause}; give a client certificate that the server trusts with {}-certificate-file",
                self.server.prefix.unwrap_or("-")
            )
        } else if cause.contains("InvalidContentType") {
            format!("{cause}; the port has no TLS, so try http://")
        } else {
            cause
        }
    }

    /// The start of a server's text without the credentials, which some gateways echo.
    fn quote(&self, text: String) -> String {
        quoted(self.server.secrets.iter().fold(text, |text, secret| text.replace(secret, "<secret>")).as_bytes())
    }
}
