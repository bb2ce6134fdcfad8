//! The nodes of one receiver, and a single request to one of them.
use std::time::Duration;

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri};
use http_body_util::BodyExt;
use trine_api::request::tenant::TENANT_HEADER;
use trine_collect::config::http::BasicAuth;
use trine_collect::config::{HttpClientConfig, Invalid, Secret};
use trine_collect::http::{HttpClient, HttpError};

use super::answer::Answer;
use super::config::{ClientConfig, without_credentials};
use super::error::ConfigError;
use super::protocol::Protocol;

/// Bytes of an answer that are read. Loki writes a sentence for each refused line.
const ANSWER_BYTES_MAX: usize = 256 << 10;
/// Ends of a client's URL that belong to the push. The paths of the other protocols take their place.
const PUSH_PATHS: [&str; 2] = ["/loki/api/v1/push", "/api/prom/push"];

/// All addresses of one client, with its headers.
pub(super) struct Nodes {
    nodes: Vec<Node>,
    /// Holds the client's tenant, too.
    headers: HeaderMap,
    timeout: Duration,
    pub(super) drops_rate_limited: bool,
}

struct Node {
    /// In the order of [`Protocol::ALL`].
    urls: Vec<Uri>,
    client: HttpClient,
}

impl ClientConfig {
    /// Finds the settings that an outbox would refuse. It reads no file and opens no connection.
    pub fn check(&self) -> Result<(), ConfigError> {
        Nodes::new(self).map(drop)
    }
}

impl Nodes {
    pub(super) fn new(config: &ClientConfig) -> Result<Self, ConfigError> {
        if config.url.is_empty() {
            return Err(ConfigError::NoUrl);
        }
        // Promtail pushes with HTTP/1.1, too. A request that times out then takes its connection with it.
        let mut http = HttpClientConfig { enable_http2: false, ..config.http.clone() };
        http.settle()?;
        if let Some(reason) = http.reason() {
            return Err(Invalid(reason).into());
        }
        let headers = headers(config)?;
        let urls = [&config.url].into_iter().chain(&config.further_urls);
        let nodes = urls.map(|url| Node::new(url, &http, &headers)).collect::<Result<_, _>>()?;
        let timeout = if config.timeout.is_zero() { ClientConfig::default().timeout } else { config.timeout };
        Ok(Self { nodes, headers, timeout, drops_rate_limited: config.drop_rate_limited_batches })
    }

    pub(super) fn count(&self) -> usize {
        self.nodes.len()
    }

    /// URL of the first node's push, without credentials and query.
    pub(super) fn shown_url(&self) -> String {
        self.url(0, Protocol::LokiPush)
    }

    /// URL for messages, without credentials and query.
    pub(super) fn url(&self, node: usize, protocol: Protocol) -> String {
        self.nodes[node].url(protocol).to_string().split('?').next().unwrap_or_default().to_owned()
    }

    /// Makes the next request to the node open a new connection, to the next address of its name.
    pub(super) async fn turn(&self, node: usize) {
        self.nodes[node].client.turn().await;
    }

    /// Sends one body. Without a `tenant` it is for the tenant of the client.
    pub(super) async fn post(
        &self,
        node: usize,
        protocol: Protocol,
        tenant: Option<&HeaderValue>,
        body: Bytes,
    ) -> Result<Answer, HttpError> {
        let node = &self.nodes[node];
        let mut request = Request::new(body);
        *request.method_mut() = Method::POST;
        *request.uri_mut() = node.url(protocol).clone();
        *request.headers_mut() = self.headers.clone();
        for (name, value) in protocol.headers() {
            request.headers_mut().insert(*name, HeaderValue::from_static(value));
        }
        if let Some(tenant) = tenant {
            request.headers_mut().insert(TENANT_HEADER, tenant.clone());
        }
        let exchange = tokio::time::timeout(self.timeout, node.exchange(request, self.timeout));
        exchange.await.map_err(|_| HttpError::Timeout(self.timeout))?
    }
}

impl Node {
    fn new(url: &str, http: &HttpClientConfig, headers: &HeaderMap) -> Result<Self, ConfigError> {
        let (url, credentials) = without_credentials(url.trim());
        // The start of such a password would count as a host, and all of it would be shown.
        if url.contains('@') {
            return Err(ConfigError::Credentials);
        }
        let urls = Protocol::ALL.iter().map(|protocol| derive(&url, *protocol)).collect::<Option<_>>();
        let urls = urls.ok_or_else(|| ConfigError::Url { url: url.clone() })?;
        let mut http = http.clone();
        let has_others = http.basic_auth.is_some() || http.authorization.is_some() || http.oauth2.is_some();
        if let Some(credentials) = credentials.filter(|_| !has_others && !headers.contains_key(AUTHORIZATION)) {
            let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
            let password = Secret::new(unescape(password));
            http.basic_auth = Some(BasicAuth { username: unescape(user), password, ..BasicAuth::default() });
        }
        Ok(Self { urls, client: HttpClient::new(&http)? })
    }

    fn url(&self, protocol: Protocol) -> &Uri {
        &self.urls[protocol as usize - 1]
    }

    async fn exchange(&self, request: Request<Bytes>, timeout: Duration) -> Result<Answer, HttpError> {
        let (head, mut incoming) = self.client.open(request, timeout).await?.into_parts();
        let mut body = Vec::new();
        // A long answer is cut and not refused, because it would be as long at each try.
        while body.len() < ANSWER_BYTES_MAX
            && let Some(frame) = incoming.frame().await
        {
            let frame =
                frame.map_err(|error| HttpError::Answer { bytes_max: ANSWER_BYTES_MAX, source: error.into() })?;
            body.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
        }
        Ok(Answer { status: head.status, headers: head.headers, body })
    }
}

fn headers(config: &ClientConfig) -> Result<HeaderMap, ConfigError> {
    let mut headers = HeaderMap::new();
    for (name, value) in &config.headers {
        let header = HeaderName::from_bytes(name.as_bytes()).ok().zip(HeaderValue::from_str(value.expose()).ok());
        let (name, mut value) = header.ok_or_else(|| ConfigError::Header { name: name.clone() })?;
        value.set_sensitive(true);
        headers.insert(name, value);
    }
    if !config.tenant_id.is_empty() {
        let tenant = HeaderValue::from_str(&config.tenant_id);
        headers.insert(TENANT_HEADER, tenant.map_err(|_| ConfigError::Tenant { tenant: config.tenant_id.clone() })?);
    }
    Ok(headers)
}

/// The URL of one protocol on the node that a client's URL names.
fn derive(url: &str, protocol: Protocol) -> Option<Uri> {
    let url: Uri = url.parse().ok()?;
    let scheme = url.scheme_str().filter(|scheme| matches!(*scheme, "http" | "https"))?;
    let authority = url.authority().filter(|authority| !authority.host().is_empty())?;
    let given = url.path().trim_end_matches('/');
    let path = match PUSH_PATHS.iter().find_map(|push| given.strip_suffix(push)) {
        _ if protocol == Protocol::LokiPush && !given.is_empty() => url.path().to_owned(),
        prefix => format!("{}{}", prefix.unwrap_or_default(), protocol.path()),
    };
    let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
    format!("{scheme}://{authority}{path}{query}").parse().ok()
}

/// Undoes the percent encoding of a URL.
fn unescape(text: &str) -> String {
    let mut pieces = text.split('%');
    let mut out = pieces.next().unwrap_or_default().as_bytes().to_vec();
    for piece in pieces {
        match piece.get(..2).and_then(|digits| hex::decode(digits).ok()) {
            Some(byte) => out.extend(byte.iter().chain(&piece.as_bytes()[2..])),
            None => out.extend(b"%".iter().chain(piece.as_bytes())),
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_of_all_protocols_follow_from_that_of_the_client() {
        let both = |url| [Protocol::LokiPush, Protocol::RemoteWrite1].map(|to| derive(url, to).unwrap().to_string());
        assert_eq!(both("http://a:1"), ["http://a:1/loki/api/v1/push", "http://a:1/api/v1/write"]);
        assert_eq!(both("http://a:1/"), both("http://a:1/loki/api/v1/push"));
        assert_eq!(
            both("https://a/x/api/prom/push?k=v"),
            ["https://a/x/api/prom/push?k=v", "https://a/x/api/v1/write?k=v"]
        );
        assert_eq!(both("http://a/logs"), ["http://a/logs", "http://a/api/v1/write"]);
        for url in ["a:1", "ftp://a", "http://", "/loki/api/v1/push", "http://a b"] {
            assert_eq!(derive(url, Protocol::LokiPush), None, "{url}");
        }
    }

    #[test]
    fn percent_signs_without_two_digits_stay() {
        assert_eq!(unescape("a%40b%2%zz%"), "a@b%2%zz%");
    }
}
