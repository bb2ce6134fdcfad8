//! Sources of credentials. A recorder stands in for the network, so these tests open no socket.
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use http::{Request, Response};

use super::*;
use crate::transport::Exchange;

const STORE: &str = "127.0.0.1:1";
const IDENTITY: &str = "127.0.0.1:2";
/// The variables of all sources at once. `FILE` holds the pod's token.
const ALL: &str = "AWS_ACCESS_KEY_ID=static AWS_SECRET_ACCESS_KEY=hush AZURE_STORAGE_KEY=aHVzaA== \
    AWS_ROLE_ARN=role AWS_WEB_IDENTITY_TOKEN_FILE=FILE AWS_ENDPOINT_URL_STS=http://127.0.0.1:2/sts \
    AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:2/pod AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=FILE \
    AWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:2/ec2/ IDENTITY_ENDPOINT=http://127.0.0.1:2/managed \
    AZURE_CLIENT_ID=client AZURE_TENANT_ID=tenant AZURE_FEDERATED_TOKEN_FILE=FILE AZURE_AUTHORITY_HOST=http://127.0.0.1:2/";
/// Scheme, source, start of the identity service's paths, and a part of the header that the store then gets.
const SOURCES: [(&str, &str, &str, &str); 5] = [
    ("s3", "web-identity", "/sts", "Credential=granted/"),
    ("s3", "container", "/pod", "Credential=granted/"),
    ("s3", "metadata", "/ec2/latest/", "Credential=granted/"),
    ("az", "web-identity", "/tenant/oauth2/", "Bearer granted"),
    ("az", "metadata", "/managed", "Bearer granted"),
];

fn grant(path: &str) -> &'static str {
    match path {
        "/sts" => {
            "<Response><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>granted</AccessKeyId>\
             <SecretAccessKey>a</SecretAccessKey><SessionToken>b</SessionToken><Expiration>2200-01-01T00:00:00Z</Expiration>\
             </Credentials></AssumeRoleWithWebIdentityResult></Response>"
        }
        "/ec2/latest/api/token" | "/ec2/latest/meta-data/iam/security-credentials/" => "word",
        _ => {
            r#"{"AccessKeyId":"granted","SecretAccessKey":"a","Token":"b","Expiration":"2200-01-01T00:00:00Z",
                "access_token":"granted","expires_in":3600,"expires_on":"7258118400"}"#
        }
    }
}

/// Writes two objects. Every server answers with `status`.
fn record(scheme: &str, source: &str, variables: &str, status: u16) -> (Result<(), Error>, Vec<Request<Bytes>>) {
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, "hush").unwrap();
    let variables = pairs(&variables.replace("=FILE", &format!("={}", token.path().display()))).collect();
    let account = if scheme == "az" { "account=own" } else { "" };
    let config = config(&format!("url={scheme}://abc endpoint=http://{STORE} credentials={source} {account}"));
    let requests = Arc::<Mutex<Vec<_>>>::default();
    let recorded = requests.clone();
    let exchange: Exchange = Box::new(move |request, _| {
        let answer = Response::builder().status(status).header("etag", "1").body(grant(request.uri().path()).into());
        recorded.lock().unwrap().push(request);
        Box::pin(std::future::ready(Ok(answer.unwrap())))
    });
    let client = Client::over(&config, variables, 0, || Ok(exchange)).unwrap().unwrap();
    let bucket = Bucket::new(&client, client.home().clone()).unwrap();
    let outcome = put(&bucket, "a", b"a").and_then(|()| put(&bucket, "b", b"b"));
    (outcome, requests.lock().unwrap().clone())
}

#[test]
fn each_source_asks_only_its_own_service_and_keeps_the_answer() {
    let keys = [("s3", "keys", "", "Credential=static/"), ("az", "keys", "", "SharedKey own:")];
    for (scheme, source, path, authorization) in SOURCES.into_iter().chain(keys) {
        let (outcome, requests) = record(scheme, source, ALL, 200);
        outcome.unwrap_or_else(|error| panic!("{scheme} {source}: {error}"));
        let (asked, written) = requests.split_at(requests.len() - 2);
        assert_eq!(asked.is_empty(), path.is_empty(), "{asked:?}");
        for request in asked {
            assert!(request.uri().to_string().starts_with(&format!("http://{IDENTITY}{path}")), "{request:?}");
        }
        for request in written {
            assert_eq!(request.uri().authority().unwrap(), STORE);
            assert!(request.headers()["authorization"].to_str().unwrap().contains(authorization), "{request:?}");
        }
    }
}

#[test]
fn an_incomplete_source_asks_no_other_one() {
    for (scheme, source, missing) in [
        ("s3", "keys", "AWS_ACCESS_KEY_ID"),
        ("s3", "keys", "AWS_SECRET_ACCESS_KEY"),
        ("s3", "web-identity", "AWS_ROLE_ARN"),
        ("s3", "web-identity", "AWS_WEB_IDENTITY_TOKEN_FILE"),
        ("s3", "container", "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
        ("s3", "container", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        ("gs", "keys", "GOOGLE_APPLICATION_CREDENTIALS"),
        ("az", "keys", "AZURE_STORAGE_KEY"),
        ("az", "web-identity", "AZURE_FEDERATED_TOKEN_FILE"),
    ] {
        let (outcome, requests) = record(scheme, source, &ALL.replace(missing, "OTHER"), 200);
        assert!(outcome.unwrap_err().to_string().contains(missing) && requests.is_empty(), "{missing}: {requests:?}");
    }
}

#[test]
fn a_refusal_names_the_identity_service_and_not_the_token() {
    for (scheme, source, ..) in SOURCES {
        let (outcome, requests) = record(scheme, source, ALL, 403);
        let text = outcome.unwrap_err().to_string();
        assert!(text.starts_with(&format!("the identity service {IDENTITY} answered 403")), "{text}");
        assert!(!text.contains("hush") && requests.len() == 1, "{text}: {requests:?}");
    }
}
