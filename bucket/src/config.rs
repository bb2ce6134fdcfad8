//! The section `[object_store]` of a node's configuration, and its checks. It holds no secret.
use std::path::Path;

use http::Uri;
use serde::{Deserialize, Serialize};

use crate::location::{Location, Service, UrlError, is_label};

/// Access to S3 or a compatible store, GCS or Azure, for backups and old blocks. All nodes need the same store. Files are read again when they
/// change. See `docs/operations/object-storage.md`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ObjectStoreConfig {
    /// Bucket and folder, such as `s3://telemetry/trine`, `gs://telemetry` or `az://telemetry`. Each cluster uses a folder of its
    /// own below it. `file:///PATH` names a directory that all nodes share. Empty: no object store.
    pub url: String,
    /// Run `trine admin tier enable` as soon as it works, unless the cluster has had a tier before.
    pub enable_tier: bool,
    /// URL of the server, such as `http://minio:9000` [default: that of AWS, Google or Azure].
    pub endpoint: String,
    /// S3: region of the bucket. A bucket elsewhere is followed [default: `AWS_REGION`, `AWS_DEFAULT_REGION` or `us-east-1`].
    pub region: String,
    /// S3: put the bucket before the host of `endpoint`, and not into the path.
    pub virtual_hosted: bool,
    /// Azure: name of the storage account.
    pub account: String,
    /// Source of the credentials: `keys`, `web-identity`, `container` or `metadata`. Required for a bucket.
    pub credentials: String,
    /// S3 with `keys`: file with the access key id [default: the variable `AWS_ACCESS_KEY_ID`].
    pub access_key_id_file: String,
    /// S3 with `keys`: file with the secret access key [default: the variable `AWS_SECRET_ACCESS_KEY`].
    pub secret_access_key_file: String,
    /// GCS with `keys`: JSON key of a service account [default: the file that `GOOGLE_APPLICATION_CREDENTIALS` names].
    pub service_account_file: String,
    /// Azure with `keys`: file with the key of the account [default: the variable `AZURE_STORAGE_KEY`].
    pub account_key_file: String,
    /// File with the certificates to trust, as PEM [default: those of the system].
    pub ca_file: String,
    /// Encryption by the store: `sse-s3`, `sse-kms` or `customer-key`. Empty: the bucket's default applies.
    pub encryption: String,
    /// With `sse-kms`: id or ARN of the key.
    pub kms_key_id: String,
    /// With `customer-key`: file with a key of 32 bytes, in Base64. Objects cannot be read without the key that wrote them.
    pub customer_key_file: String,
    /// Timeout of a request, in seconds: 1 to 600. Each MiB of the request or its answer adds 2 s.
    pub timeout_s: u64,
    /// Time between two writes of a node's newest log entries into a bucket, in seconds: 1 to 3600. A restore may lack the data
    /// of this time.
    pub archive_interval_s: u64,
}

impl Default for ObjectStoreConfig {
    fn default() -> Self {
        Self {
            url: String::new(),
            enable_tier: false,
            endpoint: String::new(),
            region: String::new(),
            virtual_hosted: false,
            account: String::new(),
            credentials: String::new(),
            access_key_id_file: String::new(),
            secret_access_key_file: String::new(),
            service_account_file: String::new(),
            account_key_file: String::new(),
            ca_file: String::new(),
            encryption: String::new(),
            kms_key_id: String::new(),
            customer_key_file: String::new(),
            timeout_s: 10,
            archive_interval_s: 60,
        }
    }
}

/// A key of the section whose value cannot work.
#[derive(Debug, thiserror::Error)]
#[error("object_store.{key}: {reason}")]
pub struct ConfigError {
    pub key: &'static str,
    pub reason: String,
}

/// A service with its source of credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mode {
    S3Keys,
    S3WebIdentity,
    S3Container,
    S3Metadata,
    GcsKeys,
    GcsMetadata,
    AzureKeys,
    AzureWebIdentity,
    AzureMetadata,
}

const MODES: [(Service, &str, Mode); 9] = [
    (Service::S3, "keys", Mode::S3Keys),
    (Service::S3, "web-identity", Mode::S3WebIdentity),
    (Service::S3, "container", Mode::S3Container),
    (Service::S3, "metadata", Mode::S3Metadata),
    (Service::Gcs, "keys", Mode::GcsKeys),
    (Service::Gcs, "metadata", Mode::GcsMetadata),
    (Service::Azure, "keys", Mode::AzureKeys),
    (Service::Azure, "web-identity", Mode::AzureWebIdentity),
    (Service::Azure, "metadata", Mode::AzureMetadata),
];

impl ObjectStoreConfig {
    /// Checks the values. Reads no file.
    pub fn check(&self) -> Result<(), ConfigError> {
        self.parse().map(drop)
    }

    /// Checks that the named files exist. The error leaves the path out, because people write the key itself in its place.
    pub fn check_files(&self) -> Result<(), ConfigError> {
        [
            ("access_key_id_file", &self.access_key_id_file),
            ("secret_access_key_file", &self.secret_access_key_file),
            ("service_account_file", &self.service_account_file),
            ("account_key_file", &self.account_key_file),
            ("ca_file", &self.ca_file),
            ("customer_key_file", &self.customer_key_file),
        ]
        .into_iter()
        .try_for_each(|(key, file)| {
            require(file.is_empty() || Path::new(file).exists(), key, "the file does not exist")
        })
    }

    /// The path, if the URL names a directory.
    pub fn directory(&self) -> Option<&str> {
        self.url.trim().strip_prefix("file://")
    }

    /// Returns `None` if the section names no bucket.
    pub(crate) fn parse(&self) -> Result<Option<(Location, Mode)>, ConfigError> {
        if *self == Self::default() {
            return Ok(None);
        }
        if let Some(path) = self.directory() {
            require(path.starts_with('/'), "url", "write an absolute path, as in file:///mnt/trine")?;
            let is_alone = *self == Self { url: self.url.clone(), enable_tier: self.enable_tier, ..Self::default() };
            return require(is_alone, "url", "file:// takes only enable_tier; remove the other keys of the section")
                .map(|()| None);
        }
        require(!self.url.is_empty(), "url", "name a bucket, such as s3://telemetry/trine, or remove the section")?;
        let home: Location =
            self.url.parse().map_err(|error: UrlError| ConfigError { key: "url", reason: error.to_string() })?;
        let modes = MODES.iter().filter(|(service, ..)| *service == home.service);
        let Some(&(.., mode)) = modes.clone().find(|(_, name, _)| *name == self.credentials) else {
            let names: Vec<&str> = modes.map(|(_, name, _)| *name).collect();
            let reason = format!("{}:// needs one of: {}", home.service.scheme(), names.join(", "));
            return Err(ConfigError { key: "credentials", reason });
        };
        self.check_values(home.service)?;
        self.check_unused(home.service, mode)?;
        Ok(Some((home, mode)))
    }

    fn check_values(&self, service: Service) -> Result<(), ConfigError> {
        let is_server = |uri: Uri| {
            let has_valid_port = uri.port().is_some() || uri.host() == uri.authority().map(|server| server.as_str());
            matches!(uri.scheme_str(), Some("http" | "https")) && uri.host() != Some("") && has_valid_port
        };
        let is_endpoint = self.endpoint.parse().is_ok_and(is_server) && !self.endpoint.contains(['@', '?', '#']);
        let example = "write scheme, host and perhaps a port, as in https://s3.example.com or http://minio:9000";
        require(self.endpoint.is_empty() || is_endpoint, "endpoint", example)?;
        require(self.region.is_empty() || is_label(&self.region), "region", "write a name such as eu-central-1")?;
        require(service != Service::Azure || is_label(&self.account), "account", "name the storage account")?;
        require((1..=600).contains(&self.timeout_s), "timeout_s", "must be between 1 and 600")?;
        require((1..=3600).contains(&self.archive_interval_s), "archive_interval_s", "must be between 1 and 3600")?;
        match (service, self.encryption.as_str()) {
            (_, "") | (Service::S3, "sse-s3") => Ok(()),
            (Service::S3, "sse-kms") => require(is_word(&self.kms_key_id), "kms_key_id", "name the key for sse-kms"),
            (Service::S3 | Service::Azure, "customer-key") => {
                require(!self.customer_key_file.is_empty(), "customer_key_file", "name the file with the key")?;
                let is_plain = self.endpoint.to_ascii_lowercase().starts_with("http:");
                require(!is_plain, "endpoint", "customer-key needs https, because each request carries the key")
            }
            _ => require(
                false,
                "encryption",
                "s3:// takes sse-s3, sse-kms or customer-key, and az:// takes customer-key; for others, set the bucket's default",
            ),
        }
    }

    /// A value without effect is refused, because its author expects another identity or encryption.
    fn check_unused(&self, service: Service, mode: Mode) -> Result<(), ConfigError> {
        let s3_keys = "s3:// and credentials = \"keys\"";
        for (key, value, is_used, condition) in [
            ("region", &self.region, service == Service::S3, "s3://"),
            ("account", &self.account, service == Service::Azure, "az://"),
            ("access_key_id_file", &self.access_key_id_file, mode == Mode::S3Keys, s3_keys),
            ("secret_access_key_file", &self.secret_access_key_file, mode == Mode::S3Keys, s3_keys),
            (
                "service_account_file",
                &self.service_account_file,
                mode == Mode::GcsKeys,
                "gs:// and credentials = \"keys\"",
            ),
            ("account_key_file", &self.account_key_file, mode == Mode::AzureKeys, "az:// and credentials = \"keys\""),
            ("kms_key_id", &self.kms_key_id, self.encryption == "sse-kms", "encryption = \"sse-kms\""),
            (
                "customer_key_file",
                &self.customer_key_file,
                self.encryption == "customer-key",
                "encryption = \"customer-key\"",
            ),
        ] {
            require(is_used || value.is_empty(), key, &format!("it applies only with {condition}"))?;
        }
        require(service == Service::S3 || !self.virtual_hosted, "virtual_hosted", "it applies only with s3://")
    }
}

/// Whether a text can be the value of a header, and has no space.
pub(crate) fn is_word(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_graphic())
}

fn require(is_met: bool, key: &'static str, reason: &str) -> Result<(), ConfigError> {
    if is_met { Ok(()) } else { Err(ConfigError { key, reason: reason.to_owned() }) }
}
