//! The cookies of a browser that signs in. Scripts cannot read them.
use axum::response::Response;
use http::header::{COOKIE, SET_COOKIE};
use http::{HeaderMap, HeaderValue};

use crate::request::prefixes::path_of;

/// A token or a login.
pub(super) const TOKEN: &str = "trine_token";
/// A sign-in at the provider that has not ended yet.
pub(super) const ATTEMPT: &str = "trine_sign_in";

pub(super) fn value_in<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    let pairs =
        headers.get_all(COOKIE).iter().filter_map(|cookies| cookies.to_str().ok()).flat_map(|all| all.split(';'));
    pairs.filter_map(|pair| pair.trim().split_once('=')).find(|(other, _)| *other == name).map(|(_, value)| value)
}

/// Sets a cookie for the public URL. It is `Lax`, because the provider's site sends the browser back.
pub(super) fn set_public(response: &mut Response, (name, value): (&str, &str), public_url: &str, age_s: i64) {
    let path = Some(path_of(public_url)).filter(|path| !path.is_empty()).unwrap_or_else(|| "/".to_owned());
    let secure = if public_url.starts_with("https://") { "; Secure" } else { "" };
    set(response, format!("{name}={value}; HttpOnly; SameSite=Lax; Path={path}; Max-Age={age_s}{secure}"));
}

pub(super) fn set(response: &mut Response, cookie: String) {
    if let Ok(mut cookie) = HeaderValue::try_from(cookie) {
        cookie.set_sensitive(true);
        response.headers_mut().append(SET_COOKIE, cookie);
    }
}
