//! The text that `trine dev` prints once all nodes are ready. It has one address of Trine.
use trine_cli::demo;
use trine_protocol::text::plural::counted;

use super::{HTTP_PORT, OWN_PORTS, OwnPorts};
use crate::command::dev::DevFlags;

/// Protocols of the listeners, in the order of [`OWN_PORTS`].
const PROTOCOLS: [&str; OWN_PORTS.len()] = [
    "Loki",
    "Tempo",
    "Mimir",
    "OTLP",
    "OTLP",
    "Jaeger",
    "Jaeger",
    "Jaeger",
    "Jaeger",
    "Zipkin",
    "syslog over TCP",
    "syslog over UDP",
];

pub(super) fn banner(flags: &DevFlags, own: OwnPorts, alerts: &str) -> String {
    let mut lines = vec![
        format!("Healthy: {} of {} ready", flags.nodes, counted(flags.nodes, "node[s]")),
        String::new(),
        format!("  Open http://127.0.0.1:{}", flags.port),
        String::new(),
        "The same address serves the APIs of Prometheus, Loki, Tempo and OpenTelemetry.".to_owned(),
    ];
    if flags.demo {
        lines.push(format!("The shop sends its data to the tenant `{}`.", demo::TENANT));
    }
    lines.push(alerts.to_owned());
    let (open, closed) = (ports(own, true), ports(own, false));
    if !open.is_empty() {
        lines.push(format!("Also listening: {open}"));
    }
    if flags.port == HTTP_PORT && !closed.is_empty() {
        lines.push(format!("In use by other programs: {closed}"));
    }
    lines.push(format!("Logs of the nodes: {}", flags.data_dir.join("node-*.log").display()));
    lines.push("Press Ctrl-C to stop all nodes. The data stays for the next start.\n".to_owned());
    lines.join("\n")
}

/// The usual ports that are open, or those that are not, such as `Loki 3100, OTLP 4317 4318`.
fn ports(own: OwnPorts, are_open: bool) -> String {
    let chosen: Vec<usize> = (0..own.len()).filter(|index| own[*index] == are_open).collect();
    let of_protocol = |indexes: &[usize]| {
        let ports: Vec<String> = indexes.iter().map(|index| OWN_PORTS[*index].1.to_string()).collect();
        format!("{} {}", PROTOCOLS[indexes[0]], ports.join(" "))
    };
    chosen.chunk_by(|a, b| PROTOCOLS[*a] == PROTOCOLS[*b]).map(of_protocol).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_banner_has_one_address_and_names_the_open_ports() {
        let text =
            |port, own| banner(&DevFlags { data_dir: "data".into(), port, nodes: 3, ..DevFlags::default() }, own, "");
        let all = text(9090, [true; OWN_PORTS.len()]);
        assert!(all.starts_with("Healthy: 3 of 3 nodes ready\n") && all.matches("http://").count() == 1, "{all}");
        assert!(all.contains("OTLP 4317 4318, Jaeger 14250 14268 6831 6832,") && !all.contains("In use"), "{all}");
        let moved = text(9190, [false; OWN_PORTS.len()]);
        assert!(moved.contains("Open http://127.0.0.1:9190\n") && !moved.contains("4317"), "{moved}");
        let some = text(9090, [false, true, true, true, false, true, true, true, true, true, false, true]);
        assert!(some.contains("other programs: Loki 3100, OTLP 4318, syslog over TCP 1514\n"), "{some}");
        assert!(some.contains("Also listening: Tempo 3200, Mimir 8080, OTLP 4317, Jaeger"), "{some}");
    }
}
