//! Builds the client of one bucket.
//!
//! `object_store` falls back to the metadata address if a source of credentials is incomplete. So each mode here either
//! gives it a whole source, or fails.
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::list::PaginatedListStore;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};

use crate::config::{Mode, ObjectStoreConfig};
use crate::error::Error;
use crate::location::{Service, is_label};
use crate::secrets::{Secrets, Variables};
use crate::transport::{Route, Transport};

pub(crate) const RETRIES_MAX: usize = 5;

/// The client of one bucket.
pub(crate) trait Store: ObjectStore + PaginatedListStore {}

impl<T: ObjectStore + PaginatedListStore> Store for T {}

/// The parts that all clients of a node are built from.
pub(crate) struct Connector {
    pub(crate) config: ObjectStoreConfig,
    pub(crate) mode: Mode,
    pub(crate) variables: Variables,
    pub(crate) transport: Arc<Transport>,
}

impl Connector {
    /// Sends no request.
    pub(crate) fn connect(&self, service: Service, bucket: &str, secrets: &Secrets) -> Result<Arc<dyn Store>, Error> {
        match service {
            Service::S3 => self.s3(bucket, secrets),
            Service::Gcs => self.gcs(bucket, secrets),
            Service::Azure => self.azure(bucket, secrets),
        }
    }

    fn s3(&self, bucket: &str, secrets: &Secrets) -> Result<Arc<dyn Store>, Error> {
        let Self { config, variables, .. } = self;
        let regions = [Some(&*config.region), variables.get("AWS_REGION"), variables.get("AWS_DEFAULT_REGION")];
        let region = regions.into_iter().flatten().find(|region| is_label(region)).unwrap_or("us-east-1");
        // The certificate of AWS does not cover a bucket with a dot in its name.
        let is_virtual = config.virtual_hosted || (config.endpoint.is_empty() && !bucket.contains('.'));
        let mut endpoint = self.endpoint(&format!("https://s3.{region}.amazonaws.com"));
        if is_virtual {
            endpoint = endpoint.replacen("://", &format!("://{bucket}."), 1);
        }
        let builder = AmazonS3Builder::new()
            .with_http_connector(Route::new(self.transport.clone(), &endpoint)?)
            .with_retry(self.retry())
            .with_bucket_name(bucket)
            .with_region(region)
            .with_endpoint(endpoint)
            .with_virtual_hosted_style_request(is_virtual)
            .with_disable_bulk_delete(true);
        let builder = match config.encryption.as_str() {
            "sse-s3" => builder.with_config("aws_server_side_encryption".parse()?, "AES256"),
            "sse-kms" => builder.with_sse_kms_encryption(&config.kms_key_id),
            "customer-key" => builder.with_ssec_encryption(&secrets.customer_key),
            _ => builder,
        };
        let builder = self.s3_credentials(secrets)?.into_iter().fold(builder, |builder, (key, value)| match value {
            Some(value) => builder.with_config(key, value),
            None => builder,
        });
        Ok(Arc::new(builder.build()?))
    }

    fn s3_credentials<'a>(&'a self, secrets: &'a Secrets) -> Result<Vec<(AmazonS3ConfigKey, Option<&'a str>)>, Error> {
        use AmazonS3ConfigKey as Key;
        let variables = &self.variables;
        let required = |name| variables.require(name).map(Some);
        Ok(match self.mode {
            Mode::S3WebIdentity => vec![
                (Key::RoleArn, required("AWS_ROLE_ARN")?),
                (Key::WebIdentityTokenFile, required("AWS_WEB_IDENTITY_TOKEN_FILE")?),
                (Key::RoleSessionName, variables.get("AWS_ROLE_SESSION_NAME").or(Some("trine"))),
                (Key::StsEndpoint, variables.get("AWS_ENDPOINT_URL_STS")),
            ],
            Mode::S3Container => vec![
                (Key::ContainerCredentialsFullUri, required("AWS_CONTAINER_CREDENTIALS_FULL_URI")?),
                (Key::ContainerAuthorizationTokenFile, required("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")?),
            ],
            Mode::S3Metadata => {
                let endpoint = variables.get("AWS_EC2_METADATA_SERVICE_ENDPOINT");
                vec![(Key::MetadataEndpoint, endpoint.map(|url| url.trim_end_matches('/')))]
            }
            _ => vec![
                (Key::AccessKeyId, Some(&*secrets.id)),
                (Key::SecretAccessKey, Some(&*secrets.key)),
                // The token belongs to the keys of the environment.
                (Key::Token, variables.get("AWS_SESSION_TOKEN").filter(|_| self.config.access_key_id_file.is_empty())),
            ],
        })
    }

    fn gcs(&self, bucket: &str, secrets: &Secrets) -> Result<Arc<dyn Store>, Error> {
        let endpoint = self.endpoint("https://storage.googleapis.com");
        let builder = GoogleCloudStorageBuilder::new()
            .with_http_connector(Route::new(self.transport.clone(), &endpoint)?)
            .with_retry(self.retry())
            .with_bucket_name(bucket)
            .with_base_url(&endpoint)
            .with_disable_bulk_delete(true);
        if self.mode == Mode::GcsMetadata {
            return Ok(Arc::new(builder.build()?));
        }
        // The parser's error may quote the key.
        let bad_key = Error::BadKey { key: "service_account_file", form: "the JSON key of a service account" };
        Ok(Arc::new(builder.with_service_account_key(&secrets.key).build().map_err(|_| bad_key)?))
    }

    fn azure(&self, bucket: &str, secrets: &Secrets) -> Result<Arc<dyn Store>, Error> {
        let Self { config, variables, .. } = self;
        let endpoint = self.endpoint(&format!("https://{}.blob.core.windows.net", config.account));
        let mut builder = MicrosoftAzureBuilder::new()
            .with_http_connector(Route::new(self.transport.clone(), &endpoint)?)
            .with_retry(self.retry())
            .with_account(&config.account)
            .with_container_name(bucket)
            .with_endpoint(endpoint);
        if !secrets.customer_key.is_empty() {
            builder = builder.with_encryption_key(&secrets.customer_key);
        }
        match self.mode {
            Mode::AzureWebIdentity => {
                let authority = variables.get("AZURE_AUTHORITY_HOST").unwrap_or("https://login.microsoftonline.com");
                builder = builder
                    .with_credential_type("workload_identity")
                    .with_client_id(variables.require("AZURE_CLIENT_ID")?)
                    .with_tenant_id(variables.require("AZURE_TENANT_ID")?)
                    .with_federated_token_file(variables.require("AZURE_FEDERATED_TOKEN_FILE")?)
                    .with_authority_host(authority.trim_end_matches('/'));
            }
            Mode::AzureMetadata => {
                builder = builder.with_credential_type("managed_identity");
                if let Some(id) = variables.get("AZURE_CLIENT_ID") {
                    builder = builder.with_client_id(id);
                }
                if let Some(endpoint) = variables.get("IDENTITY_ENDPOINT") {
                    builder = builder.with_msi_endpoint(endpoint);
                }
            }
            _ => {
                let built = builder.with_credential_type("access_key").with_access_key(&secrets.key).build();
                return Ok(Arc::new(built.map_err(|_| Error::BadKey { key: "account_key_file", form: "Base64" })?));
            }
        }
        Ok(Arc::new(builder.build()?))
    }

    fn endpoint(&self, default: &str) -> String {
        let endpoint = self.config.endpoint.trim_end_matches('/');
        if endpoint.is_empty() { default } else { endpoint }.to_owned()
    }

    /// A small request that times out is retried once. Callers retry for longer if their work can wait.
    fn retry(&self) -> RetryConfig {
        RetryConfig {
            backoff: BackoffConfig { max_backoff: Duration::from_secs(2), base: 3.0, ..BackoffConfig::default() },
            max_retries: RETRIES_MAX,
            retry_timeout: Duration::from_secs(self.config.timeout_s) * 3 / 2,
        }
    }
}
