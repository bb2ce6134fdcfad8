//! Entry point for the fuzzer.
use bytes::Bytes;
use http::Response;

use crate::location::Location;
use crate::refusal::Refusal;
use crate::signer::role::read_session;

pub const SEEDS: [&str; 3] = [
    "s3://telemetry/trine/a b/",
    "<Error><Code>PermanentRedirect</Code><Region>eu-west-1</Region></Error>",
    "<AccessKeyId>a</AccessKeyId><SecretAccessKey>b</SecretAccessKey><SessionToken>c</SessionToken>",
];

/// Reads `bytes` as a URL, as the body of a refusal and as the session of a role. Panics only at a bug.
pub fn url_and_refusal(bytes: &[u8]) {
    if let Ok(location) = String::from_utf8_lossy(bytes).parse::<Location>() {
        assert!(object_store::path::Path::parse(&location.folder).is_ok());
        assert_eq!(location.to_string().parse(), Ok(location));
    }
    if let Some(session) = read_session(bytes) {
        assert!(http::HeaderValue::try_from(session.key_id + &session.token.unwrap_or_default()).is_ok());
    }
    let text = Refusal::new(String::new(), true, &Response::new(Bytes::copy_from_slice(bytes))).to_string();
    assert!(text.len() < 300 && !text.contains(char::is_control), "{text:?}");
}
