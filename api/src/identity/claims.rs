//! The claims of a verified JWT, and their comparison with grants. Pure.
use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Map, Value};

use super::jwt::SKEW_S;
use crate::backend::Identity;
use crate::credentials::{Grant, short};
use crate::error::ApiError;

/// The limit of OpenID Connect.
const SUBJECT_BYTES_MAX: usize = 255;
/// Claims about the JWT itself, which a refusal leaves out.
const OF_PROTOCOL: [&str; 12] =
    ["iss", "aud", "exp", "nbf", "iat", "jti", "nonce", "sid", "at_hash", "c_hash", "s_hash", "_claim_sources"];

/// A JSON object.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Claims(Value);

impl Claims {
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    /// Time from which on the JWT is refused, Unix ms.
    pub(super) fn ends_ms(&self) -> i64 {
        ((self.0["exp"].as_f64().unwrap_or_default() + SKEW_S as f64) * 1000.0) as i64
    }

    /// Adds the claims of userinfo that are missing, if they are about the same subject.
    pub(super) fn add(&mut self, mut userinfo: Map<String, Value>) {
        let Some(own) = self.0.as_object_mut().filter(|own| own.get("sub") == userinfo.get("sub")) else { return };
        if own.get("email").is_some_and(|email| Some(email) != userinfo.get("email")) {
            userinfo.remove("email_verified");
        }
        if !own.contains_key("email") {
            own.remove("email_verified");
        }
        for (name, value) in userinfo {
            own.entry(name).or_insert(value);
        }
    }

    /// Some providers let people enter any address.
    fn verified_email(&self) -> Option<&str> {
        self.text("email").filter(|_| is_equal(&self.0["email_verified"], "true"))
    }

    fn has(&self, name: &str, wanted: &str) -> bool {
        if matches!(name, "email" | "/email") {
            return self.verified_email() == Some(wanted);
        }
        match if name.starts_with('/') { self.0.pointer(name) } else { self.0.get(name) } {
            Some(Value::Array(values)) => values.iter().any(|value| is_equal(value, wanted)),
            value => value.is_some_and(|value| is_equal(value, wanted)),
        }
    }

    pub(super) fn identity(&self, issuer: &str, grants: &[Grant]) -> Result<Identity, ApiError> {
        let subject = self.text("sub").filter(|subject| subject.len() <= SUBJECT_BYTES_MAX).ok_or_else(|| {
            ApiError::Unauthorized(format!("the claim sub of the JWT must be a text of 1 to {SUBJECT_BYTES_MAX} bytes"))
        })?;
        let name = self.verified_email().or_else(|| self.text("preferred_username"));
        let asked = BTreeSet::from_iter(grants.iter().filter(|grant| grant.issuer == issuer).flat_map(|g| &g.claims));
        Ok(Identity {
            issuer: issuer.to_owned(),
            subject: subject.to_owned(),
            name: name.map_or_else(|| subject.to_owned(), short),
            claims: asked.into_iter().filter(|(name, value)| self.has(name, value)).cloned().collect(),
        })
    }

    /// The refusal of a caller without rights. It shows the claims, so that an admin can write a grant.
    pub(super) fn no_grant(&self, issuer: &str) -> ApiError {
        let mut shown = self.0.as_object().cloned().unwrap_or_default();
        shown.retain(|name, _| !OF_PROTOCOL.contains(&name.as_str()));
        let mut text = format!(
            "no grant of the issuer {issuer:?} gives this account a right; an admin adds one with `trine admin grant set`"
        );
        if shown.contains_key("_claim_names") {
            text += ". The provider has sent _claim_names in place of the groups, as Entra ID does above 200 groups; \
                     let it send only the groups of this application";
        }
        if self.text("email").is_some() && self.verified_email().is_none() {
            text += ". The claim email matches only if email_verified is true";
        }
        ApiError::Forbidden(format!("{text}. The claims are {}", Value::Object(shown)))
    }
}

fn is_equal(value: &Value, wanted: &str) -> bool {
    match value {
        Value::String(text) => text == wanted,
        Value::Bool(value) => wanted.parse() == Ok(*value),
        Value::Number(number) => number.to_string() == wanted,
        _ => false,
    }
}
