//! Reads a JWT and an issuer's keys, and checks one against the other.
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Validation};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::claims::Claims;
use super::signatures;
use crate::credentials::short;
use crate::error::ApiError;

/// Seconds by which the clocks of an issuer and a node may differ.
pub(super) const SKEW_S: u64 = 60;
const ALGORITHMS: [(&str, Algorithm); 4] = [
    ("RS256", Algorithm::RS256),
    ("PS256", Algorithm::PS256),
    ("ES256", Algorithm::ES256),
    ("ES384", Algorithm::ES384),
];

/// Whether a text has the form of a JWT, whose header is a JSON object in base64.
pub(crate) fn is_jwt(text: &str) -> bool {
    text.starts_with("ey") && text.contains('.')
}

/// A public key of an issuer.
pub(super) struct Key {
    id: Option<String>,
    key: DecodingKey,
}

/// Reads a set of keys. Keys for encryption, shared secrets and unknown kinds are left out.
pub(super) fn read_keys(json: &[u8]) -> Result<Vec<Key>, String> {
    #[derive(Deserialize)]
    struct Set {
        keys: Vec<Value>,
    }
    let Set { keys } = serde_json::from_slice(json).map_err(|error| format!("it is no set of keys: {error}"))?;
    let read = |value: Value| {
        let jwk: Jwk = serde_json::from_value(value).ok()?;
        let key = DecodingKey::from_jwk(&jwk).ok()?;
        let signs = jwk.common.public_key_use != Some(PublicKeyUse::Encryption);
        (signs && matches!(key.family(), AlgorithmFamily::Rsa | AlgorithmFamily::Ec))
            .then_some(Key { id: jwk.common.key_id, key })
    };
    let keys = Vec::from_iter(keys.into_iter().filter_map(read));
    if keys.is_empty() { Err("it has no RSA or EC key for signatures".to_owned()) } else { Ok(keys) }
}

/// The parts of a JWT that choose its key. Nothing vouches for them yet.
pub(super) struct Unverified<'a> {
    text: &'a str,
    pub(super) issuer: String,
    algorithm: Algorithm,
    key_id: Option<String>,
}

fn refused(reason: impl std::fmt::Display) -> ApiError {
    ApiError::Unauthorized(format!("the JWT {reason}"))
}

fn decode_part<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&BASE64_URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

impl<'a> Unverified<'a> {
    pub(super) fn read(text: &'a str) -> Result<Self, ApiError> {
        #[derive(Deserialize)]
        struct Header {
            alg: String,
            kid: Option<String>,
        }
        #[derive(Deserialize)]
        struct Payload {
            iss: Option<String>,
        }
        let malformed =
            || refused("is malformed: it needs a header, claims and a signature in base64, with dots between");
        let [header, payload, _] = text.splitn(4, '.').collect::<Vec<_>>()[..] else { return Err(malformed()) };
        let (Header { alg, kid }, Payload { iss }) =
            decode_part(header).zip(decode_part(payload)).ok_or_else(malformed)?;
        let Some(&(_, algorithm)) = ALGORITHMS.iter().find(|(name, _)| *name == alg) else {
            return Err(refused(format!("has the algorithm {:?}; use RS256, PS256, ES256 or ES384", short(&alg))));
        };
        Ok(Self { text, issuer: iss.ok_or_else(|| refused("lacks the claim iss"))?, algorithm, key_id: kid })
    }

    /// Returns `None` if the keys lack that of the JWT.
    pub(super) fn verify(&self, keys: &[Key], issuer: &str, audiences: &[String]) -> Option<Result<Claims, ApiError>> {
        signatures::install();
        let mut validation = Validation::new(self.algorithm);
        (validation.leeway, validation.validate_nbf) = (SKEW_S, true);
        validation.set_required_spec_claims(&["iss", "aud", "sub", "exp"]);
        validation.set_issuer(&[issuer]);
        validation.set_audience(audiences);
        let mut outcome = None;
        for key in keys.iter().filter(|key| self.key_id.is_none() || key.id == self.key_id) {
            match jsonwebtoken::decode::<Claims>(self.text, &key.key, &validation) {
                Ok(data) => return Some(Ok(data.claims)),
                // Several keys may have one id. Without an id, the right key may be a new one.
                Err(error) if *error.kind() == ErrorKind::InvalidSignature => {
                    outcome = self.key_id.as_ref().map(|_| Err(refused("has a wrong signature")));
                }
                Err(error) => return Some(Err(refused(reason(error.kind(), audiences)))),
            }
        }
        outcome
    }
}

/// The library's own texts may quote parts of the JWT.
fn reason(error: &ErrorKind, audiences: &[String]) -> String {
    match error {
        ErrorKind::ExpiredSignature => "has expired".to_owned(),
        ErrorKind::ImmatureSignature => "is not valid yet; check the clocks of the node and the issuer".to_owned(),
        ErrorKind::InvalidAudience => format!("is for another audience; its claim aud must have one of {audiences:?}"),
        ErrorKind::InvalidIssuer => "is from another issuer".to_owned(),
        ErrorKind::MissingRequiredClaim(name) => format!("lacks the claim {name}"),
        _ => "is malformed".to_owned(),
    }
}
