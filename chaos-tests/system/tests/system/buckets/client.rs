//! The client against real stores: its contract, encryption, and the remedies of wrong settings.
use std::io::{Read, Write};

use trine_bucket::{Bucket, Client, Error, ObjectStoreConfig, Variables};

use super::store::{SECRET, Store};

pub(super) fn bucket(config: &ObjectStoreConfig) -> Bucket {
    let client = Client::new(config, Variables::default(), 0).unwrap().unwrap();
    Bucket::new(&client, client.home().clone()).unwrap()
}

fn put(bucket: &Bucket, key: &str, bytes: &[u8]) -> Result<(), Error> {
    let mut upload = bucket.create(key)?;
    upload.write_all(bytes).unwrap();
    upload.finish()
}

pub(super) fn round_trip(bucket: &Bucket, length: usize) {
    let bytes = &Vec::from_iter(0..251).repeat(length / 251 + 1)[..length];
    put(bucket, "one", bytes).unwrap();
    let mut read = Vec::new();
    bucket.open("one").unwrap().unwrap().read_to_end(&mut read).unwrap();
    assert!(read == bytes, "{length} bytes");
    let listed = bucket.list("").unwrap();
    assert_eq!(Vec::from_iter(listed.iter().map(|entry| (&*entry.name, entry.bytes))), [("one", length as u64)]);
}

#[test]
fn objects_of_each_size_are_written_read_listed_and_removed() {
    let store = Store::start();
    let bucket = bucket(&ObjectStoreConfig { url: format!("{}/a b+é=&", store.config.url), ..store.config.clone() });
    assert_eq!(bucket.list("").unwrap(), []);
    for length in [1, 0, (256 << 10) + 1, 16 << 20, (32 << 20) + 1] {
        round_trip(&bucket, length);
    }
    for _ in 0..2 {
        bucket.remove("one").unwrap();
        assert!(bucket.open("one").unwrap().is_none());
    }
    let names = Vec::from_iter((0..1_010).map(|n| format!("{n:04}")));
    names.iter().for_each(|name| put(&bucket, &format!("many/{name}/a"), b"a").unwrap());
    assert_eq!(Vec::from_iter(bucket.list("many").unwrap().into_iter().map(|entry| entry.name)), names);
}

#[test]
fn the_store_encrypts_with_the_configured_key() {
    let store = Store::secured_minio();
    let with = |encryption: &str, kms_key_id: &str, letter: &str| {
        let key_file = (!letter.is_empty()).then(|| store.file(letter, &format!("{}A=\n", letter.repeat(42))));
        bucket(&ObjectStoreConfig {
            encryption: encryption.into(),
            kms_key_id: kms_key_id.into(),
            customer_key_file: key_file.unwrap_or_default(),
            ..store.config.clone()
        })
    };
    let is_readable_on_disk = |bucket: &Bucket| {
        put(bucket, "one", b"plain text").unwrap();
        let files = crate::backup::files(&store.dir.path().join("data/telemetry"));
        files.iter().flat_map(std::fs::read).any(|bytes| memchr::memmem::find(&bytes, b"plain text").is_some())
    };
    assert!(is_readable_on_disk(&with("", "", "")));
    for bucket in [with("sse-s3", "", ""), with("sse-kms", "own", ""), with("customer-key", "", "B")] {
        round_trip(&bucket, 17 << 20);
        assert!(!is_readable_on_disk(&bucket));
    }
    let errors = [
        with("", "", "").open("one").err(),
        with("customer-key", "", "C").open("one").err(),
        put(&with("sse-kms", "other", ""), "one", b"a").err(),
    ];
    for error in errors.map(Option::unwrap) {
        assert!(error.to_string().contains("encryption"), "{error}");
    }
}

#[test]
fn a_bucket_in_another_region_is_followed() {
    let store = Store::secured_minio();
    round_trip(&bucket(&ObjectStoreConfig { region: "us-west-2".into(), ..store.config.clone() }), 1);
}

#[test]
fn each_wrong_setting_is_named_with_its_remedy() {
    let store = Store::secured_minio();
    let right = || store.config.clone();
    for (config, remedy) in [
        (ObjectStoreConfig { url: "s3://other".into(), ..right() }, "create the bucket"),
        (
            ObjectStoreConfig { access_key_id_file: store.file("other", "unknown"), ..right() },
            "check the access key id",
        ),
        (
            ObjectStoreConfig { secret_access_key_file: store.file("other", "unknown"), ..right() },
            "check the secret access key",
        ),
        (
            ObjectStoreConfig { secret_access_key_file: SECRET.into(), ..right() },
            "secret_access_key_file cannot be read",
        ),
        (ObjectStoreConfig { ca_file: String::new(), ..right() }, "set object_store.ca_file"),
        (ObjectStoreConfig { endpoint: format!("http://{}", store.address), ..right() }, "object_store.endpoint"),
    ] {
        let text = bucket(&config).list("").unwrap_err().to_string();
        assert!(text.contains(remedy) && !text.contains(SECRET), "{remedy}: {text}");
    }
}
