//! `/login` and `/logout`: a browser signs in with a token, or goes on to the company's provider.
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use http::StatusCode;
use http::request::Parts;
use trine_protocol::whoami::SignInOptions;

use super::cookie::{self, TOKEN};
use super::identify::identify;
use super::origin::{has_other_origin, refuse_origin};
use super::page::{escaped, page, see_other};
use super::trail::recorded;
use crate::credentials::AuditRecord;
use crate::error::{ApiError, Family};
use crate::request::reply;
use crate::state::Api;

const FORM: &str = "<form method=\"post\" action=\"login\">
<label for=\"token\">Token</label>
<input id=\"token\" name=\"token\" type=\"password\" autocomplete=\"current-password\" required autofocus>
<button>Sign in</button>
</form>
";

pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/login", get(|State(api): State<Api>| async move { form(&api, StatusCode::OK, "") }).post(sign_in))
        .route("/login/options", get(options))
        .route("/logout", post(sign_out))
}

fn form(api: &Api, status: StatusCode, message: &'static str) -> Response {
    // An absolute address, because the provider's callback gets only the cookies of the public host.
    let button = api.issuers().sign_in().map(|config| {
        let url = escaped(&config.public_url);
        format!("<a class=\"button\" href=\"{url}/login/start\">Sign in with your company account</a>\n")
    });
    page(status, &format!("{}{FORM}<p>{message}</p>\n", button.unwrap_or_default()))
}

/// Says whether people can sign in with their company's account.
#[utoipa::path(get, path = "/login/options", tag = "overview", responses((status = 200, body = SignInOptions)))]
pub(crate) async fn options(State(api): State<Api>) -> Response {
    Json(SignInOptions { public_url: api.issuers().sign_in().map(|config| config.public_url.clone()) }).into_response()
}

async fn sign_in(State(api): State<Api>, request: Request) -> Response {
    let is_https = request.headers().get("x-forwarded-proto").is_some_and(|proto| proto == "https");
    let Ok(body) = axum::body::to_bytes(request.into_body(), 4096).await else {
        return form(&api, StatusCode::BAD_REQUEST, "The form is too long.");
    };
    let token = form_urlencoded::parse(&body).find(|(name, _)| name == "token").unwrap_or_default().1;
    let token = token.trim();
    if api.access().find(token).is_none_or(|holder| api.now_ms() >= holder.ends_ms) {
        return form(&api, StatusCode::FORBIDDEN, "This token is not known. It may have expired or been revoked.");
    }
    let mut response = see_other("./");
    // Without a path, the browser sends the cookie only below the prefix at which a proxy serves this node.
    let secure = if is_https { "; Secure" } else { "" };
    cookie::set(&mut response, format!("{TOKEN}={token}; HttpOnly; SameSite=Strict{secure}"));
    response
}

/// Ends the login of the request, and lets a browser forget its token.
async fn sign_out(State(api): State<Api>, parts: Parts) -> Response {
    let ended = match identify(&api, &parts.headers, None).await.map(|holder| (holder.login, holder)) {
        Ok((Some(_), _)) if has_other_origin(&parts.headers, &parts.uri) => {
            let reason = "a page of another site may not end a login";
            return refuse_origin(&parts.headers, &parts.uri, reason).respond(Family::Admin);
        }
        Ok((Some(hash), holder)) => {
            let ended = api.logins().end_login(hash).await.map_err(ApiError::from);
            let status = ended.as_ref().map_or_else(|error| error.status(Family::Admin), |()| StatusCode::NO_CONTENT);
            api.record(AuditRecord { status: status.as_u16(), ..recorded(Some(&holder), &parts, api.now_ns()) });
            ended
        }
        Err(error @ ApiError::NotReady { .. }) => Err(error),
        _ => Ok(()),
    };
    let mut response =
        ended.map_or_else(|error| error.respond(Family::Admin), |()| reply::empty(StatusCode::NO_CONTENT));
    cookie::set(&mut response, format!("{TOKEN}=; HttpOnly; SameSite=Strict; Max-Age=0"));
    response
}
