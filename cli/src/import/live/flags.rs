//! Flags that name a running system, and sign in there.
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use trine_protocol::tenant::TENANT_HEADER;

use crate::client::remote::{Access, Remote};
use crate::error::Error;
use crate::moment::seconds_or_none;

const OLD: &str = "Old system";

#[derive(Debug, Args)]
#[group(conflicts_with = "paths")]
pub(crate) struct FromFlags {
    /// Base URL of a Loki.
    #[arg(long, value_name = "URL", group = "input", requires = "start", help_heading = OLD)]
    #[arg(alias = "old-loki")]
    pub(crate) from_loki: Option<String>,
    /// Base URL of a Tempo.
    #[arg(long, value_name = "URL", group = "input", requires = "start", help_heading = OLD)]
    #[arg(alias = "old-tempo")]
    pub(crate) from_tempo: Option<String>,
    /// Base URL of a Prometheus, Mimir, Thanos or VictoriaMetrics.
    #[arg(long, value_name = "URL", group = "input", requires = "start", help_heading = OLD)]
    #[arg(alias = "old-prometheus")]
    pub(crate) from_prometheus: Option<String>,
    /// Tenant to read from.
    #[arg(long, value_name = "TENANT", help_heading = OLD)]
    #[arg(alias = "old-tenant")]
    from_tenant: Option<String>,
    /// Header to send, as `Name: value`. Repeatable.
    #[arg(long, value_name = "HEADER", help_heading = OLD)]
    #[arg(alias = "old-header")]
    from_header: Vec<String>,
    /// File with a bearer token, or the password of --from-user.
    #[arg(long, value_name = "FILE", help_heading = OLD)]
    #[arg(alias = "old-token-file")]
    from_token_file: Option<PathBuf>,
    /// User of basic authentication.
    #[arg(long, value_name = "NAME", requires = "from_token_file", help_heading = OLD)]
    #[arg(alias = "old-user")]
    from_user: Option<String>,
    /// PEM file with the server's CA.
    #[arg(long, value_name = "FILE", help_heading = OLD)]
    #[arg(alias = "old-ca-file")]
    from_ca_file: Option<PathBuf>,
    /// PEM file with a client certificate and its key.
    #[arg(long, value_name = "FILE", help_heading = OLD)]
    #[arg(alias = "old-certificate-file")]
    from_certificate_file: Option<PathBuf>,
    /// Max wait while the server throttles or is down.
    #[arg(long, value_name = "DURATION", default_value = "5m", value_parser = seconds_or_none, help_heading = OLD)]
    #[arg(alias = "old-retry")]
    from_retry: f64,
    /// Part of a warning of the server that does not mean missing data. Repeatable.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new(), help_heading = OLD)]
    #[arg(alias = "old-allow-warning")]
    from_allow_warning: Vec<String>,
}

impl FromFlags {
    pub(super) fn remote(&self, flag: &'static str, url: &str) -> Result<Remote, Error> {
        let retry_for = Duration::try_from_secs_f64(self.from_retry).unwrap_or(Duration::MAX);
        Ok(Remote::old(flag, url, &self.access(), retry_for)?.allowing(&self.from_allow_warning))
    }

    /// The flags that choose the data. Secrets are left out, so an import continues with a renewed token.
    pub(super) fn identity(&self) -> Result<String, Error> {
        let headers = self.access().header_map()?;
        let identity = format!("{:?}", (headers.get(TENANT_HEADER), &self.from_user, &self.from_token_file));
        // Without the flag, the text is that of 0.3.0, whose interrupted imports thus continue.
        Ok(self.from_allow_warning.iter().fold(identity, |text, warning| format!("{text} {warning:?}")))
    }

    fn access(&self) -> Access {
        Access {
            prefix: "--from",
            headers: self.from_header.clone(),
            token_file: self.from_token_file.clone(),
            user: self.from_user.clone(),
            tenant: self.from_tenant.clone(),
            ca_file: self.from_ca_file.clone(),
            certificate_file: self.from_certificate_file.clone(),
        }
    }
}
