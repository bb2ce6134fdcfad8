//! Buckets as the clouds have them: in other regions, locked, and with versions.
use super::*;

fn other(home: &Bucket) -> Bucket {
    Bucket::new(home.client(), "s3://other/own".parse().unwrap()).unwrap()
}

/// Serves the bucket `other` only in `us-east-2`.
fn store_with_two_regions(status: u16, code: &'static str) -> BucketMock {
    let store = BucketMock::start();
    store.state().fault = Some(Box::new(move |request| {
        let region = if request.path.starts_with("/other") { "us-east-2" } else { "eu-west-1" };
        let is_right = request.header("authorization").contains(&format!("/{region}/s3/"));
        (!is_right).then(|| reply(status, &[("x-amz-bucket-region", region)], format!("<Code>{code}</Code>")))
    }));
    store
}

#[test]
fn each_bucket_learns_its_own_region_once() {
    for (status, code) in
        [(301, "PermanentRedirect"), (307, "TemporaryRedirect"), (400, "AuthorizationHeaderMalformed")]
    {
        let store = store_with_two_regions(status, code);
        let home = bucket(&store.server, "region=eu-west-1");
        for bucket in [&other(&home), &home, &other(&home)] {
            put(bucket, "a", b"a").unwrap();
            assert_eq!(bucket.list("").unwrap().len(), 1);
        }
        assert_eq!(store.server.requests().len(), 7, "{code}");
    }
}

#[test]
fn a_server_that_lacks_the_named_region_is_asked_twice_and_no_more() {
    let server = Mock::start(|_| reply(301, &[("x-amz-bucket-region", "us-east-2")], "<Code>PermanentRedirect</Code>"));
    let error = bucket(&server, "").list("").unwrap_err();
    assert!(error.to_string().ends_with("does not serve the bucket's region us-east-2"), "{error}");
    assert_eq!(server.requests().len(), 2);
}

#[test]
fn a_key_of_kms_goes_only_to_regions_that_can_have_it() {
    for (key, applies) in [
        ("arn:aws:kms:eu-west-1:1:key/a", false),
        ("1234abcd", false),
        ("arn:aws:kms:us-east-2:1:key/a", true),
        ("alias/trine", true),
        ("mrk-1234abcd", true),
    ] {
        let store = store_with_two_regions(301, "PermanentRedirect");
        let home = bucket(&store.server, &format!("region=eu-west-1 encryption=sse-kms kms_key_id={key}"));
        for (bucket, applies) in [(&home, true), (&other(&home), applies)] {
            put(bucket, "a", b"a").unwrap();
            let request = store.server.requests().pop().unwrap();
            let sent = ["", "-aws-kms-key-id"].map(|end| request.header(&format!("x-amz-server-side-encryption{end}")));
            assert_eq!(sent, if applies { ["aws:kms", key] } else { ["", ""] }, "{key}");
        }
    }
}

#[test]
fn each_object_and_each_part_has_a_signed_checksum() {
    let store = BucketMock::start();
    store.state().fault = Some(Box::new(|request| {
        let has_checksum = request.header("authorization").contains("content-md5");
        (request.method == "PUT" && !has_checksum).then(|| reply(400, &[], "<Code>InvalidRequest</Code>"))
    }));
    let bucket = bucket(&store.server, "");
    put(&bucket, "a", b"abc").unwrap();
    // From RFC 1321.
    assert_eq!(store.server.requests()[0].header("content-md5"), "kAFQmDzST7DWlj99KOF/cg==");
    put(&bucket, "b", &vec![0; TRANSFER_BYTES + 1]).unwrap();
}

#[test]
fn versions_and_soft_deletion_are_noticed_for_each_bucket() {
    for (header, body, keeps) in [
        (("x-amz-version-id", "null"), "", false),
        (("x-amz-version-id", "3HL4"), "", true),
        (("x-amz-delete-marker", "true"), "", true),
        (("x-ms-version-id", "2026-01-01"), "", true),
        (("x-ms-version", "2023-11-03"), "x-ms-delete-type-permanent: true", false),
        (("x-ms-version", "2023-11-03"), "x-ms-delete-type-permanent: false", true),
    ] {
        let server = Mock::start(move |_| reply(200, &[header], body));
        let home = bucket(&server, "");
        home.remove("a").unwrap();
        assert_eq!((home.keeps_deleted(), other(&home).keeps_deleted()), (keeps, false), "{header:?} {body}");
    }
    let google = Client::new(&config("url=gs://abc credentials=keys"), Variables::default(), 0).unwrap().unwrap();
    assert!(Bucket::new(&google, google.home().clone()).unwrap().keeps_deleted());
}
