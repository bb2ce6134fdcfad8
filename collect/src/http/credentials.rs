//! Headers that tell a server who asks.
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Uri};

use super::HttpError;
use super::file::text_or_file;
use super::oauth2::TokenSource;
use crate::config::HttpClientConfig;
use crate::config::http::{Authorization, BasicAuth, Header};

/// Credentials and headers of one client.
pub(super) struct Credentials {
    basic: Option<BasicAuth>,
    authorization: Option<Authorization>,
    tokens: Option<TokenSource>,
    headers: Vec<(HeaderName, Header)>,
}

impl Credentials {
    pub(super) fn new(config: &HttpClientConfig) -> Result<Self, HttpError> {
        let header = |(name, header): (&String, &Header)| match HeaderName::from_bytes(name.as_bytes()) {
            Ok(known) => Ok((known, header.clone())),
            Err(_) => Err(HttpError::Header(name.clone())),
        };
        Ok(Self {
            basic: config.basic_auth.clone(),
            authorization: config.authorization.clone(),
            tokens: config.oauth2.as_ref().map(TokenSource::new).transpose()?,
            headers: config.http_headers.iter().map(header).collect::<Result<_, _>>()?,
        })
    }

    /// Adds all headers. Values from files are as new as the request.
    pub(super) async fn add_to(&self, headers: &mut HeaderMap) -> Result<(), HttpError> {
        for (name, Header { values, secrets, files, .. }) in &self.headers {
            for text in values.iter().map(String::as_str).chain(secrets.iter().map(|secret| secret.expose())) {
                headers.append(name, secret_value(name, text)?);
            }
            for file in files {
                headers.append(name, secret_value(name, &text_or_file("", file).await?)?);
            }
        }
        if let Some(authorization) = self.authorization().await? {
            headers.insert(AUTHORIZATION, secret_value(&AUTHORIZATION, &authorization)?);
        }
        Ok(())
    }

    /// Makes the next request fetch a new token, because a server has refused the old one.
    pub(super) async fn forget_token(&self) {
        if let Some(tokens) = &self.tokens {
            tokens.forget().await;
        }
    }

    async fn authorization(&self) -> Result<Option<String>, HttpError> {
        if let Some(BasicAuth { username, username_file, password, password_file, .. }) = &self.basic {
            let username = text_or_file(username, username_file).await?;
            let password = text_or_file(password.expose(), password_file).await?;
            return Ok(Some(basic(&username, &password)));
        }
        if let Some(Authorization { r#type, credentials, credentials_file, .. }) = &self.authorization {
            let credentials = text_or_file(credentials.expose(), credentials_file).await?;
            let scheme = if r#type.is_empty() { "Bearer" } else { r#type.trim() };
            return Ok((!credentials.is_empty()).then(|| format!("{scheme} {credentials}")));
        }
        match &self.tokens {
            Some(tokens) => Ok(Some(tokens.authorization().await?)),
            None => Ok(None),
        }
    }
}

/// Takes `user:password@` out of the URL. It becomes the header `Authorization`, unless the request has one.
pub(super) fn move_user_to_header<B>(request: &mut Request<B>) -> Result<(), HttpError> {
    let uri = request.uri().clone();
    let Some((user, server)) = uri.authority().and_then(|all| all.as_str().rsplit_once('@')) else { return Ok(()) };
    let (name, password) = user.split_once(':').unwrap_or((user, ""));
    let value = secret_value(&AUTHORIZATION, &basic(&unescape(name), &unescape(password)))?;
    request.headers_mut().entry(AUTHORIZATION).or_insert(value);
    let mut parts = uri.clone().into_parts();
    parts.authority = server.parse().ok();
    // A URL without a host fails when it is sent.
    *request.uri_mut() = Uri::from_parts(parts).unwrap_or_default();
    Ok(())
}

/// Undoes the percent encoding of a URL.
fn unescape(text: &str) -> String {
    // These signs have a meaning only in forms.
    let text = text.replace('+', "%2B").replace('&', "%26").replace('=', "%3D");
    form_urlencoded::parse(text.as_bytes()).map(|(name, _)| name).collect()
}

/// Content of the header `Authorization` for a user with a password.
pub(super) fn basic(username: &str, password: &str) -> String {
    format!("Basic {}", BASE64_STANDARD.encode(format!("{username}:{password}")))
}

/// A header's value that no log shows.
pub(super) fn secret_value(name: &HeaderName, text: &str) -> Result<HeaderValue, HttpError> {
    let mut value = HeaderValue::from_str(text).map_err(|_| HttpError::Header(name.to_string()))?;
    value.set_sensitive(true);
    Ok(value)
}
