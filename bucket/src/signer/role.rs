//! The credentials of a role that other credentials assume. `object_store` has no provider for that.
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::Request;
use http::header::CONTENT_TYPE;
use object_store::CredentialProvider;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use tokio::sync::Mutex;
use tokio::time::Instant;
use trine_collect::config::identity::Sigv4;

use crate::config::is_word;
use crate::credentials::IdentityRoute;
use crate::error::Error;
use crate::s3;
use crate::transport::Route;

/// Length of a session. Every role allows it.
const SESSION_S: u64 = 15 * 60;
/// Leaves five minutes, as the other providers do.
const RENEW_AFTER: Duration = Duration::from_secs(SESSION_S - 5 * 60);

pub(super) struct Role {
    base: AwsCredentialProvider,
    /// The unsigned call of `AssumeRole`.
    request: Request<Bytes>,
    region: String,
    route: IdentityRoute,
    /// The credentials, and the time of their request.
    session: Mutex<Option<(Arc<AwsCredential>, Instant)>>,
}

impl Role {
    pub(super) fn new(
        section: &Sigv4,
        base: AwsCredentialProvider,
        sts: &str,
        region: &str,
        route: IdentityRoute,
    ) -> Result<Self, Error> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.append_pair("Action", "AssumeRole").append_pair("Version", "2011-06-15");
        form.append_pair("RoleArn", &section.role_arn).append_pair("DurationSeconds", &SESSION_S.to_string());
        form.append_pair("RoleSessionName", super::given(&section.session_name).unwrap_or("trine"));
        form.extend_pairs(super::given(section.external_id.expose()).map(|id| ("ExternalId", id)));
        for (number, (key, value)) in (1..).zip(&section.tags) {
            form.append_pair(&format!("Tags.member.{number}.Key"), key);
            form.append_pair(&format!("Tags.member.{number}.Value"), value);
        }
        let request = Request::post(sts).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let request = request.body(Bytes::from(form.finish())).map_err(Error::unexpected)?;
        Ok(Self { base, request, region: region.to_owned(), route, session: Mutex::default() })
    }

    async fn assume(&self) -> Result<AwsCredential, Error> {
        let base = self.base.get_credential().await?;
        let mut request = self.request.clone();
        s3::sign(&mut request, &base, "sts", &self.region)?;
        let answer = self.route.send(request).await?;
        read_session(answer.body()).ok_or_else(|| Error::unexpected("the answer to AssumeRole has no credentials"))
    }
}

impl fmt::Debug for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Role")
    }
}

#[async_trait]
impl CredentialProvider for Role {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut session = self.session.lock().await;
        if let Some((credential, _)) = session.as_ref().filter(|(_, began)| began.elapsed() < RENEW_AFTER) {
            return Ok(credential.clone());
        }
        let began = Instant::now();
        let credential = Arc::new(self.assume().await.map_err(Error::into_foreign)?);
        *session = Some((credential.clone(), began));
        Ok(credential)
    }
}

/// Reads the answer to `AssumeRole`. Its values have no characters that XML escapes.
pub(crate) fn read_session(body: &[u8]) -> Option<AwsCredential> {
    let text = str::from_utf8(body).ok()?;
    let value = |tag: &str| {
        let value = text.split_once(tag)?.1.split_once('<')?.0.trim();
        is_word(value).then(|| value.to_owned())
    };
    Some(AwsCredential {
        key_id: value("<AccessKeyId>")?,
        secret_key: value("<SecretAccessKey>")?,
        token: Some(value("<SessionToken>")?),
    })
}
