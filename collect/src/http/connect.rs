//! Connections to a server: direct ones, and those through a proxy.
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use http::uri::Scheme;
use http::{HeaderMap, HeaderName, HeaderValue, Uri};
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_rustls::{HttpsConnector, MaybeHttpsStream};
use hyper_util::client::legacy::connect::proxy::{SocksV5, Tunnel};
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};
use hyper_util::rt::TokioIo;
use tokio::net::TcpStream;
use tower::Service;

use super::HttpError;
use super::credentials::secret_value;
use super::resolve::Resolver;
use crate::config::http::ProxyConfig;

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Choice of the proxy for a URL.
pub(super) struct Proxies {
    matcher: Option<Matcher>,
    /// The environment's proxy does not serve this machine itself, as in Prometheus.
    skips_loopback: bool,
    connect_headers: HeaderMap,
}

impl Proxies {
    pub(super) fn new(config: &ProxyConfig) -> Result<Self, HttpError> {
        let ProxyConfig { proxy_url, no_proxy, proxy_from_environment, proxy_connect_header, .. } = config;
        let matcher = match proxy_url.as_str() {
            "" => proxy_from_environment.then(Matcher::from_env),
            url => {
                let is_valid =
                    Matcher::builder().all(url).build_lossy().intercept(&Uri::from_static("http://a")).is_some();
                let is_known = ["http://", "https://", "socks5://", "socks5h://"].iter().any(|s| url.starts_with(s));
                if !is_valid || !is_known {
                    return Err(HttpError::Proxy);
                }
                Some(Matcher::builder().all(url).no(no_proxy).build_lossy())
            }
        };
        let mut connect_headers = HeaderMap::new();
        for (name, values) in proxy_connect_header {
            let known = HeaderName::from_bytes(name.as_bytes()).map_err(|_| HttpError::Header(name.clone()))?;
            for value in values {
                connect_headers.append(&known, secret_value(&known, value.expose())?);
            }
        }
        Ok(Self { matcher, skips_loopback: proxy_url.is_empty(), connect_headers })
    }

    fn proxy(&self, to: &Uri) -> Option<Intercept> {
        let host = to.host()?.trim_matches(['[', ']']);
        let is_loopback = host.eq_ignore_ascii_case("localhost")
            || host.parse().is_ok_and(|address: std::net::IpAddr| address.is_loopback());
        let matcher = self.matcher.as_ref().filter(|_| !(self.skips_loopback && is_loopback))?;
        matcher.intercept(to)
    }

    /// Header `Proxy-Authorization` for a request that the proxy itself reads, which only happens without TLS.
    pub(super) fn authorization(&self, to: &Uri) -> Option<HeaderValue> {
        let proxy = self.proxy(to).filter(|_| to.scheme() == Some(&Scheme::HTTP))?;
        proxy.basic_auth().cloned()
    }
}

/// Connector that goes through a proxy if the URL has one.
#[derive(Clone)]
pub(super) struct Route {
    pub(super) direct: HttpConnector<Resolver>,
    /// For proxies that speak TLS themselves.
    pub(super) to_proxy: HttpsConnector<HttpConnector<Resolver>>,
    pub(super) proxies: Arc<Proxies>,
}

impl Route {
    async fn connect(mut self, to: Uri) -> Result<Stream, BoxError> {
        let direct = |io| Stream { io: MaybeHttpsStream::Http(io), is_proxied: false };
        let Some(proxy) = self.proxies.proxy(&to) else {
            return Ok(direct(self.direct.call(to).await?));
        };
        let at = proxy.uri().clone();
        if let Some((user, password)) = proxy.raw_auth() {
            let socks = SocksV5::new(at, self.direct).with_auth(user.to_owned(), password.to_owned());
            return Ok(direct({ socks }.call(to).await?));
        }
        if at.scheme_str().is_some_and(|scheme| scheme.starts_with("socks")) {
            return Ok(direct(SocksV5::new(at, self.direct).call(to).await?));
        }
        if to.scheme() == Some(&Scheme::HTTP) {
            return Ok(Stream { io: self.to_proxy.call(at).await?, is_proxied: true });
        }
        let mut tunnel = Tunnel::new(at, self.to_proxy).with_headers(self.proxies.connect_headers.clone());
        if let Some(authorization) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(authorization.clone());
        }
        Ok(Stream { io: tunnel.call(to).await?, is_proxied: false })
    }
}

impl Service<Uri> for Route {
    type Response = Stream;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Stream, BoxError>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.direct.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        Box::pin(self.clone().connect(to))
    }
}

/// A connection to a server or a proxy.
pub(super) struct Stream {
    io: MaybeHttpsStream<TokioIo<TcpStream>>,
    /// Whether a proxy reads the requests, which then name the whole URL.
    is_proxied: bool,
}

impl Connection for Stream {
    fn connected(&self) -> Connected {
        self.io.connected().proxy(self.is_proxied)
    }
}

impl Read for Stream {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: ReadBufCursor<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_read(cx, buffer)
    }
}

impl Write for Stream {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, pieces)
    }

    /// Otherwise hyper copies each body into a buffer, which the idle connection keeps.
    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
