//! Tokens of OAuth 2 for client credentials (RFC 6749, section 4.4).
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderValue, Request, Response, StatusCode, Uri};
use serde::Deserialize;
use tokio::sync::Mutex;

use super::HttpError;
use super::credentials::{basic, secret_value};
use super::file::text_or_file;
use super::transport::Transport;
use crate::config::http::OAuth2;

/// Time before the end of a token at which it is replaced.
const EARLY: Duration = Duration::from_secs(10);
/// Longest answer of a token server.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// Source of tokens, which keeps each one until it expires.
pub(super) struct TokenSource {
    config: OAuth2,
    url: Uri,
    transport: Transport,
    // Held during a fetch, so that requests which begin together share the new token.
    current: Mutex<Option<Current>>,
}

/// Content of the header `Authorization`.
#[derive(Clone)]
struct Current {
    authorization: String,
    expires: Option<Instant>,
}

#[derive(Deserialize)]
struct Answer {
    access_token: String,
    #[serde(default)]
    token_type: String,
    /// Seconds as a number. Some servers write them as a string.
    #[serde(default)]
    expires_in: serde_json::Value,
}

impl TokenSource {
    pub(super) fn new(config: &OAuth2) -> Result<Self, HttpError> {
        Ok(Self {
            config: config.clone(),
            url: config.token_url.parse().map_err(|_| HttpError::TokenUrl)?,
            transport: Transport::new(config.tls_config.as_ref(), &config.proxy, false)?,
            current: Mutex::default(),
        })
    }

    pub(super) async fn authorization(&self) -> Result<String, HttpError> {
        let mut current = self.current.lock().await;
        let is_fresh = |token: &&Current| token.expires.is_none_or(|expires| Instant::now() + EARLY < expires);
        if let Some(token) = current.as_ref().filter(is_fresh) {
            return Ok(token.authorization.clone());
        }
        let token = self.fetch().await?;
        Ok(current.insert(token).authorization.clone())
    }

    pub(super) async fn forget(&self) {
        *self.current.lock().await = None;
    }

    async fn fetch(&self) -> Result<Current, HttpError> {
        let OAuth2 { client_id, client_secret, client_secret_file, .. } = &self.config;
        let secret = text_or_file(client_secret.expose(), client_secret_file).await?;
        let mut answer = self.ask(client_id, &secret, true).await?;
        // Servers differ in where they look for the credentials.
        if answer.status().is_client_error() {
            answer = self.ask(client_id, &secret, false).await?;
        }
        if answer.status() != StatusCode::OK {
            return Err(HttpError::TokenRefused(answer.status()));
        }
        let answer: Answer = serde_json::from_slice(answer.body()).map_err(HttpError::Token)?;
        let expires_s = answer.expires_in.as_u64().or_else(|| answer.expires_in.as_str()?.parse().ok());
        let scheme = match answer.token_type.as_str() {
            kind if kind.is_empty() || kind.eq_ignore_ascii_case("bearer") => "Bearer",
            kind => kind,
        };
        Ok(Current {
            authorization: format!("{scheme} {}", answer.access_token),
            expires: expires_s.filter(|s| *s > 0).and_then(|s| Instant::now().checked_add(Duration::from_secs(s))),
        })
    }

    /// Body of a request, with the credentials unless the header has them.
    fn form(&self, credentials: Option<(&str, &str)>) -> String {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("grant_type", "client_credentials");
        if !self.config.scopes.is_empty() {
            form.append_pair("scope", &self.config.scopes.join(" "));
        }
        form.extend_pairs(&self.config.endpoint_params);
        if let Some((id, secret)) = credentials {
            form.append_pair("client_id", id).append_pair("client_secret", secret);
        }
        form.finish()
    }

    async fn ask(&self, id: &str, secret: &str, in_header: bool) -> Result<Response<Bytes>, HttpError> {
        let mut request = Request::new(Bytes::from(self.form((!in_header).then_some((id, secret)))));
        *request.method_mut() = http::Method::POST;
        *request.uri_mut() = self.url.clone();
        let headers = request.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/x-www-form-urlencoded"));
        headers.insert(ACCEPT, HeaderValue::from_static("application/json"));
        if in_header {
            let encode = |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>();
            headers.insert(AUTHORIZATION, secret_value(&AUTHORIZATION, &basic(&encode(id), &encode(secret)))?);
        }
        self.transport.exchange(request, ANSWER_BYTES_MAX).await
    }
}
