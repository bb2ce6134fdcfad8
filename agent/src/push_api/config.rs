//! The section `loki_push_api` of a job.
use serde::de::{IgnoredAny, MapAccess};
use serde::{Deserialize, Deserializer};
use trine_collect::config::Place;
use trine_collect::section::{self, Section};

use crate::intake::Address;
use crate::intake::setting::{labels, nullable};
use crate::line::Labels;

const PORT: u16 = 80;
const NAMES: [&str; 4] = ["http_listen_address", "http_listen_port", "http_path_prefix", "http_tls_config"];
/// Starts of the names of Promtail's settings for parts that this server does not have.
const WITHOUT_EFFECT: [&str; 11] = [
    "grpc_",
    "http_server_",
    "http_listen_conn_limit",
    "http_listen_network",
    "http_log_",
    "log_",
    "graceful_shutdown_timeout",
    "register_instrumentation",
    "report_grpc_codes_",
    "tls_cipher_suites",
    "tls_min_version",
];

/// The section `loki_push_api`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PushApiConfig {
    #[serde(deserialize_with = "nullable")]
    pub server: PushServer,
    #[serde(deserialize_with = "labels")]
    pub labels: Labels,
    /// Keeps the time of each entry, in place of the time of its arrival.
    #[serde(deserialize_with = "nullable")]
    pub use_incoming_timestamp: bool,
}

/// The section `server` in it.
#[derive(Clone, Debug, PartialEq)]
pub struct PushServer {
    pub address: Address,
    /// Start of all paths.
    pub prefix: String,
    pub tls: PushTls,
}

/// The section `http_tls_config`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct PushTls {
    pub cert_file: String,
    pub key_file: String,
    pub client_ca_file: String,
    #[serde(deserialize_with = "nullable")]
    pub client_auth_type: ClientAuth,
}

/// Demand on the certificates of clients, with Go's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub enum ClientAuth {
    #[default]
    #[serde(alias = "RequestClientCert", alias = "")]
    NoClientCert,
    VerifyClientCertIfGiven,
    RequireAndVerifyClientCert,
}

impl Default for PushServer {
    fn default() -> Self {
        Self { address: Address { host: String::new(), port: PORT }, prefix: String::new(), tls: PushTls::default() }
    }
}

impl Section for PushServer {
    fn names() -> &'static [&'static str] {
        &NAMES
    }

    fn read_field<'de, A: MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error> {
        match name {
            "http_listen_address" => self.address.host = map.next_value::<Option<_>>()?.unwrap_or_default(),
            "http_listen_port" => self.address.port = map.next_value::<Option<_>>()?.unwrap_or(PORT),
            "http_path_prefix" => self.prefix = map.next_value::<Option<_>>()?.unwrap_or_default(),
            "http_tls_config" => self.tls = map.next_value::<Option<_>>()?.unwrap_or_default(),
            _ if WITHOUT_EFFECT.iter().any(|start| name.starts_with(start)) => {
                map.next_value::<IgnoredAny>()?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn set_place(&mut self, _: Place) {}
}

impl<'de> Deserialize<'de> for PushServer {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        section::read(deserializer)
    }
}
