//! The requests for one bucket of S3: their checksum, their region and their signature.
use std::sync::{Arc, Mutex, PoisonError};

use async_trait::async_trait;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{Method, Request, Response};
use md5::{Digest, Md5};
use object_store::aws::{AwsAuthorizer, AwsCredential, AwsCredentialProvider};
use object_store::client::HttpRequestBody;

use crate::error::Error;
use crate::transport::{Route, Transport};

const KMS_KEY: &str = "x-amz-server-side-encryption-aws-kms-key-id";

/// Takes unsigned requests for the configured region.
pub(crate) struct S3Route {
    pub(crate) transport: Arc<Transport>,
    pub(crate) credentials: AwsCredentialProvider,
    pub(crate) bucket: String,
    /// Whether `object_store.url` names the bucket.
    pub(crate) is_home: bool,
    pub(crate) configured_region: String,
    /// The region in which the bucket has last answered.
    pub(crate) region: Mutex<String>,
}

#[async_trait]
impl Route for S3Route {
    async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        // Object Lock demands a checksum of each object and part. Many compatible stores know no other one than this.
        if request.method() == Method::PUT && !request.headers().contains_key("x-amz-copy-source") {
            let checksum = BASE64_STANDARD.encode(Md5::digest(request.body()));
            request.headers_mut().insert("content-md5", checksum.parse().map_err(Error::unexpected)?);
        }
        let region = self.region.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let outcome = self.send_in(&region, request.clone()).await;
        let Err(Error::Refused(refusal)) = &outcome else { return outcome };
        let Some(named) = refusal.expected_region().filter(|named| *named != region) else { return outcome };
        let outcome = self.send_in(named, request).await;
        if outcome.as_ref().err().is_none_or(Error::is_absent) {
            named.clone_into(&mut self.region.lock().unwrap_or_else(PoisonError::into_inner));
        }
        outcome
    }
}

impl S3Route {
    async fn send_in(&self, region: &str, mut request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        let host = request.uri().host().filter(|_| region != self.configured_region).unwrap_or_default();
        if let Some(moved) = moved_host(host, &self.configured_region, region) {
            let url = request.uri().to_string().replacen(host, &moved, 1);
            *request.uri_mut() = url.parse().map_err(Error::unexpected)?;
        }
        let key = request.headers().get(KMS_KEY).and_then(|key| key.to_str().ok());
        if !self.is_home && key.is_some_and(|key| !has_key(region, key, &self.configured_region)) {
            // Without both headers, the bucket's default applies.
            request.headers_mut().remove(KMS_KEY);
            request.headers_mut().remove("x-amz-server-side-encryption");
        }
        let credential = self.credentials.get_credential().await?;
        sign(&mut request, &credential, "s3", region)?;
        self.transport.send_to_bucket(&self.bucket, request).await
    }
}

/// Adds Amazon's signature of version 4. It covers the body, and the headers that the request has now.
pub(crate) fn sign(
    request: &mut Request<Bytes>,
    credential: &AwsCredential,
    service: &str,
    region: &str,
) -> Result<(), Error> {
    let mut signed = request.clone().map(HttpRequestBody::from);
    AwsAuthorizer::new(credential, service, region).try_authorize(&mut signed, None)?;
    *request.headers_mut() = signed.into_parts().0.headers;
    // A sensitive header follows no redirect to another host.
    for name in [AUTHORIZATION.as_str(), "x-amz-security-token"] {
        if let Some(value) = request.headers_mut().get_mut(name) {
            value.set_sensitive(true);
        }
    }
    Ok(())
}

/// Returns the name of an endpoint of AWS in another region. Any other server stays, whatever it answers.
fn moved_host(host: &str, from: &str, to: &str) -> Option<String> {
    let domain = [".amazonaws.com", ".amazonaws.com.cn"].into_iter().find(|domain| host.ends_with(domain))?;
    let service = host.strip_suffix(domain)?;
    let is_global = service == "s3" || service.ends_with(".s3");
    let service = if is_global { service } else { service.strip_suffix(from)?.strip_suffix(['.', '-'])? };
    Some(format!("{service}.{to}{domain}"))
}

/// Whether a region can know a key of KMS. An alias and the id of a multi-region key name a key in each region.
fn has_key(region: &str, key: &str, configured_region: &str) -> bool {
    let key_region = key.split(':').nth(3).filter(|named| !named.is_empty()).unwrap_or(configured_region);
    key.starts_with("alias/") || key.starts_with("mrk-") || key_region == region
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_endpoints_of_aws_change_with_the_region() {
        for (host, moved) in [
            ("abc.s3.eu-west-1.amazonaws.com", Some("abc.s3.us-east-2.amazonaws.com")),
            ("s3-eu-west-1.amazonaws.com", Some("s3.us-east-2.amazonaws.com")),
            ("eu-west-1.s3.dualstack.eu-west-1.amazonaws.com", Some("eu-west-1.s3.dualstack.us-east-2.amazonaws.com")),
            ("abc.s3.amazonaws.com", Some("abc.s3.us-east-2.amazonaws.com")),
            ("s3.eu-west-1.amazonaws.com.cn", Some("s3.us-east-2.amazonaws.com.cn")),
            ("bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com", None),
            ("s3.eu-west-1.example.com", None),
        ] {
            assert_eq!(moved_host(host, "eu-west-1", "us-east-2").as_deref(), moved, "{host}");
        }
    }
}
