//! Prometheus' configuration file, as users bring it.
//!
//! Start at [`load`]. The result holds plain values; nothing here opens a socket or reads a clock. Paths in it are relative to
//! the working directory, because [`load`] joins those of the file with its directory.
pub mod alerting;
mod check;
mod directory;
pub mod discovery;
mod entries;
mod environment;
mod faulty;
mod files;
mod foreign;
mod global;
pub mod http;
mod load;
mod merge;
mod notices;
mod remote_write;
mod scrape;
mod size;
#[cfg(test)]
mod tests;

use trine_query::go::yaml;
pub use trine_query::rules::group::Duration;

pub use self::alerting::{AlertingConfig, AlertmanagerConfig};
pub use self::check::settle_log_job;
pub use self::discovery::Discovery;
pub use self::files::Missing;
pub use self::foreign::foreign_file;
pub use self::global::GlobalConfig;
pub use self::http::HttpClientConfig;
pub(crate) use self::load::load_right_files;
pub use self::load::{FileError, LoadError, Loaded, RuleFile, load, parse};
pub use self::remote_write::{QueueConfig, RemoteWriteConfig, RemoteWrites};
pub use self::scrape::{ScrapeConfig, ScrapeProtocol};
pub use self::size::Size;
pub use super::secret::Secret;
use super::section::{Ignored, empty};
pub use super::section::{Invalid, Place};

pub use self::remote_write::identity;

section! {
    /// The whole file.
    #[derive(Default)]
    pub struct PrometheusConfig {
        pub global: GlobalConfig,
        #[serde(skip_serializing_if = "empty")]
        pub alerting: AlertingConfig,
        /// Paths of rule files; `*` stands for any part of a name.
        #[serde(skip_serializing_if = "empty")]
        pub rule_files: Vec<String>,
        /// Paths of files with more jobs, which [`load`] adds to `scrape_configs`.
        #[serde(skip_serializing_if = "empty")]
        pub scrape_config_files: Vec<String>,
        #[serde(skip_serializing_if = "empty")]
        pub scrape_configs: Vec<ScrapeConfig>,
        /// [`Loaded::remote_write`] has the content.
        #[serde(skip)]
        pub remote_write: Ignored,
        /// The other sections are about a server that Trine replaces.
        #[serde(skip)]
        pub runtime: Ignored,
        #[serde(skip)]
        pub storage: Ignored,
        #[serde(skip)]
        pub tracing: Ignored,
        #[serde(skip)]
        pub otlp: Ignored,
        #[serde(skip)]
        pub remote_read: Ignored,
    }
}

section! {
    /// A file with more jobs.
    #[derive(Default)]
    pub(crate) struct ScrapeFile {
        pub scrape_configs: Vec<ScrapeConfig>,
    }
}

impl PrometheusConfig {
    /// Writes the configuration in force, with `<secret>` for every secret.
    pub fn to_yaml(&self) -> Result<String, yaml::Error> {
        yaml::write(self)
    }
}
