//! Builds the client of one bucket.
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AwsCredentialProvider};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::azure::authority_hosts::AZURE_PUBLIC_CLOUD;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::list::PaginatedListStore;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};

use crate::config::{Mode, ObjectStoreConfig};
use crate::credentials::{AwsSource, AzureSource, IdentityRoute, sts_url};
use crate::error::Error;
use crate::location::{Location, Service, is_label};
use crate::s3::S3Route;
use crate::secrets::{Secrets, Variables};
use crate::transport::{Link, PlainRoute, Transport};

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
    pub(crate) fn connect(&self, home: &Location, bucket: &str, secrets: &Secrets) -> Result<Arc<dyn Store>, Error> {
        match home.service {
            Service::S3 => self.s3(bucket, bucket == home.bucket, secrets),
            Service::Gcs => self.gcs(bucket, secrets),
            Service::Azure => self.azure(bucket, secrets),
        }
    }

    fn s3(&self, bucket: &str, is_home: bool, secrets: &Secrets) -> Result<Arc<dyn Store>, Error> {
        let Self { config, variables, .. } = self;
        let regions = [Some(&*config.region), variables.get("AWS_REGION"), variables.get("AWS_DEFAULT_REGION")];
        let region = regions.into_iter().flatten().find(|region| is_label(region)).unwrap_or("us-east-1");
        // The certificate of AWS does not cover a bucket with a dot in its name.
        let is_virtual = config.virtual_hosted || (config.endpoint.is_empty() && !bucket.contains('.'));
        let mut endpoint = self.endpoint(&format!("https://s3.{region}.amazonaws.com"));
        if is_virtual {
            endpoint = endpoint.replacen("://", &format!("://{bucket}."), 1);
        }
        let credentials = self.s3_credentials(region, secrets)?;
        let route = S3Route {
            transport: self.transport.clone(),
            credentials: credentials.clone(),
            bucket: bucket.to_owned(),
            is_home,
            configured_region: region.to_owned(),
            region: region.to_owned().into(),
        };
        // The route signs, because only it knows the bucket's region.
        let builder = AmazonS3Builder::new()
            .with_http_connector(Link::new(route))
            .with_credentials(credentials)
            .with_skip_signature(true)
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
        Ok(Arc::new(builder.build()?))
    }

    fn s3_credentials(&self, region: &str, secrets: &Secrets) -> Result<AwsCredentialProvider, Error> {
        let Self { config, variables, .. } = self;
        let sts = sts_url(variables, region, false);
        let source = match self.mode {
            Mode::S3WebIdentity => AwsSource::WebIdentity { sts: &sts },
            Mode::S3Container => AwsSource::Container,
            Mode::S3Metadata => AwsSource::Metadata,
            _ => {
                // The token belongs to the keys of the environment.
                let token = variables.get("AWS_SESSION_TOKEN").filter(|_| config.access_key_id_file.is_empty());
                AwsSource::Keys { id: &secrets.id, key: &secrets.key, token }
            }
        };
        source.provider(variables, self.identity_route())
    }

    fn gcs(&self, bucket: &str, secrets: &Secrets) -> Result<Arc<dyn Store>, Error> {
        let endpoint = self.endpoint("https://storage.googleapis.com");
        let builder = GoogleCloudStorageBuilder::new()
            .with_http_connector(Link::new(PlainRoute::new(self.transport.clone(), bucket, &endpoint)?))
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
            .with_http_connector(Link::new(PlainRoute::new(self.transport.clone(), bucket, &endpoint)?))
            .with_retry(self.retry())
            .with_account(&config.account)
            .with_container_name(bucket)
            .with_endpoint(endpoint);
        if !secrets.customer_key.is_empty() {
            builder = builder.with_encryption_key(&secrets.customer_key);
        }
        let source = match self.mode {
            Mode::AzureWebIdentity => AzureSource::from_pod(variables, None)?,
            Mode::AzureMetadata => AzureSource::Managed { client: variables.get("AZURE_CLIENT_ID") },
            _ => {
                let built = builder.with_credential_type("access_key").with_access_key(&secrets.key).build();
                return Ok(Arc::new(built.map_err(|_| Error::BadKey { key: "account_key_file", form: "Base64" })?));
            }
        };
        let credentials = source.provider(variables, AZURE_PUBLIC_CLOUD, self.identity_route(), self.retry())?;
        Ok(Arc::new(builder.with_credentials(credentials).build()?))
    }

    fn identity_route(&self) -> IdentityRoute {
        IdentityRoute { transport: self.transport.clone(), scope: None }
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
