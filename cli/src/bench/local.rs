//! Servers that the bench starts itself: release nodes of this binary, and peers to compare with.
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use tokio::process::{Child, Command};

use super::super::peers::{Peer, Peers, await_end, log_end, log_file, terminate};
use super::load::Signal;
use super::target::{Kind, Target};
use crate::client::Http;
use crate::client::sign_in::SignIn;
use crate::error::{Error, io};

/// A started server; call [`Local::stop_after`] to measure it.
pub(super) enum Local {
    Trine(Peers),
    Program(Child),
}

/// Variables for ports in the files of Tempo and Loki.
const PORTS: [&str; 4] = ["$HTTP", "$OTLP", "$GRPC", "$GOSSIP"];
const START_PATIENCE: Duration = Duration::from_secs(90);
const STOP_PATIENCE: Duration = Duration::from_secs(60);

impl Local {
    /// Starts a cluster of `nodes` under `dir`.
    pub(super) async fn trine(dir: &Path, nodes: u16, signal: Signal, set: &[String]) -> Result<(Self, Target), Error> {
        Self::trine_in(dir, (nodes, false), signal, set).await
    }

    /// The same, perhaps in three zones.
    pub(super) async fn trine_in(
        dir: &Path,
        (nodes, has_zones): (u16, bool),
        signal: Signal,
        set: &[String],
    ) -> Result<(Self, Target), Error> {
        // The ports stay bound until all are known, so that they differ.
        let mut held = Vec::new();
        let mut peers = Vec::new();
        for n in 0..nodes {
            let mut set = set.to_vec();
            set.extend(has_zones.then(|| format!("node.zone=\"zone-{}\"", n % 3 + 1)));
            for listener in ["loki", "tempo", "mimir", "otlp_grpc", "otlp_http"] {
                set.push(format!("listen.{listener}=\"\""));
            }
            let (http, rpc, gossip) = (free_port(&mut held)?, free_port(&mut held)?, free_port(&mut held)?);
            peers.push(Peer { name: format!("node-{}", n + 1), http, rpc, gossip, set });
        }
        drop(held);
        let started = Peers::start(dir, peers).await?;
        let bases: Vec<String> = started.peers().iter().map(Peer::url).collect();
        let target = Target {
            name: format!("trine x{nodes}"),
            kind: Kind::Trine,
            urls: bases.iter().map(|b| format!("{b}{}", signal.path())).collect(),
            bases,
            pids: started.pids(),
            data_dirs: started.peers().iter().map(|p| dir.join(&p.name)).collect(),
            sign_in: SignIn::default(),
        };
        Ok((Self::Trine(started), target))
    }

    /// Starts `program` with an empty configuration under `dir`.
    pub(super) async fn prometheus(dir: &Path, program: &Path) -> Result<(Self, Target), Error> {
        let data = data_dir(dir)?;
        let config = dir.join("prometheus.yml");
        std::fs::write(&config, "global: {}\n").map_err(io(format!("write {}", config.display())))?;
        let address = free_address()?;
        let arguments = vec![
            format!("--config.file={}", config.display()),
            format!("--storage.tsdb.path={}", data.display()),
            format!("--web.listen-address={address}"),
            "--web.enable-remote-write-receiver".to_owned(),
            "--web.enable-admin-api".to_owned(),
            "--log.level=warn".to_owned(),
        ];
        Self::program("prometheus", Kind::Prometheus, program, &arguments, &address, dir, data).await
    }

    /// Starts `program`, a single-node VictoriaMetrics, with its defaults under `dir`.
    pub(super) async fn victoria_metrics(dir: &Path, program: &Path) -> Result<(Self, Target), Error> {
        Self::victoria(("victoria-metrics", Kind::VictoriaMetrics), dir, program, Signal::Metrics.path()).await
    }

    /// Starts `program`, a single-node VictoriaTraces, with its defaults under `dir`.
    pub(super) async fn victoria_traces(dir: &Path, program: &Path) -> Result<(Self, Target), Error> {
        Self::victoria(("victoria-traces", Kind::VictoriaTraces), dir, program, "/insert/opentelemetry/v1/traces").await
    }

    /// The same for VictoriaLogs. It parses lines of JSON as they arrive.
    pub(super) async fn victoria_logs(dir: &Path, program: &Path) -> Result<(Self, Target), Error> {
        Self::victoria(("victoria-logs", Kind::VictoriaLogs), dir, program, "/insert/loki/api/v1/push?_msg_field=msg")
            .await
    }

    async fn victoria(
        (name, kind): (&str, Kind),
        dir: &Path,
        program: &Path,
        path: &str,
    ) -> Result<(Self, Target), Error> {
        let data = data_dir(dir)?;
        let address = free_address()?;
        let arguments = [format!("-storageDataPath={}", data.display()), format!("-httpListenAddr={address}")];
        let (local, target) = Self::program(name, kind, program, &arguments, &address, dir, data).await?;
        Ok((local, Target { urls: vec![format!("http://{address}{path}")], ..target }))
    }

    /// Starts `program`, a Tempo 3, as one process with its blocks under `dir`.
    pub(super) async fn tempo(dir: &Path, program: &Path) -> Result<(Self, Target), Error> {
        let (local, target, ports) =
            Self::configured(("tempo", Kind::Tempo), include_str!("tempo.yaml"), dir, program).await?;
        Ok((local, Target { urls: vec![format!("http://127.0.0.1:{}{}", ports[1], Signal::Traces.path())], ..target }))
    }

    /// Starts `program`, a Loki 3, as one process with its chunks under `dir`.
    pub(super) async fn loki(dir: &Path, program: &Path) -> Result<(Self, Target), Error> {
        let (local, target, ports) =
            Self::configured(("loki", Kind::Loki), include_str!("loki.yaml"), dir, program).await?;
        Ok((local, Target { urls: vec![format!("http://127.0.0.1:{}{}", ports[0], Signal::Logs.path())], ..target }))
    }

    /// Starts a server whose file names its directory and ports by variables. Returns the ports of [`PORTS`], too.
    async fn configured(
        (name, kind): (&str, Kind),
        template: &str,
        dir: &Path,
        program: &Path,
    ) -> Result<(Self, Target, Vec<u16>), Error> {
        let data = data_dir(dir)?;
        let mut held = Vec::new();
        let ports = PORTS.iter().map(|_| free_port(&mut held)).collect::<Result<Vec<u16>, _>>()?;
        drop(held);
        let text = PORTS
            .iter()
            .zip(&ports)
            .fold(template.to_owned(), |text, (name, port)| text.replace(name, &port.to_string()));
        let config = dir.join(format!("{name}.yaml"));
        let text = text.replace("$DATA", &data.to_string_lossy());
        std::fs::write(&config, text).map_err(io(format!("write {}", config.display())))?;
        let arguments = [format!("-config.file={}", config.display())];
        let address = format!("127.0.0.1:{}", ports[0]);
        let (local, target) = Self::program(name, kind, program, &arguments, &address, dir, data).await?;
        Ok((local, target, ports))
    }

    /// Starts a server that listens on `address` and waits until it is ready; its log goes to `dir`.
    async fn program(
        name: &str,
        kind: Kind,
        program: &Path,
        arguments: &[String],
        address: &str,
        dir: &Path,
        data: PathBuf,
    ) -> Result<(Self, Target), Error> {
        let log_path = dir.join(format!("{name}.log"));
        let log = log_file(log_path.clone())?;
        let mut command = Command::new(program);
        command
            .args(arguments)
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .kill_on_drop(true);
        let child = command.spawn().map_err(io(format!("start {}", program.display())))?;
        let pid = child.id().ok_or_else(|| Error::Bench(format!("{} ended immediately", program.display())))?;
        let base = format!("http://{address}");
        wait_ready(&base, if matches!(kind, Kind::Tempo | Kind::Loki) { "/ready" } else { "/-/ready" }, &log_path)
            .await?;
        let target = Target {
            name: name.to_owned(),
            kind,
            urls: vec![format!("{base}{}", Signal::Metrics.path())],
            bases: vec![base],
            pids: vec![pid],
            data_dirs: vec![data],
            sign_in: SignIn::default(),
        };
        Ok((Self::Program(child), target))
    }

    /// Runs `work` and then stops the server, whatever the outcome.
    pub(super) async fn stop_after<T>(self, work: impl Future<Output = T>) -> T {
        let outcome = work.await;
        match self {
            Self::Trine(mut peers) => peers.stop().await,
            Self::Program(mut child) => {
                terminate(&child);
                await_end(&mut child, Instant::now() + STOP_PATIENCE).await;
            }
        }
        outcome
    }
}

fn data_dir(dir: &Path) -> Result<PathBuf, Error> {
    let data = dir.join("data");
    std::fs::create_dir_all(&data).map_err(io(format!("create {}", data.display())))?;
    Ok(data)
}

fn free_address() -> Result<String, Error> {
    let mut held = Vec::new();
    Ok(format!("127.0.0.1:{}", free_port(&mut held)?))
}

fn free_port(held: &mut Vec<TcpListener>) -> Result<u16, Error> {
    let listener = TcpListener::bind(("127.0.0.1", 0)).map_err(io("find a free port"))?;
    let port = listener.local_addr().map_err(io("find a free port"))?.port();
    held.push(listener);
    Ok(port)
}

async fn wait_ready(base: &str, path: &str, log: &Path) -> Result<(), Error> {
    let client = Http::default().build()?;
    let deadline = Instant::now() + START_PATIENCE;
    loop {
        let reply = client.get(format!("{base}{path}")).timeout(Duration::from_secs(1)).send().await;
        if reply.is_ok_and(|r| r.status().is_success()) {
            return Ok(());
        }
        if Instant::now() > deadline {
            let log = log_end(log);
            return Err(Error::Bench(format!("{base} is not ready after {START_PATIENCE:?}; {log}")));
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
