//! The client against a store in memory: its requests, and its failures.
mod clouds;
mod identity;
mod signer;

use std::io::{Read, Write};

use trine_test_kit::mock::reply;
use trine_test_kit::{BucketMock, Mock};

use super::*;
use crate::client::TRANSFER_BYTES;
use crate::connect::RETRIES_MAX;

const KEYS: &str = "AWS_ACCESS_KEY_ID=hush-id AWS_SECRET_ACCESS_KEY=hush-key AWS_SESSION_TOKEN=hush-token";

fn pairs(text: &str) -> impl Iterator<Item = (String, String)> {
    text.split_whitespace().map(|pair| pair.split_once('=').unwrap()).map(|(name, value)| (name.into(), value.into()))
}

/// Takes `key=value` with spaces between them.
fn config(text: &str) -> ObjectStoreConfig {
    let typed = |value: String| value.parse().unwrap_or(toml::Value::String(value));
    toml::Table::from_iter(pairs(text).map(|(key, value)| (key, typed(value)))).try_into().unwrap()
}

fn bucket(server: &Mock, more: &str) -> Bucket {
    let config = config(&format!("url=s3://abc/own credentials=keys endpoint={} {more}", server.url));
    let client = Client::new(&config, pairs(KEYS).collect(), 0).unwrap().unwrap();
    Bucket::new(&client, client.home().clone()).unwrap()
}

fn put(bucket: &Bucket, key: &str, bytes: &[u8]) -> Result<(), Error> {
    let mut upload = bucket.create(key)?;
    upload.write_all(bytes).unwrap();
    upload.finish()
}

#[test]
fn a_wrong_value_is_named_and_not_quoted() {
    for (text, key) in [
        ("endpoint=http://127.0.0.1", "url"),
        ("url=s3://id:hush@abc credentials=keys", "url"),
        ("url=s3://abc", "credentials"),
        ("url=s3://abc credentials=hush", "credentials"),
        ("url=gs://abc credentials=container", "credentials"),
        ("url=az://abc credentials=keys", "account"),
        ("url=s3://abc credentials=keys endpoint=localhost:9000", "endpoint"),
        ("url=s3://abc credentials=keys endpoint=http://localhost:90000", "endpoint"),
        ("url=s3://abc credentials=keys endpoint=http://id:hush@localhost", "endpoint"),
        ("url=s3://abc credentials=keys region=a/b", "region"),
        ("url=s3://abc credentials=keys timeout_s=0", "timeout_s"),
        ("url=s3://abc credentials=container secret_access_key_file=/a", "secret_access_key_file"),
        ("url=s3://abc credentials=keys kms_key_id=a", "kms_key_id"),
        ("url=s3://abc credentials=keys encryption=sse-kms", "kms_key_id"),
        ("url=gs://abc credentials=keys encryption=sse-s3", "encryption"),
        (
            "url=s3://abc credentials=keys encryption=customer-key customer_key_file=/a endpoint=http://localhost",
            "endpoint",
        ),
    ] {
        let error = config(text).check().unwrap_err();
        assert!(error.key == key && !error.reason.contains("hush"), "{text}: {error}");
    }
    assert!(Client::new(&config(""), Variables::default(), 0).unwrap().is_none());
}

#[test]
fn an_object_travels_in_bounded_requests() {
    let store = BucketMock::start();
    for (length, writes, reads) in
        [(0, 1, 1), (256 << 10, 1, 1), (TRANSFER_BYTES, 1, 5), (TRANSFER_BYTES + (1 << 20), 4, 6)]
    {
        let bucket = bucket(&store.server, "");
        let bytes = &Vec::from_iter(0..251).repeat(length / 251 + 1)[..length];
        put(&bucket, "a", bytes).unwrap();
        let mut read = Vec::new();
        bucket.open("a").unwrap().unwrap().read_to_end(&mut read).unwrap();
        assert!(read == bytes, "{length}");
        assert_eq!(
            [Operation::Write, Operation::Read].map(|kind| bucket.client().count(kind).requests),
            [writes, reads]
        );
    }
}

#[test]
fn an_unfinished_upload_leaves_nothing() {
    let store = BucketMock::start();
    let mut upload = bucket(&store.server, "").create("a").unwrap();
    upload.write_all(&vec![0; TRANSFER_BYTES + 1]).unwrap();
    assert_eq!(store.state().uploads.len(), 1);
    drop(upload);
    let state = store.state();
    assert!(state.uploads.is_empty() && state.objects.is_empty());
}

#[test]
fn a_read_never_mixes_two_versions() {
    let store = BucketMock::start();
    let bucket = bucket(&store.server, "");
    for later_bytes in [1 << 20, 1] {
        put(&bucket, "a", &vec![1; 1 << 20]).unwrap();
        let mut download = bucket.open("a").unwrap().unwrap();
        put(&bucket, "a", &vec![2; later_bytes]).unwrap();
        assert!(matches!(download.read_to_end(&mut Vec::new()).unwrap_err().downcast(), Ok(Error::Replaced)));
    }
}

#[test]
fn a_listing_has_all_pages_of_its_own_folder_or_fails() {
    let store = BucketMock::start();
    let bucket = bucket(&store.server, "");
    let others = ["/abc/own/", "/abc/own/sub/a", "/abc/own/sub/b", "/abc/owner"].map(str::to_owned);
    let keys = (0..1_500).map(|n| format!("/abc/own/{n:04}")).chain(others);
    store.state().objects.extend(keys.map(|key| (key, Default::default())));
    let entries = bucket.list("").unwrap();
    assert_eq!((entries.len(), &entries[1_500]), (1_501, &Entry { name: "sub".into(), bytes: 0, modified: None }));
    store.fail(1..2, 403, "AccessDenied");
    assert!(bucket.list("").is_err());
    assert!(bucket.open("../owner").is_err());
}

#[test]
fn only_transient_failures_are_retried_and_only_the_store_can_say_that_an_object_is_absent() {
    let store = BucketMock::start();
    for (count, status, code, requests, remedy) in [
        (2, 503, "SlowDown", 3, ""),
        (99, 502, "", RETRIES_MAX + 1, "try again later"),
        (99, 404, "NoSuchBucket", 1, "create the bucket"),
        (99, 404, "", 1, "object_store.endpoint"),
        (99, 403, "AccessDenied", 1, "allow these credentials"),
    ] {
        let bucket = bucket(&store.server, "timeout_s=600");
        store.fail(0..count, status, code);
        match bucket.open("a") {
            Ok(found) => assert!(found.is_none() && remedy.is_empty(), "{status} {code}"),
            Err(error) => assert!(!remedy.is_empty() && error.to_string().contains(remedy), "{error}"),
        }
        assert_eq!(bucket.client().count(Operation::Read).requests, requests as u64, "{status} {code}");
    }
}

#[test]
fn a_silent_store_a_web_page_and_a_redirect_are_errors() {
    let elsewhere = BucketMock::start();
    let to = elsewhere.server.url.clone();
    for (server, more, text) in [
        (Mock::start_at(trine_test_kit::own_address(), |_| std::future::pending()), "timeout_s=1", "cannot be reached"),
        (Mock::start(|_| reply(200, &[("content-type", "text/html")], "<html></html>")), "", "web console"),
        (Mock::start(move |_| reply(307, &[("location", &to)], "")), "", "307"),
    ] {
        let error = bucket(&server, more).list("").unwrap_err();
        assert!(error.to_string().contains(text), "{error}");
    }
    assert!(elsewhere.server.requests().is_empty());
}

#[test]
fn an_error_keeps_no_secret_that_the_store_repeats() {
    let server = Mock::start(|request| {
        reply(
            403,
            &[],
            format!("<Error><Code>SignatureDoesNotMatch</Code><Request>{:?}</Request></Error>", request.headers),
        )
    });
    let bucket = bucket(&server, "");
    let errors =
        [put(&bucket, "a", b"a").err(), bucket.list("").err(), bucket.open("a").err(), bucket.remove("a").err()];
    assert_eq!(server.requests()[0].header("x-amz-security-token"), "hush-token");
    for error in errors.map(Option::unwrap) {
        assert!(
            matches!(error, Error::Refused(_)) && !format!("{error} {error:?} {bucket:?}").contains("hush"),
            "{error}"
        );
    }
}

#[test]
fn a_changed_key_file_applies_at_once_in_each_form_that_editors_save() {
    let (store, dir) = (BucketMock::start(), tempfile::tempdir().unwrap());
    let file = dir.path().join("id");
    let bucket = bucket(&store.server, &format!("access_key_id_file={}", file.display()));
    assert!(matches!(bucket.list(""), Err(Error::KeyFile { key: "access_key_id_file", .. })));
    for (saved, id) in [(&b"a"[..], "a"), (b"\xef\xbb\xbfb\r\n", "b"), (b"\xff\xfec\0\r\0\n\0", "c")] {
        std::fs::write(&file, saved).unwrap();
        bucket.list("").unwrap();
        assert!(store.server.requests().pop().unwrap().header("authorization").contains(&format!("Credential={id}/")));
    }
    for saved in ["", "[default]\nid = a"] {
        std::fs::write(&file, saved).unwrap();
        assert!(matches!(bucket.list(""), Err(Error::BadKey { .. })));
    }
}
