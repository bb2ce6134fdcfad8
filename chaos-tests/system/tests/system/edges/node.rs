//! A cluster of one node.
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tokio::sync::{Mutex, MutexGuard};

use crate::harness::{Http, Program, free_tcp_ports, free_udp_ports, installed, until};

/// Longest start: a debug build on two busy cores is slow.
const START_PATIENCE: Duration = Duration::from_secs(90);

/// One node at a time: two would take each other's time.
static TURN: Mutex<()> = Mutex::const_new(());

/// A running node. Its process ends before its files go.
#[derive(Debug)]
pub(crate) struct Node {
    _program: Program,
    pub(crate) url: String,
    pub(crate) http: Http,
    dir: TempDir,
    _turn: MutexGuard<'static, ()>,
}

impl Node {
    /// Starts a node with settings (`section.key=value`), below a program such as `prlimit` with its arguments.
    pub(crate) async fn start(below: &[&str], settings: &[&str]) -> Self {
        let turn = TURN.lock().await;
        let (dir, tcp, gossip) = (tempfile::tempdir().unwrap(), free_tcp_ports(2), free_udp_ports(1)[0]);
        let trine = env!("CARGO_BIN_EXE_trine");
        let mut command = match below {
            [] => Command::new(trine),
            [program, arguments @ ..] => {
                let mut command = Command::new(installed(program, "util-linux"));
                command.args(arguments).arg(trine);
                command
            }
        };
        command.args(["node", "--node-name", "edge", "--advertise", "127.0.0.1"]);
        command.arg("--data-dir").arg(dir.path().join("data"));
        command.args(["--http", &format!("127.0.0.1:{}", tcp[0]), "--rpc", &format!("127.0.0.1:{}", tcp[1])]);
        command.args(["--gossip", &format!("127.0.0.1:{gossip}")]);
        for listener in ["loki", "tempo", "mimir", "otlp_grpc", "otlp_http"] {
            command.args(["--set", &format!("listen.{listener}=\"\"")]);
        }
        command.args(settings.iter().flat_map(|setting| ["--set", setting]));
        let mut program = Program::start("edge", &mut command, dir.path());
        let url = format!("http://127.0.0.1:{}", tcp[0]);
        let http = Http::new(&url);
        until(&format!("{url}/ready"), START_PATIENCE, || {
            let ended = program.ended();
            assert!(ended.is_none(), "{ended:?}");
            async { http.try_get("/ready", &[]).await.and_then(|reply| reply.success().map(drop)) }
        })
        .await;
        Self { _program: program, url, http, dir, _turn: turn }
    }

    pub(crate) fn address(&self) -> SocketAddr {
        self.url.trim_start_matches("http://").parse().unwrap()
    }

    /// A place for the files of programs beside the node.
    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }
}
