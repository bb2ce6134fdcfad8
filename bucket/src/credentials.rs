//! The identities of AWS and Azure, for buckets and for signed requests.
//!
//! `object_store` falls back to the metadata address if a source of credentials is incomplete. So each source here is
//! either whole, or fails. Its providers are private, so each is taken from a client that never sends a request.
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, Response};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredentialProvider};
use object_store::azure::{AzureCredentialProvider, MicrosoftAzureBuilder};
use object_store::{CredentialProvider, RetryConfig};
use tokio::sync::Mutex;
use tokio::time::Instant;

use crate::error::Error;
use crate::secrets::Variables;
use crate::transport::{Link, Operation, Route, Transport};

/// The providers renew credentials five minutes before their end, so the last ones outlive a failure by this time.
const GRACE: Duration = Duration::from_secs(4 * 60);
/// Time after a failure in which requests do not wait for the identity service.
const PAUSE: Duration = Duration::from_secs(20);
const UNUSED_BUCKET: &str = "unused";

pub(crate) const ECS_VARIABLE: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
pub(crate) const EKS_VARIABLE: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";

pub(crate) enum AwsSource<'a> {
    Keys { id: &'a str, key: &'a str, token: Option<&'a str> },
    WebIdentity { sts: &'a str },
    Container,
    Metadata,
}

pub(crate) enum AzureSource<'a> {
    Secret { client: &'a str, tenant: &'a str, secret: &'a str },
    Workload { client: &'a str, tenant: &'a str, token_file: &'a str },
    Managed { client: Option<&'a str> },
}

impl<'a> AwsSource<'a> {
    /// The provider retries nothing, because its caller retries the request that it signs.
    pub(crate) fn provider(
        self,
        variables: &'a Variables,
        route: IdentityRoute,
    ) -> Result<AwsCredentialProvider, Error> {
        let mut builder = AmazonS3Builder::new()
            .with_bucket_name(UNUSED_BUCKET)
            .with_http_connector(Link::new(route))
            .with_retry(no_retry());
        for (key, value) in self.settings(variables)? {
            if let Some(value) = value {
                builder = builder.with_config(key, value);
            }
        }
        Ok(Arc::new(Lasting::new(builder.build()?.credentials().clone())))
    }

    pub(crate) fn settings(self, variables: &'a Variables) -> Result<Vec<(AmazonS3ConfigKey, Option<&'a str>)>, Error> {
        use AmazonS3ConfigKey as Key;
        let required = |name| variables.require(name).map(Some);
        Ok(match self {
            Self::Keys { id, key, token } => {
                vec![(Key::AccessKeyId, Some(id)), (Key::SecretAccessKey, Some(key)), (Key::Token, token)]
            }
            Self::WebIdentity { sts } => vec![
                (Key::RoleArn, required("AWS_ROLE_ARN")?),
                (Key::WebIdentityTokenFile, required("AWS_WEB_IDENTITY_TOKEN_FILE")?),
                (Key::RoleSessionName, variables.get("AWS_ROLE_SESSION_NAME").or(Some("trine"))),
                (Key::StsEndpoint, Some(sts)),
            ],
            Self::Container => match (variables.get(EKS_VARIABLE), variables.get(ECS_VARIABLE)) {
                (Some(url), _) => vec![
                    (Key::ContainerCredentialsFullUri, Some(url)),
                    (Key::ContainerAuthorizationTokenFile, required("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?),
                ],
                // The text follows the address of ECS's agent, so any other start would change the host.
                (None, Some(path)) if path.starts_with('/') => vec![(Key::ContainerCredentialsRelativeUri, Some(path))],
                _ => {
                    let variable =
                        "AWS_CONTAINER_CREDENTIALS_FULL_URI (EKS) or AWS_CONTAINER_CREDENTIALS_RELATIVE_URI (ECS)";
                    return Err(Error::NoIdentity { variable });
                }
            },
            Self::Metadata => {
                let endpoint = variables.get("AWS_EC2_METADATA_SERVICE_ENDPOINT");
                vec![(Key::MetadataEndpoint, endpoint.map(|url| url.trim_end_matches('/')))]
            }
        })
    }
}

impl<'a> AzureSource<'a> {
    /// The workload identity whose variables AKS gives to a pod. `tenant` replaces that of the pod.
    pub(crate) fn from_pod(variables: &'a Variables, tenant: Option<&'a str>) -> Result<Self, Error> {
        Ok(Self::Workload {
            client: variables.require("AZURE_CLIENT_ID")?,
            tenant: tenant.map_or_else(|| variables.require("AZURE_TENANT_ID"), Ok)?,
            token_file: variables.require("AZURE_FEDERATED_TOKEN_FILE")?,
        })
    }

    /// `authority` is the identity service, unless the environment names one.
    pub(crate) fn provider(
        self,
        variables: &Variables,
        authority: &str,
        route: IdentityRoute,
        retry: RetryConfig,
    ) -> Result<AzureCredentialProvider, Error> {
        let mut builder = MicrosoftAzureBuilder::new()
            .with_account(UNUSED_BUCKET)
            .with_container_name(UNUSED_BUCKET)
            .with_http_connector(Link::new(route))
            .with_retry(retry)
            .with_authority_host(variables.get("AZURE_AUTHORITY_HOST").unwrap_or(authority).trim_end_matches('/'));
        if let Some(endpoint) = variables.get("IDENTITY_ENDPOINT") {
            builder = builder.with_msi_endpoint(endpoint);
        }
        let builder = match self {
            Self::Secret { client, tenant, secret } => {
                builder.with_credential_type("client_secret").with_client_secret_authorization(client, secret, tenant)
            }
            Self::Workload { client, tenant, token_file } => builder
                .with_credential_type("workload_identity")
                .with_client_id(client)
                .with_tenant_id(tenant)
                .with_federated_token_file(token_file),
            Self::Managed { client: Some(id) } => builder.with_credential_type("managed_identity").with_client_id(id),
            Self::Managed { client: None } => builder.with_credential_type("managed_identity"),
        };
        Ok(Arc::new(Lasting::new(builder.build()?.credentials().clone())))
    }
}

/// Returns the URL of Amazon's Security Token Service.
pub(crate) fn sts_url(variables: &Variables, region: &str, wants_fips: bool) -> String {
    // The ordinary endpoints of GovCloud meet FIPS, and it has no others.
    let name = if wants_fips && !region.starts_with("us-gov-") { "sts-fips" } else { "sts" };
    let country = if region.starts_with("cn-") { ".cn" } else { "" };
    let given = variables.get("AWS_ENDPOINT_URL_STS");
    given.map_or_else(|| format!("https://{name}.{region}.amazonaws.com{country}"), str::to_owned)
}

pub(crate) fn no_retry() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

/// The way to an identity service.
#[derive(Clone)]
pub(crate) struct IdentityRoute {
    pub(crate) transport: Arc<Transport>,
    /// Replaces the scope of Azure's storage, which is the only one that `object_store` asks for.
    pub(crate) scope: Option<String>,
}

#[async_trait]
impl Route for IdentityRoute {
    async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        if let Some(scope) = &self.scope {
            // The service of a machine takes a query, and Entra ID takes a form.
            let url = request.uri().to_string();
            match url.split_once('?') {
                Some((start, query)) => {
                    let query = with_value(query.as_bytes(), "resource", scope.trim_end_matches("/.default"));
                    *request.uri_mut() = format!("{start}?{query}").parse().map_err(Error::unexpected)?;
                }
                None => *request.body_mut() = with_value(request.body(), "scope", scope).into(),
            }
        }
        self.transport.send(request, Operation::Identity).await
    }
}

fn with_value(form: &[u8], name: &str, value: &str) -> String {
    let others = form_urlencoded::parse(form).filter(|(key, _)| *key != name);
    form_urlencoded::Serializer::new(String::new()).extend_pairs(others).append_pair(name, value).finish()
}

/// A provider that goes on with its last credentials while their renewal fails for a passing reason.
pub(crate) struct Lasting<T> {
    provider: Arc<dyn CredentialProvider<Credential = T>>,
    /// Held during a renewal, so that requests which begin together share its outcome.
    last: Mutex<Option<Granted<T>>>,
}

struct Granted<T> {
    credential: Arc<T>,
    usable_until: Instant,
    paused_until: Instant,
}

impl<T> Lasting<T> {
    pub(crate) fn new(provider: Arc<dyn CredentialProvider<Credential = T>>) -> Self {
        Self { provider, last: Mutex::default() }
    }
}

impl<T> fmt::Debug for Lasting<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Lasting")
    }
}

#[async_trait]
impl<T: Send + Sync + 'static> CredentialProvider for Lasting<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let mut last = self.last.lock().await;
        let now = Instant::now();
        if let Some(granted) = last.as_ref().filter(|granted| now < granted.paused_until.min(granted.usable_until)) {
            return Ok(granted.credential.clone());
        }
        match (self.provider.get_credential().await.map_err(Error::from), last.as_mut()) {
            (Ok(credential), _) => {
                *last = Some(Granted { credential: credential.clone(), usable_until: now + GRACE, paused_until: now });
                Ok(credential)
            }
            (Err(error), Some(granted)) if error.is_transient() && Instant::now() < granted.usable_until => {
                granted.paused_until = Instant::now() + PAUSE;
                Ok(granted.credential.clone())
            }
            (Err(error), _) => Err(error.into_foreign()),
        }
    }
}
