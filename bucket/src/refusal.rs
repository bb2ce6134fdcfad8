//! The answer to a refused request, reduced to its status and code.
//!
//! The rest of a body is never kept. S3 repeats the signed headers there, with session token and customer key.
use std::fmt;

use bytes::Bytes;
use http::{Response, StatusCode};

use crate::location::is_label;

/// Bytes of a body that are searched for the code.
const SEARCHED_BYTES_MAX: usize = 16 << 10;

/// Codes of passing failures, whatever their status. Amazon's STS sends its own with 400.
const TRANSIENT_CODES: [&str; 15] = [
    "BadDigest",
    "IDPCommunicationError",
    "InternalError",
    "InvalidBlockList",
    "KMS.ThrottlingException",
    // An upload is gone if the answer to its completion was lost.
    "NoSuchUpload",
    "OperationAborted",
    "RequestLimitExceeded",
    "RequestTimeout",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
    "TooManyRequestsException",
    "XAmzContentSHA256Mismatch",
    "temporarily_unavailable",
];

/// A server's refusal.
#[derive(Clone, Debug)]
pub struct Refusal {
    server: String,
    /// Whether the server is the store, and not an identity service.
    is_store: bool,
    pub(crate) status: StatusCode,
    /// The protocol's name of the error, such as `NoSuchBucket`.
    code: Option<String>,
    /// The region that the store expects.
    region: Option<String>,
}

impl Refusal {
    pub(crate) fn new(server: String, is_store: bool, answer: &Response<Bytes>) -> Self {
        let body = String::from_utf8_lossy(&answer.body()[..answer.body().len().min(SEARCHED_BYTES_MAX)]);
        let between = |start: &str, end: char| Some(body.split_once(start)?.1.split_once(end)?.0);
        let header = |name: &str| answer.headers().get(name)?.to_str().ok();
        // MinIO has codes such as `kms:KeyNotFound`.
        let safe = |text: Option<&str>| text.filter(|text| text.splitn(2, ':').all(is_label)).map(str::to_owned);
        Self {
            server,
            is_store,
            status: answer.status(),
            code: safe(header("x-ms-error-code").or(between("<Code>", '<')).or(between("\"error\":\"", '"'))),
            region: safe(header("x-amz-bucket-region").or(between("<Region>", '<'))),
        }
    }

    pub(crate) fn is_transient(&self) -> bool {
        matches!(self.status.as_u16(), 408 | 429 | 500 | 502..=504)
            // The identity service of an Azure machine answers so while it is updated.
            || (!self.is_store && self.status == StatusCode::GONE)
            || self.code.as_deref().is_some_and(|code| TRANSIENT_CODES.contains(&code))
    }

    /// The region that the store names in a refusal that may be about the region. It fits into a host name.
    pub(crate) fn expected_region(&self) -> Option<&str> {
        let region = self.region.as_deref().filter(|region| !region.contains(['.', ':']))?;
        (self.is_store && matches!(self.status.as_u16(), 301 | 307 | 400)).then_some(region)
    }

    pub(crate) fn may_concern_one_object(&self) -> bool {
        self.is_store && self.code.is_some() && matches!(self.status.as_u16(), 400 | 403 | 409) && !self.is_transient()
    }

    pub(crate) fn is_absent(&self) -> bool {
        self.is_store && matches!(self.code.as_deref(), Some("NoSuchKey" | "BlobNotFound"))
    }

    fn remedy(&self) -> String {
        let text = match (self.status.as_u16(), self.code.as_deref().unwrap_or_default()) {
            _ if self.is_transient() => "the server is overloaded or down, so try again later",
            (_, "invalid_client" | "InvalidClientTokenId" | "SignatureDoesNotMatch") if !self.is_store => {
                "check the credentials"
            }
            _ if !self.is_store => "check that the role trusts this workload's identity",
            (_, "NoSuchBucket" | "ContainerNotFound") => "create the bucket, or correct its name",
            (_, "NoSuchKey") => "take the bucket out of object_store.endpoint",
            (_, "InvalidAccessKeyId") => "check the access key id",
            (_, "SignatureDoesNotMatch") => "check the secret access key",
            (_, "RequestTimeTooSkewed") => "correct this node's clock",
            (401, _) | (_, "AuthenticationFailed" | "AuthorizationFailure" | "ExpiredToken" | "InvalidToken") => {
                "check the credentials"
            }
            (
                _,
                "AuthorizationHeaderMalformed"
                | "PermanentRedirect"
                | "IllegalLocationConstraintException"
                | "InvalidRegion",
            ) => {
                // A change of the region alone would cut the other buckets off.
                return match &self.region {
                    Some(region) => format!("object_store.endpoint does not serve the bucket's region {region}"),
                    None => {
                        "choose a bucket in object_store.region, because the store names no other region".to_owned()
                    }
                };
            }
            (_, "InvalidObjectState" | "BlobArchived") => {
                "restore the object, and remove the bucket's rule that archives it"
            }
            (507, _) | (_, "QuotaExceeded" | "XMinioAdminBucketQuotaExceeded") => "make room in the bucket",
            (413, _) => "let the proxy before the store pass bodies of 16 MiB",
            (403, _) => {
                "allow these credentials to list, read, write and delete in the folder, and to use its encryption key"
            }
            (_, "") => "check that object_store.endpoint is the store's API, and not its web console or another server",
            _ => "check object_store.endpoint and object_store.encryption",
        };
        text.to_owned()
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let role = if self.is_store { "" } else { "the identity service " };
        let reason =
            if self.status.is_success() { Some("in another protocol") } else { self.status.canonical_reason() };
        let code = self.code.as_deref().or(reason).unwrap_or_default();
        write!(f, "{role}{} answered {} {code}; {}", self.server, self.status.as_u16(), self.remedy())
    }
}
