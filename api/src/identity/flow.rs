//! The code flow of OpenID Connect, with PKCE. The browser keeps the state, so any node can finish a sign-in.
use std::sync::{Arc, Once};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::Request;
use http::header::{ACCEPT, AUTHORIZATION};
use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse, BasicTokenType,
};
use oauth2::{
    AsyncHttpClient, AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken, EndpointNotSet,
    EndpointSet, ExtraTokenFields, HttpRequest, HttpResponse, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl,
    RequestTokenError, Scope, StandardRevocableToken, StandardTokenResponse, TokenResponse, TokenUrl,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::issuer::{Discovery, Issuer};
use super::jwt::Unverified;
use super::{IssuerClient, Issuers, SignInConfig};
use crate::backend::Identity;
use crate::credentials::{Grant, random_text, short};
use crate::error::ApiError;

/// One sign-in between its start and its callback.
#[derive(Serialize, Deserialize)]
pub(crate) struct Attempt {
    pub(crate) state: String,
    nonce: String,
    verifier: String,
    /// The address to return to, relative to the public URL.
    pub(crate) next: String,
}

impl Attempt {
    pub(crate) fn not_configured() -> ApiError {
        ApiError::NotFound("this node has no company sign-in; its configuration needs [access.sign_in]".to_owned())
    }

    /// The value of its cookie.
    pub(crate) fn encode(&self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).unwrap_or_default())
    }

    pub(crate) fn decode(text: &str) -> Option<Self> {
        serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(text).ok()?).ok()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct IdToken {
    id_token: Option<String>,
}

impl ExtraTokenFields for IdToken {}

type Tokens = StandardTokenResponse<IdToken, BasicTokenType>;
type Client = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
    EndpointSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointNotSet,
    EndpointSet,
>;

/// Lets `oauth2` send its requests.
struct Transport(Arc<dyn IssuerClient>);

impl<'c> AsyncHttpClient<'c> for Transport {
    type Error = ApiError;
    type Future = BoxFuture<'c, Result<HttpResponse, ApiError>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let answer = self.0.send(request.map(Bytes::from)).await.map_err(unavailable)?;
            if answer.status().is_server_error() {
                return Err(unavailable(format!("it answered {}", answer.status())));
            }
            Ok(answer.map(Vec::from))
        })
    }
}

fn unavailable(reason: String) -> ApiError {
    ApiError::Unavailable { reason: format!("the provider is not available: {reason}"), retry_after_s: 10 }
}

impl Issuers {
    fn of_people(&self) -> Result<(&SignInConfig, &Arc<Issuer>), ApiError> {
        let with_issuer = |config: &'_ SignInConfig| self.all.iter().find(|issuer| issuer.config.name == config.issuer);
        let found = self.sign_in.as_ref().and_then(|config| Some((config, with_issuer(config)?)));
        found.ok_or_else(Attempt::not_configured)
    }

    /// Returns a new attempt, and the address of the provider to which the browser goes.
    pub(crate) async fn begin(&self, next: String) -> Result<(Attempt, String), ApiError> {
        let (config, issuer) = self.of_people()?;
        let client = client(config, &issuer.documents().await?.discovery)?;
        let (state, nonce, verifier) = (random_text(), random_text(), random_text());
        let challenge = PkceCodeChallenge::from_code_verifier_sha256(&PkceCodeVerifier::new(verifier.clone()));
        let (url, _) = client
            .authorize_url(|| CsrfToken::new(state.clone()))
            .add_scopes(config.scopes.iter().cloned().map(Scope::new))
            .add_extra_param("nonce", &nonce)
            .set_pkce_challenge(challenge)
            .url();
        Ok((Attempt { state, nonce, verifier, next }, url.into()))
    }

    /// Exchanges a code for the person's identity. `named_issuer` is the callback's parameter `iss`.
    /// Fails with [`ApiError::Forbidden`] if no grant applies.
    pub(crate) async fn finish(
        &self,
        attempt: &Attempt,
        (code, named_issuer): (&str, Option<&str>),
        grants: &[Grant],
    ) -> Result<Identity, ApiError> {
        let (config, issuer) = self.of_people()?;
        let documents = issuer.documents().await?;
        let wrong = |reason: &str| ApiError::BadRequest(format!("the provider's answer is not valid: {reason}"));
        if named_issuer.is_some_and(|named| named != documents.discovery.issuer) {
            return Err(wrong("it names another issuer"));
        }
        let transport = Transport(issuer.config.client.clone());
        let tokens = exchange(&client(config, &documents.discovery)?, &transport, code, attempt).await?;
        let id_token = tokens.extra_fields().id_token.as_deref().ok_or_else(|| wrong("it has no ID token"))?;
        let verified =
            async { issuer.verify(&Unverified::read(id_token)?, std::slice::from_ref(&config.client_id)).await };
        let mut claims = verified.await.map_err(|error| match error {
            ApiError::Unauthorized(reason) => wrong(&reason),
            other => other,
        })?;
        if claims.text("nonce") != Some(&attempt.nonce) || claims.text("azp").is_some_and(|id| id != config.client_id) {
            return Err(wrong("its ID token belongs to another sign-in"));
        }
        if let Some(url) = &documents.discovery.userinfo_endpoint {
            claims.add(userinfo(&transport, url, tokens.access_token().secret()).await?);
        }
        let identity = claims.identity(&config.issuer, grants)?;
        if grants.iter().any(|grant| grant.applies_to(&identity)) {
            Ok(identity)
        } else {
            Err(claims.no_grant(&config.issuer))
        }
    }
}

fn client(config: &SignInConfig, discovery: &Discovery) -> Result<Client, ApiError> {
    let lacking = || unavailable("its discovery document lacks the endpoints of the code flow".to_owned());
    let authorization = discovery.authorization_endpoint.clone().and_then(|url| AuthUrl::new(url).ok());
    let token = discovery.token_endpoint.clone().and_then(|url| TokenUrl::new(url).ok());
    let callback = RedirectUrl::new(format!("{}/login/callback", config.public_url));
    let has = |method: &str| discovery.token_endpoint_auth_methods_supported.iter().any(|known| known == method);
    let is_in_body = has("client_secret_post") && !has("client_secret_basic");
    Ok(oauth2::Client::new(ClientId::new(config.client_id.clone()))
        .set_client_secret(ClientSecret::new(config.client_secret.clone()))
        .set_auth_type(if is_in_body { AuthType::RequestBody } else { AuthType::BasicAuth })
        .set_auth_uri(authorization.ok_or_else(lacking)?)
        .set_token_uri(token.ok_or_else(lacking)?)
        .set_redirect_uri(callback.map_err(|error| ApiError::Internal(format!("access.sign_in.public_url: {error}")))?))
}

async fn exchange(client: &Client, transport: &Transport, code: &str, attempt: &Attempt) -> Result<Tokens, ApiError> {
    let request = client.exchange_code(AuthorizationCode::new(code.to_owned()));
    let answer = request.set_pkce_verifier(PkceCodeVerifier::new(attempt.verifier.clone())).request_async(transport);
    answer.await.map_err(|error| match error {
        RequestTokenError::Request(error) => error,
        // Its description may quote the code or the secret.
        RequestTokenError::ServerResponse(refusal) => ApiError::BadRequest(match refusal.error().as_ref() {
            "invalid_grant" => "the provider refuses the code, which is too old or was used before".to_owned(),
            "invalid_client" => {
                // Any client can cause this error as often as it likes, and only a restart reads another secret.
                static WARNING: Once = Once::new();
                let reason = "the provider refuses the client_id or the secret of [access.sign_in]";
                WARNING.call_once(|| tracing::warn!("{reason}"));
                reason.to_owned()
            }
            other => format!("the provider refuses the code with the error {:?}", short(other)),
        }),
        RequestTokenError::Parse(..) | RequestTokenError::Other(_) => {
            ApiError::BadRequest("the answer of the provider's token endpoint is not valid".to_owned())
        }
    })
}

/// Returns no claims if the provider has none in JSON. An outage is an error, because the person would lack groups.
async fn userinfo(transport: &Transport, url: &str, access_token: &str) -> Result<Map<String, Value>, ApiError> {
    let request = Request::get(url).header(AUTHORIZATION, format!("Bearer {access_token}"));
    let Ok(request) = request.header(ACCEPT, "application/json").body(Vec::new()) else { return Ok(Map::new()) };
    let answer = transport.call(request).await?;
    Ok(if answer.status().is_success() {
        serde_json::from_slice(answer.body()).unwrap_or_default()
    } else {
        Map::new()
    })
}
