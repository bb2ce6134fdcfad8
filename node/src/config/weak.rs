//! Weak points of a node's configuration, for `trine admin check`.
use super::{Config, UDP_LISTENERS, address};

/// Keys that stand in examples.
const KNOWN_KEYS: [&str; 8] = ["change-me", "changeme", "change me", "secret", "password", "trine", "test", "key"];
/// Shortest key that nobody guesses.
const KEY_BYTES_MIN: usize = 16;
/// Listeners that only nodes use.
const OF_NODES: [&str; 2] = ["listen.rpc", "listen.gossip"];
/// Beginnings of the listeners for older protocols, which few clusters need.
const OLD_RECEIVERS: [&str; 3] = ["listen.jaeger_", "listen.zipkin", "listen.syslog_"];

impl Config {
    /// Open receivers, listeners without TLS, and keys that are missing or can be guessed. Each text says what to do.
    pub(crate) fn weak_points(&self) -> Vec<String> {
        let mut found = Vec::new();
        let is_reachable = |key: &str, value: &str| {
            !value.is_empty() && address(key, value).is_ok_and(|address| !address.ip().is_loopback())
        };
        let reachable = self.listeners().into_iter().filter(|(key, value)| is_reachable(key, value));
        let (of_nodes, of_clients): (Vec<_>, Vec<_>) = reachable.partition(|(key, _)| OF_NODES.contains(key));
        let old = of_clients.iter().filter(|(key, _)| OLD_RECEIVERS.iter().any(|start| key.starts_with(start)));
        let old = old.map(|(key, value)| format!("{key} ({value})")).collect::<Vec<_>>().join(", ");
        if !old.is_empty() {
            found.push(format!(
                "open ports of Jaeger, Zipkin or syslog: {old}; syslog and UDP carry no token; close each unused one by \
                 setting its key to \"\", or with Helm as in docs/operations/helm.md"
            ));
        }
        let of_clients = of_clients.iter().filter(|(key, _)| !UDP_LISTENERS.contains(key));
        let listed = of_clients.map(|(key, value)| format!("{key} ({value})")).collect::<Vec<_>>().join(", ");
        if !listed.is_empty() && self.tls.certificate_file.as_os_str().is_empty() {
            found.push(format!("without TLS: {listed}; set tls.certificate_file and tls.key_file"));
        } else if !listed.is_empty() && self.tls.allow_plain {
            found.push(format!("also without TLS: {listed}; set tls.allow_plain = false once all clients use https"));
        }
        // Keys from files that cannot be read end the start.
        let keys = self.cluster.keys().unwrap_or_default();
        if keys.iter().all(String::is_empty) {
            if !of_nodes.is_empty() {
                found.push(
                    "cluster.key is missing: everybody who reaches listen.rpc can read and change all data".into(),
                );
            }
        } else if keys.iter().any(|key| KNOWN_KEYS.contains(&key.to_ascii_lowercase().as_str())) {
            found.push(
                "cluster.key is a word from an example, and gives all rights; make one with `openssl rand -hex 32`"
                    .into(),
            );
        } else if keys.iter().any(|key| !key.is_empty() && key.len() < KEY_BYTES_MIN) {
            found.push(format!("cluster.key has less than {KEY_BYTES_MIN} characters, and gives all rights; make one with `openssl rand -hex 32`"));
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_listeners_and_weak_keys_are_named() {
        let weak = |change: fn(&mut Config)| {
            let mut config = Config::default();
            let listen = &mut config.listen;
            let clients = [&mut listen.http, &mut listen.loki, &mut listen.tempo, &mut listen.mimir];
            let others = [&mut listen.otlp_grpc, &mut listen.otlp_http, &mut listen.rpc, &mut listen.gossip];
            clients.into_iter().chain(others).for_each(|at| *at = "127.0.0.1:1".to_owned());
            change(&mut config);
            config.weak_points().join("\n")
        };
        assert_eq!(weak(|_| {}), "");
        let open = weak(|config| config.listen.http = "0.0.0.0:9090".to_owned());
        assert!(
            open.starts_with("without TLS: listen.http (0.0.0.0:9090);") && !open.contains("cluster.key"),
            "{open}"
        );
        let old = weak(|config| config.listen.syslog_udp = "0.0.0.0:1514".to_owned());
        assert!(old.contains("syslog: listen.syslog_udp (0.0.0.0:1514);") && old.contains("key to \"\""), "{old}");
        assert!(weak(|config| config.listen.rpc = "0.0.0.0:7070".to_owned()).starts_with("cluster.key is missing"));
        assert!(weak(|config| config.cluster.key = "Change-Me".to_owned()).contains("from an example"));
        assert!(weak(|config| config.cluster.key = "0123456789".to_owned()).contains("less than 16"));
        assert_eq!(weak(|config| config.cluster.key = "0123456789abcdef".to_owned()), "");
    }
}
