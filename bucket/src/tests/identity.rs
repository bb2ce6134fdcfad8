//! Sources of credentials. A recorder stands in for the network, or a mock on loopback for the identity service.
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use http::{Request, Response};
use object_store::aws::AmazonS3ConfigKey;

use super::*;
use crate::credentials::{AwsSource, IdentityRoute};
use crate::transport::{Exchange, Transport};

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

pub(super) fn grant(path: &str) -> &'static str {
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

#[test]
fn the_source_container_takes_the_path_of_ecs() {
    let settings = |variables: &str| {
        let variables: Variables = pairs(variables).collect();
        let settings = AwsSource::Container.settings(&variables).ok()?;
        Some((settings[0].0, settings[0].1?.to_owned()))
    };
    let path = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI=/v2/credentials/a";
    assert_eq!(settings(path), Some((AmazonS3ConfigKey::ContainerCredentialsRelativeUri, "/v2/credentials/a".into())));
    assert_eq!(settings(&format!("{ALL} {path}")).unwrap().0, AmazonS3ConfigKey::ContainerCredentialsFullUri);
    assert_eq!(settings(&path.replace("=/", "=")), None);
}

/// Grants credentials that need a renewal at once. The requests with these numbers get the error `code`.
fn failing_sts(failing: std::ops::Range<usize>, code: &'static str) -> (IdentityRoute, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = count.clone();
    let exchange: Exchange = Box::new(move |_, _| {
        let (status, body) = if failing.contains(&counted.fetch_add(1, Ordering::Relaxed)) {
            (400, format!("<Code>{code}</Code>"))
        } else {
            (200, grant("/sts").replace("2200", "2000"))
        };
        Box::pin(std::future::ready(Ok(Response::builder().status(status).body(body.into()).unwrap())))
    });
    (IdentityRoute { transport: Arc::new(Transport::new(exchange, Duration::from_secs(1))), scope: None }, count)
}

#[tokio::test(start_paused = true)]
async fn old_credentials_bridge_only_a_passing_failure_and_only_for_minutes() {
    let token = tempfile::NamedTempFile::new().unwrap();
    let variables: Variables = pairs(&ALL.replace("=FILE", &format!("={}", token.path().display()))).collect();
    for (code, is_bridged) in [("IDPCommunicationError", true), ("ExpiredTokenException", false)] {
        let (route, count) = failing_sts(1..99, code);
        let provider = AwsSource::WebIdentity { sts: "http://127.0.0.1:2/sts" }.provider(&variables, route).unwrap();
        provider.get_credential().await.unwrap();
        for _ in 0..2 {
            assert_eq!(provider.get_credential().await.is_ok(), is_bridged, "{code}");
        }
        assert_eq!(count.load(Ordering::Relaxed), if is_bridged { 2 } else { 3 });
        tokio::time::advance(Duration::from_secs(5 * 60)).await;
        assert!(provider.get_credential().await.is_err());
    }
}

#[test]
fn a_passing_failure_of_sts_is_retried() {
    let (store, token) = (BucketMock::start(), tempfile::NamedTempFile::new().unwrap());
    for (code, requests) in [("IDPCommunicationError", 2), ("Throttling", 2), ("InvalidIdentityToken", 1)] {
        let count = AtomicUsize::new(0);
        let sts = Mock::start(move |_| match count.fetch_add(1, Ordering::Relaxed) {
            0 => reply(400, &[], format!("<ErrorResponse><Error><Code>{code}</Code></Error></ErrorResponse>")),
            _ => reply(200, &[], grant("/sts")),
        });
        let variables = ALL.replace("=FILE", &format!("={}", token.path().display()));
        let variables = pairs(&variables.replace("http://127.0.0.1:2", &sts.url)).collect();
        let config = config(&format!("url=s3://abc credentials=web-identity endpoint={}", store.server.url));
        let client = Client::new(&config, variables, 0).unwrap().unwrap();
        let outcome = put(&Bucket::new(&client, client.home().clone()).unwrap(), "a", b"a");
        assert_eq!((outcome.is_ok(), sts.requests().len()), (requests == 2, requests), "{code}: {outcome:?}");
    }
}
