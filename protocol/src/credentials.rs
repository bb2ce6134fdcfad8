//! The form of tokens, and the notice before a token or a certificate ends.
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;

/// Time before the end of a certificate or token from which a node warns of it.
pub const EXPIRY_NOTICE_MS: u64 = 14 * 86_400_000;
/// Beginning of each token, so that scanners of source code find those that were committed.
pub const PREFIX: &str = "trine_";
/// Beginning of the value of a login.
pub const LOGIN_PREFIX: &str = "trine_login_";

/// The value by which whoever has the cluster's key gets all rights.
pub fn admin_token_of(cluster_key: &str) -> String {
    let derived = blake3::derive_key("trine 2026 admin token of the cluster key v1", cluster_key.as_bytes());
    format!("{PREFIX}{}", BASE64_URL_SAFE_NO_PAD.encode(derived))
}
