//! `/login/start`, `/login/callback` and `/login/terminal`: people sign in with their company's account.
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::response::Response;
use axum::routing::get;
use http::request::Parts;
use http::{Method, StatusCode};

use super::check::check_end;
use super::cookie::{self, ATTEMPT, TOKEN};
use super::identify::identify;
use super::origin::{has_other_origin, refuse_origin};
use super::page::{escaped, page, see_other};
use super::trail::recorded;
use crate::backend::{Identity, Login};
use crate::credentials::{AccessMode, AuditRecord, Holder, READING_TOKENS, hash_of, login_value, random_text, short};
use crate::error::{ApiError, Family};
use crate::identity::{Attempt, SignInConfig};
use crate::request::params::Params;
use crate::state::Api;

/// Time that a person has at the provider.
const ATTEMPT_S: i64 = 600;
/// Longest address to return to. Browsers drop a cookie of over 4 KiB.
const NEXT_BYTES_MAX: usize = 2400;
const TERMINAL: &str = "login/terminal";

type Outcome = Result<Response, ApiError>;

pub(super) fn routes() -> Router<Api> {
    let terminal = |State(api): State<Api>, parts: Parts| async move { or_page(terminal(&api, &parts).await) };
    Router::new()
        .route(
            "/login/start",
            get(|State(api): State<Api>, parts: Parts| async move { or_page(start(&api, &parts).await) }),
        )
        .route("/login/callback", get(callback))
        .route("/login/terminal", get(terminal).post(terminal))
}

/// Shows an error as a page. It never redirects, because the next try may fail, too.
fn or_page(outcome: Outcome) -> Response {
    outcome.unwrap_or_else(|error| {
        let text = escaped(&error.to_string());
        let body =
            format!("<p role=\"alert\">You are not signed in: {text}</p>\n<p><a href=\"../login\">Try again</a></p>\n");
        page(error.status(Family::Admin), &body)
    })
}

fn config(api: &Api) -> Result<&SignInConfig, ApiError> {
    api.issuers().sign_in().ok_or_else(Attempt::not_configured)
}

/// Returns an address below the public URL, or else its root.
fn below_root(next: &str) -> &str {
    let path = next.split(['?', '#']).next().unwrap_or_default();
    let is_plain = path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-_".contains(&byte));
    let fits = next.len() <= NEXT_BYTES_MAX && next.bytes().all(|byte| byte.is_ascii_graphic());
    let is_loop = path.starts_with("login") && path != TERMINAL;
    if is_plain && fits && !path.starts_with('/') && !is_loop { next } else { "" }
}

async fn start(api: &Api, parts: &Parts) -> Outcome {
    let params = Params::parse(&[], &parts.uri)?;
    let next = below_root(params.get("next").unwrap_or_default());
    let (attempt, provider) = api.issuers().begin(next.to_owned()).await?;
    let mut response = see_other(&provider);
    cookie::set_public(&mut response, (ATTEMPT, &attempt.encode()), &config(api)?.public_url, ATTEMPT_S);
    Ok(response)
}

async fn callback(State(api): State<Api>, parts: Parts) -> Response {
    let outcome = async {
        let (config, params) = (config(&api)?, Params::parse(&[], &parts.uri)?);
        let attempt = cookie::value_in(&parts.headers, ATTEMPT).and_then(Attempt::decode);
        let attempt = attempt.filter(|attempt| params.get("state") == Some(&attempt.state)).ok_or_else(|| {
            ApiError::BadRequest("this sign-in is too old, has ended, or began in another browser or tab".to_owned())
        })?;
        let mut response = or_page(finish(&api, &parts, &params, &attempt).await.inspect_err(|error| {
            let (status, reason) = (error.status(Family::Admin).as_u16(), short(&error.to_string()));
            // Anybody can cause the other errors, as often as they like.
            if status == StatusCode::FORBIDDEN {
                api.record(AuditRecord { status, reason, ..recorded(None, &parts, api.now_ns()) });
            }
        }));
        cookie::set_public(&mut response, (ATTEMPT, ""), &config.public_url, 0);
        Ok(response)
    };
    or_page(outcome.await)
}

async fn finish(api: &Api, parts: &Parts, params: &Params, attempt: &Attempt) -> Outcome {
    let Some(code) = params.get("code").filter(|_| params.get("error").is_none()) else {
        let said = ["error", "error_description"].map(|name| short(params.get(name).unwrap_or_default()));
        return Err(ApiError::BadRequest(format!("the provider sent no code. {}", said.join(" ").trim())));
    };
    let (config, table) = (config(api)?, api.access());
    if table.mode == AccessMode::Unknown {
        return Err(ApiError::NotReady { reason: READING_TOKENS.to_owned() });
    }
    let identity = api.issuers().finish(attempt, (code, params.get("iss")), &table.grants).await?;
    let session_s = i64::try_from(config.session_s).unwrap_or(i64::MAX);
    let ends_ms = api.now_ms().saturating_add(session_s.saturating_mul(1000));
    let value = add_login(api, parts, Arc::new(identity), ends_ms).await?;
    let mut response = see_other(&format!("{}/{}", config.public_url, below_root(&attempt.next)));
    cookie::set_public(&mut response, (TOKEN, &value), &config.public_url, session_s);
    Ok(response)
}

/// Stores a login, and returns its value.
async fn add_login(api: &Api, parts: &Parts, identity: Arc<Identity>, ends_ms: i64) -> Result<String, ApiError> {
    let random = random_text();
    let login = Login { hash: hash_of(&random), identity, ends_ms };
    let record = recorded(Some(&Holder::of_login(&login, &[])), parts, api.now_ns());
    let changes = api.logins().add_login(login).await?;
    api.record(AuditRecord { status: StatusCode::OK.as_u16(), change: "signed in".to_owned(), ..record });
    Ok(login_value(changes, api.now_ms(), &random))
}

/// Gives a person a second login, for `trine login`. It ends with that of the browser.
async fn terminal(api: &Api, parts: &Parts) -> Outcome {
    let public_url = &config(api)?.public_url;
    let holder = match identify(api, &parts.headers, None).await {
        Err(error @ ApiError::NotReady { .. }) => return Err(error),
        found => found.ok().filter(|holder| holder.login.is_some() && check_end(holder, api.now_ms()).is_ok()),
    };
    let Some(Holder { identity: Some(identity), ends_ms, name, .. }) = holder else {
        let address = format!("{}/login/start?next={TERMINAL}", escaped(public_url));
        let body = format!("<a class=\"button\" href=\"{address}\">Sign in with your company account</a>\n");
        return Ok(page(if parts.method == Method::POST { StatusCode::FORBIDDEN } else { StatusCode::OK }, &body));
    };
    if parts.method != Method::POST {
        let form = "<form method=\"post\" action=\"terminal\"><button>Create a login for my terminal</button></form>";
        return Ok(page(StatusCode::OK, &format!("<p>You are signed in as {}.</p>\n{form}\n", escaped(&name))));
    }
    if has_other_origin(&parts.headers, &parts.uri) {
        return Err(refuse_origin(&parts.headers, &parts.uri, "a page of another site may not create a login"));
    }
    let value = add_login(api, parts, identity, ends_ms).await?;
    let advice = "Paste this into <code>trine login</code>. It has all your rights, so give it to nobody else.";
    Ok(page(StatusCode::OK, &format!("<p>{advice}</p>\n<p><code id=\"login\">{value}</code></p>\n")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_browser_returns_only_to_an_address_below_the_public_url() {
        for kept in ["ui/logs?q=%7Ba%3D%22b%22%7D&x=//y#z", "query", TERMINAL] {
            assert_eq!(below_root(kept), kept);
        }
        let long = format!("ui?{}", "a".repeat(NEXT_BYTES_MAX));
        for other in
            ["//a.example", "/ui", "https://a.example", "../a", "%2e%2e/a", "\\a", "a?\r\nb", "login/start", &long]
        {
            assert_eq!(below_root(other), "", "{other}");
        }
    }
}
