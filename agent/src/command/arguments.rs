//! Promtail's command line, turned into that of `trine agent`.
use std::ffi::OsString;

use trine_query::go::values::go_bool;

/// Promtail's flags with a value, and ours.
const WITH_VALUE: [(&str, &str); 7] = [
    ("config.file", "--config"),
    ("client.url", "--url"),
    ("client.tenant-id", "--tenant"),
    ("client.external-labels", "--external-labels"),
    ("positions.file", "--positions-file"),
    ("log.level", "--log-level"),
    ("log.format", "--log-format"),
];

/// Promtail's switches, and ours. The agent never prints its configuration, which holds secrets.
const SWITCHES: [(&str, Option<&str>); 9] = [
    ("config.expand-env", Some("--config-expand-env")),
    ("server.enable-runtime-reload", Some("--enable-reload")),
    ("server.disable", Some("--listen=off")),
    ("check-syntax", Some("--check")),
    ("dry-run", Some("--dry-run")),
    ("stdin", Some("--stdin")),
    ("inspect", Some("--inspect")),
    ("print-config-stderr", None),
    ("log-config-reverse-order", None),
];

const HOST: &str = "server.http-listen-address";
const PORT: &str = "server.http-listen-port";
/// The agent has no gRPC server of this kind.
const WITHOUT_EFFECT: [&str; 2] = ["server.grpc-listen-address", "server.grpc-listen-port"];

/// Rewrites Promtail's flags in a whole command line. A line that begins with one of them gets the word `agent`, so an
/// image of Trine can stand in for Promtail's. The lines of other commands stay as they are.
pub fn arguments(line: Vec<OsString>) -> Vec<OsString> {
    let first = line.get(1).and_then(|word| word.to_str()).unwrap_or_default();
    let is_named = first == "agent";
    if !is_named && !split(first).is_some_and(|(name, _)| is_promtails(name)) {
        return line;
    }
    let mut words = line.into_iter();
    let mut out: Vec<OsString> = words.next().into_iter().chain(["agent".into()]).collect();
    let mut words = words.skip(usize::from(is_named));
    let mut host = None;
    let mut port = None;
    while let Some(word) = words.next() {
        let Some((name, value)) = word.to_str().and_then(split).filter(|(name, _)| is_promtails(name)) else {
            out.push(word);
            continue;
        };
        let mut take_value = || value.map(OsString::from).or_else(|| words.next());
        if let Some((_, ours)) = WITH_VALUE.iter().find(|(theirs, _)| *theirs == name) {
            out.push(ours.into());
            out.extend(take_value());
        } else if let Some((_, ours)) = SWITCHES.iter().find(|(theirs, _)| *theirs == name) {
            let value = value.unwrap_or("true");
            match go_bool(value) {
                Some(true) => out.extend(ours.map(OsString::from)),
                Some(false) => {}
                None => out.push(format!("--{name}={value}").into()),
            }
        } else if name == HOST {
            host = take_value();
        } else if name == PORT {
            port = take_value();
        } else if WITHOUT_EFFECT.contains(&name) {
            take_value();
        } else {
            // With two dashes, the error names the whole flag and not its first letter.
            out.push(format!("--{name}").into());
        }
    }
    if !out.iter().any(|word| word == "--listen=off") {
        out.extend(listen(host, port));
    }
    out
}

/// Name and value of a flag with one or two dashes.
fn split(word: &str) -> Option<(&str, Option<&str>)> {
    let flag = word.strip_prefix("--").or_else(|| word.strip_prefix('-'))?;
    Some(flag.split_once('=').map_or((flag, None), |(name, value)| (name, Some(value))))
}

fn is_promtails(name: &str) -> bool {
    name.contains('.') || SWITCHES.iter().any(|(theirs, _)| *theirs == name)
}

fn listen(host: Option<OsString>, port: Option<OsString>) -> Option<OsString> {
    let host = host.unwrap_or_default().to_string_lossy().into_owned();
    let host = if host.contains(':') && !host.starts_with('[') { format!("[{host}]") } else { host };
    let port = port.map(|port| format!(":{}", port.display())).unwrap_or_default();
    (!host.is_empty() || !port.is_empty()).then(|| format!("--listen={host}{port}").into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn promtails_flags_become_ours() {
        let check = |line: &str, expected: &str| {
            let words = arguments(["trine"].into_iter().chain(line.split_whitespace()).map(OsString::from).collect());
            assert_eq!(words[1..].join(" ".as_ref()), expected, "{line}");
        };
        check("-config.file=/etc/p.yaml", "agent --config /etc/p.yaml");
        check("agent --config.file p.yaml -config.expand-env", "agent --config p.yaml --config-expand-env");
        check("-config.expand-env=false -config.file a=b", "agent --config a=b");
        check("-client.external-labels=a=1,b=2 --memory 1GiB", "agent --external-labels a=1,b=2 --memory 1GiB");
        check("--stdin -dry-run=true -inspect -print-config-stderr", "agent --stdin --dry-run --inspect");
        check("-server.http-listen-port=3101 -server.grpc-listen-port 0", "agent --listen=:3101");
        check("-server.http-listen-port 1 -server.http-listen-address ::1", "agent --listen=[::1]:1");
        check("-server.disable -server.http-listen-port=1", "agent --listen=off");
        check("-server.path-prefix=/a", "agent --server.path-prefix");
        check("-dry-run=maybe", "agent --dry-run=maybe");
    }

    #[test]
    fn other_lines_stay_as_they_are() {
        for line in ["trine", "trine --version", "trine -h", "trine query promql -1.5", "trine agent status --json"] {
            let words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            assert_eq!(arguments(words.clone()), words);
        }
        assert_eq!(arguments(Vec::new()), Vec::<OsString>::new());
    }
}
