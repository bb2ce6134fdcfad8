//! An issuer in memory, and a node that trusts it.
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use async_trait::async_trait;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use bytes::Bytes;
use http::{Request, Response};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};
use trine_api::credentials::{AccessMode, AccessTable, Grant, Right};
use trine_api::identity::{IssuerClient, IssuerConfig, Issuers};

use crate::access::table;
use crate::client::Client;

pub(crate) const URL: &str = "https://id.example.org";

pub(crate) struct Key {
    pub(crate) id: &'static str,
    pair: EcdsaKeyPair,
}

impl Key {
    pub(crate) fn new(id: &'static str) -> Self {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).unwrap();
        Self { id, pair: EcdsaKeyPair::from_pkcs8(algorithm, document.as_ref(), &random).unwrap() }
    }

    pub(crate) fn public(&self) -> Value {
        let (x, y) = self.pair.public_key().as_ref()[1..].split_at(32);
        json!({"kty": "EC", "crv": "P-256", "kid": self.id, "x": BASE64.encode(x), "y": BASE64.encode(y)})
    }

    /// A valid JWT with some claims changed. A claim that is null is left out.
    pub(crate) fn jwt(&self, changes: Value) -> String {
        self.jwt_with(&json!({"alg": "ES256", "kid": self.id}), changes)
    }

    pub(crate) fn jwt_with(&self, header: &Value, mut changes: Value) -> String {
        let mut claims = json!({"iss": URL, "aud": "trine", "sub": "u1", "exp": now_s() + 600, "groups": ["read"]});
        let all = claims.as_object_mut().unwrap();
        all.append(changes.as_object_mut().unwrap());
        all.retain(|_, value| !value.is_null());
        let text = [header, &claims].map(|part| BASE64.encode(part.to_string())).join(".");
        format!("{text}.{}", BASE64.encode(self.pair.sign(&SystemRandom::new(), text.as_bytes()).unwrap()))
    }
}

/// The library compares with the real clock.
pub(crate) fn now_s() -> i64 {
    trine_test_kit::now_ms() / 1000
}

#[derive(Default)]
pub(crate) struct Issuer {
    pub(crate) keys: Mutex<Vec<Value>>,
    pub(crate) is_down: AtomicBool,
    pub(crate) key_fetches: AtomicUsize,
}

#[async_trait]
impl IssuerClient for Issuer {
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        if self.is_down.load(Ordering::SeqCst) {
            return Err("connection refused".to_owned());
        }
        let body = match request.uri().to_string().strip_prefix(URL).unwrap() {
            "/keys" => {
                self.key_fetches.fetch_add(1, Ordering::SeqCst);
                json!({"keys": *self.keys.lock().unwrap()})
            }
            _ => json!({"issuer": URL, "jwks_uri": format!("{URL}/keys")}),
        };
        Ok(Response::new(body.to_string().into()))
    }
}

/// A grant for the tenant `a`.
pub(crate) fn grant(claims: &[(&str, &str)], scopes: u8) -> Grant {
    let claims = claims.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    Grant {
        issuer: "company".to_owned(),
        claims,
        right: Right { scopes, tenants: ["a".to_owned()].into(), only: None },
    }
}

/// Requires credentials. Each group has the scope of its name.
pub(crate) fn with_grants() -> AccessTable {
    let grants = trine_api::credentials::SCOPES.map(|(name, bit)| grant(&[("groups", name)], bit));
    AccessTable { grants: grants.into(), ..table(AccessMode::Required) }
}

pub(crate) fn trusting(key: &Key) -> (Client, Arc<Issuer>) {
    let (client, issuer) = (Client::new(), Arc::new(Issuer { keys: vec![key.public()].into(), ..Issuer::default() }));
    let (name, url, audiences) = ("company".to_owned(), Some(URL.to_owned()), vec!["trine".to_owned()]);
    client.api.set_issuers(Issuers::new(vec![IssuerConfig { name, url, audiences, client: issuer.clone() }], None));
    client.api.set_access(with_grants());
    (client, issuer)
}
