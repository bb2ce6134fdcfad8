//! The section `server`: the address of the agent's own pages, and its log.
use serde::de::{IgnoredAny, MapAccess};
use serde::{Deserialize, Deserializer};
use trine_collect::config::Place;
use trine_collect::section::{self, Section};

use super::error::unsupported;
use super::options::{Listen, LogFormat, LogLevel, Options};
use crate::intake::Address;

const HOST: &str = "127.0.0.1";
const PORT: u16 = 9080;

const NAMES: [&str; 7] = [
    "disable",
    "http_listen_address",
    "http_listen_port",
    "http_path_prefix",
    "enable_runtime_reload",
    "log_level",
    "log_format",
];

/// Settings for parts of Promtail's server that the agent does not have.
const WITHOUT_EFFECT: [&str; 12] = [
    "external_url",
    "graceful_shutdown_timeout",
    "health_check_target",
    "http_listen_conn_limit",
    "http_listen_network",
    "http_log_closed_connections_without_response_enabled",
    "profiling_enabled",
    "proxy_protocol_enabled",
    "register_instrumentation",
    "report_grpc_codes_in_instrumentation_label_enabled",
    "tls_cipher_suites",
    "tls_min_version",
];
const PREFIXES_WITHOUT_EFFECT: [&str; 4] = ["grpc_", "http_server_", "log_request_", "log_source_ips_"];

/// The section as the file has it.
#[derive(Clone, Debug, Default)]
pub(super) struct ServerSection {
    disable: Option<bool>,
    host: Option<String>,
    port: Option<u16>,
    prefix: Option<String>,
    reload: Option<bool>,
    log_level: Option<LogLevel>,
    log_format: Option<LogFormat>,
}

/// Settings of the process itself. A reload does not change them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerConfig {
    /// `None` turns the server off.
    pub address: Option<Address>,
    /// Start of all paths, without a slash at its end.
    pub prefix: String,
    pub allows_reload: bool,
    pub log_level: LogLevel,
    pub log_format: LogFormat,
}

impl ServerSection {
    pub(super) fn settle(self, options: &Options) -> ServerConfig {
        let (host, port) = match options.listen.clone() {
            Some(Listen::At { host, port }) => (host.or(self.host), port.or(self.port)),
            _ => (self.host, self.port),
        };
        // A port alone opens all addresses, as in Promtail: the readiness probe of its chart comes from outside.
        let host = host.unwrap_or_else(|| if port.is_some() { String::new() } else { HOST.to_owned() });
        let is_off = options.listen.as_ref().map_or(self.disable == Some(true), |listen| *listen == Listen::Off);
        let prefix = self.prefix.as_deref().unwrap_or_default().trim_matches('/');
        ServerConfig {
            address: (!is_off).then(|| Address { host, port: port.unwrap_or(PORT) }),
            prefix: if prefix.is_empty() { String::new() } else { format!("/{prefix}") },
            allows_reload: options.enable_reload || self.reload == Some(true),
            log_level: options.log_level.or(self.log_level).unwrap_or_default(),
            log_format: options.log_format.or(self.log_format).unwrap_or_default(),
        }
    }
}

impl Section for ServerSection {
    fn names() -> &'static [&'static str] {
        &NAMES
    }

    fn read_field<'de, A: MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error> {
        match name {
            "disable" => self.disable = map.next_value()?,
            "http_listen_address" => self.host = map.next_value()?,
            "http_listen_port" => self.port = map.next_value()?,
            "http_path_prefix" => self.prefix = map.next_value()?,
            "enable_runtime_reload" => self.reload = map.next_value()?,
            "log_level" => self.log_level = map.next_value()?,
            "log_format" => self.log_format = map.next_value()?,
            // To pass over it would serve without TLS what the user wants behind it.
            "http_tls_config" => return Err(unsupported(name, "plain HTTP; remove it, and listen on 127.0.0.1")),
            _ if WITHOUT_EFFECT.contains(&name) || PREFIXES_WITHOUT_EFFECT.iter().any(|p| name.starts_with(p)) => {
                map.next_value::<IgnoredAny>()?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    fn set_place(&mut self, _: Place) {}
}

impl<'de> Deserialize<'de> for ServerSection {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        section::read(deserializer)
    }
}

#[cfg(test)]
mod tests {
    use trine_query::go::yaml;

    use super::*;

    #[test]
    fn the_server_stays_on_loopback_until_a_port_is_named() {
        let check = |section: &str, flag: Option<&str>, expected: Option<(&str, u16)>| {
            let options = Options { listen: flag.map(|flag| flag.parse().unwrap()), ..Options::default() };
            let address = yaml::read::<ServerSection>(section).unwrap().settle(&options).address;
            assert_eq!(
                address,
                expected.map(|(host, port)| Address { host: host.to_owned(), port }),
                "{section} {flag:?}"
            );
        };
        check("{grpc_listen_port: 0, log_format: logfmt}", None, Some(("127.0.0.1", 9080)));
        check("{http_listen_port: 3101}", None, Some(("", 3101)));
        check("{http_listen_port: 3101}", Some("127.0.0.1"), Some(("127.0.0.1", 3101)));
        check("{http_listen_address: localhost, http_listen_port: 1}", Some(":2"), Some(("localhost", 2)));
        check("{http_listen_port: 3101}", Some("off"), None);
        check("{disable: true}", None, None);
        check("{disable: true}", Some("127.0.0.1:1"), Some(("127.0.0.1", 1)));
    }
}
