//! The section `syslog` of a job.
use std::time::Duration;

use serde::Deserialize;
use trine_collect::config::http::TlsConfig;

use crate::intake::Address;
use crate::intake::setting::{labels, nullable};
use crate::line::Labels;

/// The section `syslog`.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SyslogConfig {
    pub listen_address: Address,
    #[serde(default, deserialize_with = "nullable")]
    pub listen_protocol: Protocol,
    /// Pause after which a connection is closed. The default is 2 minutes.
    #[serde(default, deserialize_with = "crate::period::read")]
    pub idle_timeout: Option<Duration>,
    /// Turns structured data into labels `__syslog_message_sd_*`.
    #[serde(default, deserialize_with = "nullable")]
    pub label_structured_data: bool,
    #[serde(default, deserialize_with = "labels")]
    pub labels: Labels,
    /// Gives a line the time of its header, in place of the time of its arrival.
    #[serde(default, deserialize_with = "nullable")]
    pub use_incoming_timestamp: bool,
    /// Keeps the header in the line.
    #[serde(default, deserialize_with = "nullable")]
    pub use_rfc5424_message: bool,
    /// Has no effect, because each message shows its format.
    #[serde(default, deserialize_with = "nullable")]
    pub syslog_format: Format,
    /// Bytes at which a message is cut. 0 cuts none.
    #[serde(default, deserialize_with = "nullable")]
    pub max_message_length: usize,
    /// Certificate and key of the listener. With an authority, senders need a certificate of it.
    #[serde(default, deserialize_with = "nullable")]
    pub tls_config: TlsConfig,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Protocol {
    #[default]
    Tcp,
    Udp,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    #[default]
    Rfc5424,
    Rfc3164,
}
