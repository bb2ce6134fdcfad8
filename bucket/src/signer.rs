//! Signs the requests of `remote_write` for Amazon's and Azure's managed Prometheus.
pub(crate) mod role;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::{HeaderValue, Request};
use object_store::aws::AwsCredentialProvider;
use object_store::azure::{AzureCredential, AzureCredentialProvider};
use trine_collect::config::RemoteWriteConfig;
use trine_collect::config::identity::{AzureAd, Sigv4};

use self::role::Role;
use crate::credentials::{
    AwsSource, AzureSource, ECS_VARIABLE, EKS_VARIABLE, IdentityRoute, Lasting, no_retry, sts_url,
};
use crate::error::Error;
use crate::location::is_label;
use crate::refusal::Refusal;
use crate::s3;
use crate::secrets::Variables;
use crate::transport::{Transport, network};

/// Timeout of a request to an identity service.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The place where AKS puts the token of a pod.
const AZURE_TOKEN_FILE: &str = "/var/run/secrets/azure/tokens/azure-identity-token";

/// The identity of one receiver. It keeps temporary credentials until shortly before their end.
pub struct Signer(Method);

enum Method {
    Sigv4 { credentials: AwsCredentialProvider, service: String, region: String },
    Bearer(AzureCredentialProvider),
}

/// Reason why a request cannot be signed. No text holds a secret.
#[derive(Debug, thiserror::Error)]
pub enum SignError {
    #[error("sigv4 has no region; set sigv4.region or the variable AWS_REGION")]
    NoRegion,
    #[error("sigv4 finds no credentials; set access_key and secret_key, or give the pod or task a role")]
    NoCredentials,
    #[error("the variable {variable} is missing; set it, or name the credentials in the entry")]
    NoVariable { variable: &'static str },
    #[error("the variable {variable} is not supported; name the credentials in the entry")]
    UnsupportedVariable { variable: &'static str },
    #[error(
        "the identity service {server} cannot be reached: {reason}; check the credentials of the entry, and the network"
    )]
    Unreachable { server: String, reason: String },
    #[error("TLS with the identity service {server} has failed; the system must trust its certificate")]
    Tls { server: String },
    #[error("{0}")]
    Refused(Refusal),
    #[error("{reason}; check the credentials of the entry")]
    Unexpected { reason: String },
}

impl From<Error> for SignError {
    /// Leaves out the remedies that name keys of `[object_store]`.
    fn from(error: Error) -> Self {
        match error {
            Error::NoIdentity { variable } => Self::NoVariable { variable },
            Error::IdentityUnreachable { server, reason } => Self::Unreachable { server, reason },
            Error::Tls { server, .. } => Self::Tls { server },
            Error::Refused(refusal) => Self::Refused(refusal),
            Error::Unexpected { reason } => Self::Unexpected { reason },
            other => Self::Unexpected { reason: other.to_string() },
        }
    }
}

impl Signer {
    /// Returns `None` for an entry without `sigv4` and `azuread`. Reads no file and sends no request.
    pub fn new(entry: &RemoteWriteConfig, variables: Variables) -> Result<Option<Self>, SignError> {
        let route = |scope| -> Result<IdentityRoute, Error> {
            let transport = Arc::new(Transport::new(network("").map_err(Error::unexpected)?, TIMEOUT));
            Ok(IdentityRoute { transport, scope })
        };
        Ok(Some(Self(match (&entry.sigv4, &entry.azuread) {
            (Some(section), _) => sigv4(section, &variables, route(None)?)?,
            (None, Some(section)) => {
                let route = route(Some(section.token_scope()))?;
                let source = azure_source(section, &variables)?;
                Method::Bearer(source.provider(&variables, section.authority(), route, no_retry())?)
            }
            (None, None) => return Ok(None),
        })))
    }

    /// Adds the credentials to a finished request. Call it for each attempt, because a signature lasts only minutes.
    pub async fn sign(&self, request: &mut Request<Bytes>) -> Result<(), SignError> {
        match &self.0 {
            Method::Sigv4 { credentials, service, region } => {
                let credential = credentials.get_credential().await.map_err(Error::from)?;
                join_slashes(request)?;
                s3::sign(request, &credential, service, region)?;
            }
            Method::Bearer(tokens) => {
                let credential = tokens.get_credential().await.map_err(Error::from)?;
                let AzureCredential::BearerToken(token) = &*credential else {
                    return Err(Error::unexpected("the identity service has given no token").into());
                };
                let mut value = HeaderValue::try_from(format!("Bearer {token}")).map_err(Error::unexpected)?;
                value.set_sensitive(true);
                request.headers_mut().insert(AUTHORIZATION, value);
            }
        }
        Ok(())
    }
}

fn sigv4(section: &Sigv4, variables: &Variables, route: IdentityRoute) -> Result<Method, SignError> {
    let regions = [Some(&*section.region), variables.get("AWS_REGION"), variables.get("AWS_DEFAULT_REGION")];
    let region = regions.into_iter().flatten().find(|region| is_label(region)).ok_or(SignError::NoRegion)?;
    let sts = sts_url(variables, region, section.use_fips_sts_endpoint);
    let mut credentials = aws_source(section, variables, &sts)?.provider(variables, route.clone())?;
    if !section.role_arn.is_empty() {
        let role = Role::new(section, credentials, &sts, region, route)?;
        credentials = Arc::new(Lasting::new(Arc::new(role)));
    }
    let service = given(&section.service_name).unwrap_or("aps").to_owned();
    Ok(Method::Sigv4 { credentials, service, region: region.to_owned() })
}

/// Takes the first source that is present, in the order of Amazon's SDK. A source that fails leads to no later one.
fn aws_source<'a>(section: &'a Sigv4, variables: &'a Variables, sts: &'a str) -> Result<AwsSource<'a>, SignError> {
    let has = |name| variables.get(name).is_some();
    Ok(if !section.access_key.is_empty() {
        AwsSource::Keys { id: section.access_key.expose(), key: section.secret_key.expose(), token: None }
    } else if let Some(id) = variables.get("AWS_ACCESS_KEY_ID") {
        let key = variables.require("AWS_SECRET_ACCESS_KEY")?;
        AwsSource::Keys { id, key, token: variables.get("AWS_SESSION_TOKEN") }
    } else if has("AWS_WEB_IDENTITY_TOKEN_FILE") {
        AwsSource::WebIdentity { sts }
    } else if let Some(variable) = ["AWS_PROFILE", "AWS_SHARED_CREDENTIALS_FILE"].into_iter().find(|name| has(*name)) {
        // The operator expects another identity than that of the machine.
        return Err(SignError::UnsupportedVariable { variable });
    } else if has(EKS_VARIABLE) || has(ECS_VARIABLE) {
        AwsSource::Container
    } else if variables.get("AWS_EC2_METADATA_DISABLED").is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(SignError::NoCredentials);
    } else {
        AwsSource::Metadata
    })
}

fn azure_source<'a>(section: &'a AzureAd, variables: &'a Variables) -> Result<AzureSource<'a>, SignError> {
    if let Some(managed) = &section.managed_identity {
        return Ok(AzureSource::Managed { client: given(&managed.client_id) });
    }
    if let Some(pod) = &section.workload_identity {
        let file = given(&pod.token_file_path).or(variables.get("AZURE_FEDERATED_TOKEN_FILE"));
        let token_file = file.unwrap_or(AZURE_TOKEN_FILE);
        return Ok(AzureSource::Workload { client: &pod.client_id, tenant: &pod.tenant_id, token_file });
    }
    if let Some(oauth) = &section.oauth {
        let secret = oauth.client_secret.expose();
        return Ok(AzureSource::Secret { client: &oauth.client_id, tenant: &oauth.tenant_id, secret });
    }
    // `sdk` takes the first source that is present, in the order of Azure's SDK.
    let tenant = section.sdk.as_ref().and_then(|sdk| given(&sdk.tenant_id));
    Ok(if let Some(secret) = variables.get("AZURE_CLIENT_SECRET") {
        let tenant = tenant.map_or_else(|| variables.require("AZURE_TENANT_ID"), Ok)?;
        AzureSource::Secret { client: variables.require("AZURE_CLIENT_ID")?, tenant, secret }
    } else if variables.get("AZURE_CLIENT_CERTIFICATE_PATH").is_some() {
        return Err(SignError::UnsupportedVariable { variable: "AZURE_CLIENT_CERTIFICATE_PATH" });
    } else if variables.get("AZURE_FEDERATED_TOKEN_FILE").is_some() {
        AzureSource::from_pod(variables, tenant)?
    } else {
        AzureSource::Managed { client: variables.get("AZURE_CLIENT_ID") }
    })
}

/// AWS checks the signature against a path without double slashes. People get them by appending to a workspace's URL.
fn join_slashes(request: &mut Request<Bytes>) -> Result<(), Error> {
    let uri = request.uri();
    let mut path = uri.path().to_owned();
    while path.contains("//") {
        path = path.replace("//", "/");
    }
    path.extend(uri.query().map(|query| format!("?{query}")));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(path.parse().map_err(Error::unexpected)?);
    *request.uri_mut() = http::Uri::from_parts(parts).map_err(Error::unexpected)?;
    Ok(())
}

fn given(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}
