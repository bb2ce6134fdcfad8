//! Errors that end a node or a command of this crate, worded for the person at the terminal.
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener, UdpSocket};

pub(crate) use trine_store::error_chain as chain;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The configuration cannot be used; `key` is as in the file, and `reason` begins with where it was read, or a colon.
    #[error("configuration key `{key}`{reason}")]
    Config { key: String, reason: String },
    /// A source of the configuration cannot be read.
    #[error("{0}")]
    ConfigSource(String),
    /// A listener's address cannot be had; `hint` says what to do about it.
    #[error("listen on {at} ({key}): {cause}{hint}")]
    Listen { at: SocketAddr, key: &'static str, cause: std::io::Error, hint: String },
    #[error("another node uses the data directory {}; stop that node, or give this one another --data-dir", dir.display())]
    DataInUse { dir: std::path::PathBuf },
    #[error("{what}")]
    Io { what: String, source: std::io::Error },
    #[error("the node failed")]
    Start(#[from] trine_actors::Error),
    #[error(transparent)]
    Agent(trine_agent::Error),
    #[error(transparent)]
    Command(#[from] trine_cli::Error),
    #[error("{0}")]
    Dev(String),
    /// A file has problems; the text lists them.
    #[error("{0}")]
    Check(String),
}

impl Error {
    /// A listener that cannot be opened.
    pub(crate) fn listen(at: SocketAddr, key: &'static str, cause: std::io::Error) -> Self {
        let hint = match cause.kind() {
            ErrorKind::AddrInUse => {
                let off = if MANDATORY.contains(&key) { "" } else { ", or set it to \"\" to turn this listener off" };
                format!("; {}, or set {key} to another address{off}{}", who_holds(at.port()), example(at, key))
            }
            ErrorKind::AddrNotAvailable => {
                format!("; set {key} to an address of this machine, or to 0.0.0.0:{}", at.port())
            }
            ErrorKind::PermissionDenied => format!("; set {key} to a port of 1024 or more"),
            _ => String::new(),
        };
        Self::Listen { at, key, cause, hint }
    }
}

/// Listeners that a node cannot be without.
const MANDATORY: [&str; 3] = ["listen.http", "listen.rpc", "listen.gossip"];

/// A command that moves the listener to a free port nearby. Empty if there is none.
fn example(taken: SocketAddr, key: &str) -> String {
    let mut nearby =
        (1..=20).filter_map(|step| Some(SocketAddr::new(taken.ip(), taken.port().checked_add(100 * step)?)));
    let free = nearby.find(|at| TcpListener::bind(at).is_ok() && UdpSocket::bind(at).is_ok());
    let flag = match key.strip_prefix("listen.") {
        Some(name) if MANDATORY.contains(&key) => format!("--{name} "),
        _ => format!("--set {key}="),
    };
    free.map(|at| format!(". This port is free: `trine node {flag}{at}`")).unwrap_or_default()
}

/// Advice for finding the program that uses a port.
pub(crate) fn who_holds(port: u16) -> String {
    format!("another program uses this port: find it with `ss -lntup 'sport = :{port}'` and stop it")
}

pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Error {
    let what = what.into();
    move |source| Error::Io { what, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_taken_port_says_what_to_do() {
        let at: SocketAddr = "127.0.0.1:3100".parse().unwrap();
        let text = |key, kind: ErrorKind| chain(&Error::listen(at, key, kind.into()));
        let taken = text("listen.loki", ErrorKind::AddrInUse);
        for part in ["127.0.0.1:3100", "(listen.loki)", "ss -lntup 'sport = :3100'", "turn this listener off"] {
            assert!(taken.contains(part), "{taken}");
        }
        assert!(taken.contains("`trine node --set listen.loki=127.0.0.1:"), "{taken}");
        assert!(text("listen.http", ErrorKind::AddrInUse).contains("`trine node --http 127.0.0.1:"));
        assert!(!text("listen.http", ErrorKind::AddrInUse).contains("off"));
        assert!(text("listen.rpc", ErrorKind::AddrNotAvailable).contains("0.0.0.0:3100"));
        assert!(text("listen.rpc", ErrorKind::PermissionDenied).contains("1024"));
    }
}
