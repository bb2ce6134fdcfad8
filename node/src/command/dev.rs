//! `trine dev`: peers as child processes on loopback, to try Trine out.
mod alerts;
mod banner;

use std::fs::{File, OpenOptions, TryLockError};
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

use clap::Args;
use trine_actors::host::identity::Identity;
use trine_cli::demo::{self, Demo};
use trine_cli::peers::{Peer, Peers, taken};
use trine_cli::{Quote, SignIn, Stop, out};
use trine_protocol::text::plural::counted;
use trine_protocol::text::size;

use self::banner::banner;
use crate::config::UDP_LISTENERS;
use crate::error::{Error, io};
use crate::memory;

/// Nodes that have room between the ports of the first one.
const NODES_MAX: u16 = 9;
/// Node-to-node ports are so far below the HTTP port: 7070 for 9090.
const BELOW_HTTP: u16 = 2020;
/// The HTTP port beside which the ports of the protocols' own clients are opened too; a cluster that is moved elsewhere
/// leaves them to the one that is here.
const HTTP_PORT: u16 = 9090;
/// Other ports, 100 apart, that are tried for the advice on a taken one.
const PORT_TRIES: u16 = 50;
/// Listeners at the ports where each protocol's clients look, in the order of [`OwnPorts`].
const OWN_PORTS: [(&str, u16); 12] = [
    ("loki", 3100),
    ("tempo", 3200),
    ("mimir", 8080),
    ("otlp_grpc", 4317),
    ("otlp_http", 4318),
    ("jaeger_grpc", 14250),
    ("jaeger_http", 14268),
    ("jaeger_compact", 6831),
    ("jaeger_binary", 6832),
    ("zipkin", 9411),
    ("syslog_tcp", 1514),
    ("syslog_udp", 1514),
];

/// Which of [`OWN_PORTS`] the first node opens.
type OwnPorts = [bool; OWN_PORTS.len()];

const DEV_EXAMPLES: &str = "Examples:
  trine dev              # then open the address that it prints
  trine dev --demo       # with a simulated shop that has incidents
  trine dev --port 9190  # beside a Prometheus that uses port 9090";

#[derive(Clone, Debug, Default, Args)]
#[command(after_help = DEV_EXAMPLES)]
pub(crate) struct DevFlags {
    /// Send the metrics, logs and traces of a simulated shop to the tenant `demo`.
    #[arg(long)]
    pub(crate) demo: bool,
    /// Send alerts to this Alertmanager. Repeat the flag for each member of its cluster.
    #[arg(long, value_name = "URL", value_parser = alerts::url)]
    pub(crate) alertmanager: Vec<String>,
    /// A prometheus.yml with scrape jobs, rule files and Alertmanagers.
    #[arg(long, value_name = "FILE")]
    pub(crate) prometheus_config: Option<PathBuf>,
    /// Move old blocks into the folder `bucket` of the data directory, as a cluster does with S3. See `trine admin tier`.
    #[arg(long)]
    pub(crate) tier: bool,
    /// Directory for the nodes' data.
    #[arg(long, default_value = "data")]
    pub(crate) data_dir: PathBuf,
    /// HTTP port of the first node. The others use the ports that follow. With the default port, the first node also listens
    /// on those usual ports of Loki, Tempo, Mimir, OTLP, Jaeger, Zipkin and syslog that are free.
    #[arg(long, default_value_t = 9090)]
    pub(crate) port: u16,
    /// Number of nodes, up to 9. A cluster may grow from one start to the next.
    #[arg(long, default_value_t = 3)]
    pub(crate) nodes: u16,
    /// Memory budget of each node in bytes, or with a unit such as 512MiB [default: an equal share of one node's default].
    #[arg(long, env = "TRINE__NODE__MEMORY_BYTES", value_parser = size::parse)]
    pub(crate) memory_bytes: Option<u64>,
}

pub(crate) fn run(flags: DevFlags) -> Result<(), Error> {
    check(&flags)?;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(io("start the runtime"))?;
    runtime.block_on(dev(&flags))
}

fn check(flags: &DevFlags) -> Result<(), Error> {
    if !(1..=NODES_MAX).contains(&flags.nodes) {
        return Err(
            trine_cli::Error::Usage(format!("--nodes must be between 1 and {NODES_MAX}, not {}", flags.nodes)).into()
        );
    }
    // Room below for the node-to-node ports, and above for the other nodes.
    let (least, most) = (1024 + BELOW_HTTP + 1, u16::MAX - (flags.nodes - 1));
    if !(least..=most).contains(&flags.port) {
        return Err(
            trine_cli::Error::Usage(format!("--port must be between {least} and {most}, not {}", flags.port)).into()
        );
    }
    fits(&flags.data_dir, flags.nodes)
}

/// Keeps a second `trine dev` away from the data for as long as the file is open.
fn lock(data_dir: &Path) -> Result<File, Error> {
    std::fs::create_dir_all(data_dir).map_err(io(format!("create {}", data_dir.display())))?;
    let path = data_dir.join("dev.lock");
    let opened = OpenOptions::new().create(true).write(true).truncate(false).open(&path);
    let file = opened.map_err(io(format!("open {}", path.display())))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(Error::Dev(format!(
            "another `trine dev` uses the data in {}: stop it with Ctrl-C, or choose another --data-dir",
            data_dir.display()
        ))),
        Err(TryLockError::Error(error)) => Err(io(format!("lock {}", path.display()))(error)),
    }
}

/// Refuses to start so few of a cluster's nodes that no shard would have a majority.
fn fits(data_dir: &Path, nodes: u16) -> Result<(), Error> {
    let is_member = |node: &u16| -> Result<bool, Error> {
        Ok(Identity::load(&data_dir.join(name(*node)))?.is_some_and(|identity| !identity.cluster.is_empty()))
    };
    let mut members = 0;
    for node in 0..NODES_MAX {
        members += u16::from(is_member(&node)?);
    }
    if nodes * 2 > members || members <= 1 {
        return Ok(());
    }
    let data_dir = data_dir.display();
    Err(Error::Dev(format!(
        "the data in {data_dir} belongs to a cluster of {members} nodes, which cannot run with {nodes}: use --nodes {members}, or \
         start a new cluster with --data-dir DIR"
    )))
}

fn own_ports(http: u16) -> OwnPorts {
    OWN_PORTS.map(|(listener, port)| {
        let is_free = match UDP_LISTENERS.contains(&format!("listen.{listener}").as_str()) {
            true => UdpSocket::bind(("127.0.0.1", port)).is_ok(),
            false => !taken(port),
        };
        http == HTTP_PORT && is_free
    })
}

fn name(node: u16) -> String {
    format!("node-{}", node + 1)
}

/// Ports beside the one that is asked for.
fn peer(flags: &DevFlags, node: u16, own: OwnPorts) -> Peer {
    // The nodes share this machine, so each gets its part of what one node would take. 0 is the default, as for a node.
    let part = || memory::default_budget_bytes() / u64::from(flags.nodes);
    let memory = flags.memory_bytes.filter(|bytes| *bytes > 0).unwrap_or_else(part);
    let mut set = vec!["telemetry.ingest_own=true".to_owned(), format!("node.memory_bytes={memory}")];
    for ((listener, port), open) in OWN_PORTS.into_iter().zip(own) {
        let at = if node == 0 && open { format!("127.0.0.1:{port}") } else { String::new() };
        set.push(format!("listen.{listener}={at:?}"));
    }
    Peer {
        name: name(node),
        http: flags.port + node,
        rpc: flags.port - BELOW_HTTP + 10 * node,
        gossip: flags.port - BELOW_HTTP + 10 * node + 1,
        set,
    }
}

/// Makes the folder that stands for a bucket.
fn tier_settings(data_dir: &Path) -> Result<[String; 2], Error> {
    let dir = data_dir.join("bucket");
    let dir = std::fs::create_dir_all(&dir)
        .and_then(|()| dir.canonicalize())
        .map_err(io(format!("create {}", dir.display())))?;
    let url = toml::Value::from(format!("file://{}", dir.display()));
    Ok([format!("object_store.url={url}"), "object_store.enable_tier=true".to_owned()])
}

async fn dev(flags: &DevFlags) -> Result<(), Error> {
    // Before the first child: a signal that comes while it starts must not leave it behind.
    let mut stop = Stop::by_signals()?;
    let _lock = lock(&flags.data_dir)?;
    let own = own_ports(flags.port);
    let mut all: Vec<Peer> = (0..flags.nodes).map(|n| peer(flags, n, own)).collect();
    let mut settings = alerts::settings(flags)?;
    if flags.tier {
        settings.extend(tier_settings(&flags.data_dir)?);
    }
    all.iter_mut().for_each(|peer| peer.set.extend(settings.clone()));
    let alerts = alerts::destination(all[0].set.clone())?;
    free(flags).map_err(|(port, error)| port_taken(flags, port, &error))?;
    let nodes = counted(flags.nodes, "node[s]");
    // The nodes run on whether anybody reads this or not.
    drop(out::line(format_args!("Starting {nodes}, data under {}", flags.data_dir.display())));
    let mut peers = Peers::spawn(&flags.data_dir, all)?;
    let running = async {
        peers.wait_ready().await?;
        let url = peers.peers()[0].url();
        let greeting = async {
            greet(flags, &url, own, &alerts).await;
            std::future::pending().await
        };
        tokio::select! {
            failed = peers.keep_running() => failed,
            never = greeting => never,
        }
    };
    let ended = tokio::select! {
        () = stop.asked() => Ok(()),
        failed = running => failed,
    };
    drop(out::line("Stopping"));
    peers.stop().await;
    Ok(ended?)
}

/// Whether the nodes can have all their ports. The error names the first port that they cannot have.
fn free(flags: &DevFlags) -> Result<(), (u16, std::io::Error)> {
    for node in 0..flags.nodes {
        let Peer { http, rpc, gossip, .. } = peer(flags, node, OwnPorts::default());
        for port in [http, rpc] {
            TcpListener::bind(("127.0.0.1", port)).map_err(|error| (port, error))?;
        }
        UdpSocket::bind(("127.0.0.1", gossip)).map_err(|error| (gossip, error))?;
    }
    Ok(())
}

/// The error for a port that is taken, with the same command for ports that are free.
fn port_taken(flags: &DevFlags, port: u16, error: &std::io::Error) -> Error {
    let mut others = (1..=PORT_TRIES).map(|step| DevFlags { port: HTTP_PORT + 100 * step, ..flags.clone() });
    let advice = match others.find(|other| free(other).is_ok()) {
        Some(other) => format!("Start Trine on a free port:\n\n  {}\n", command_line(&other)),
        None => "Choose another --port.".to_owned(),
    };
    Error::Dev(format!(
        "cannot use port {port}: {error}. {advice}\nOr find the program that uses the port with `ss -lntup 'sport = :{port}'`, \
         and stop it."
    ))
}

/// The command that has these flags.
fn command_line(flags: &DevFlags) -> String {
    let mut words = vec![format!("trine dev --port {}", flags.port)];
    words.extend(flags.demo.then(|| "--demo".to_owned()));
    words.extend(flags.tier.then(|| "--tier".to_owned()));
    words.extend((flags.nodes != 3).then(|| format!("--nodes {}", flags.nodes)));
    words.extend(flags.memory_bytes.map(|bytes| format!("--memory-bytes {bytes}")));
    words.extend(flags.alertmanager.iter().map(|url| format!("--alertmanager {}", Quote::None.escape(url))));
    if let Some(file) = &flags.prometheus_config {
        words.push(format!("--prometheus-config={}", Quote::None.escape(&file.to_string_lossy())));
    }
    if flags.data_dir != Path::new("data") {
        words.push(format!("--data-dir={}", Quote::None.escape(&flags.data_dir.to_string_lossy())));
    }
    words.join(" ")
}

/// Writes the shop's history, prints the banner, and keeps the shop running. The cluster outlives a failure of the shop.
async fn greet(flags: &DevFlags, url: &str, own: OwnPorts, alerts: &str) {
    let mut shop = None;
    if flags.demo {
        drop(out::line("Writing the history of the shop"));
        match Demo::begin(url, &SignIn::default(), demo::TENANT).await {
            Ok(begun) => shop = Some(begun),
            Err(error) => drop(out::note(format_args!("warning: the shop does not run: {error}"))),
        }
    }
    drop(out::print(banner(&DevFlags { demo: shop.is_some(), ..flags.clone() }, own, alerts)));
    if let Some(shop) = shop {
        let failure = shop.keep_running().await;
        drop(out::note(format_args!("warning: the shop has stopped: {failure}")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(port: u16, nodes: u16, data_dir: &Path) -> DevFlags {
        DevFlags { data_dir: data_dir.to_owned(), port, nodes, ..DevFlags::default() }
    }

    #[test]
    fn ports_are_within_what_the_nodes_need() {
        let dir = tempfile::tempdir().unwrap();
        for (port, nodes, fits) in [
            (3044, 3, false),
            (3045, 3, true),
            (65533, 3, true),
            (65534, 3, false),
            (65535, 1, true),
            (0, 1, false),
            (9090, 4, true),
            (9090, 10, false),
            (9090, 0, false),
        ] {
            assert_eq!(check(&flags(port, nodes, dir.path())).is_ok(), fits, "--port {port} --nodes {nodes}");
        }
        let text = check(&flags(65535, 3, dir.path())).unwrap_err().to_string();
        assert_eq!(text, "--port must be between 3045 and 65533, not 65535");
    }

    #[test]
    fn memory_is_shared_out_unless_it_is_given() {
        let dir = tempfile::tempdir().unwrap();
        let of = |memory_bytes| {
            let set = peer(&DevFlags { memory_bytes, ..flags(9090, 3, dir.path()) }, 0, [false; OWN_PORTS.len()]).set;
            set.into_iter().find_map(|pair| pair.strip_prefix("node.memory_bytes=").map(str::to_owned)).unwrap()
        };
        let part = (memory::default_budget_bytes() / 3).to_string();
        assert_eq!([of(Some(256 << 20)), of(Some(0)), of(None)], [(256 << 20).to_string(), part.clone(), part]);
    }

    #[test]
    fn a_cluster_is_started_with_a_majority_of_its_nodes_and_may_grow() {
        let dir = tempfile::tempdir().unwrap();
        let join = |node: &str| {
            let mut identity = Identity::load_or_create(&dir.path().join(node), node).unwrap();
            assert!(fits(dir.path(), 1).is_ok(), "a node that never had a cluster is not missed");
            identity.cluster = "c".to_owned();
            identity.save(&dir.path().join(node)).unwrap();
        };
        join("node-1");
        join("node-2");
        let text = fits(dir.path(), 1).unwrap_err().to_string();
        assert!(text.contains("--nodes 2") && text.contains("--data-dir"), "{text}");
        assert!((2..=4).all(|nodes| fits(dir.path(), nodes).is_ok()));
    }

    #[test]
    fn data_have_one_user() {
        let dir = tempfile::tempdir().unwrap();
        let first = lock(dir.path()).unwrap();
        let text = lock(dir.path()).unwrap_err().to_string();
        assert!(text.contains("another `trine dev`") && text.contains("--data-dir"), "{text}");
        drop(first);
        assert!(lock(dir.path()).is_ok());
    }

    #[test]
    fn the_command_for_another_port_keeps_the_other_flags() {
        assert_eq!(command_line(&flags(9190, 3, Path::new("data"))), "trine dev --port 9190");
        let all = DevFlags { demo: true, memory_bytes: Some(5), ..flags(9290, 1, Path::new("my $data")) };
        assert_eq!(
            command_line(&all),
            r"trine dev --port 9290 --demo --nodes 1 --memory-bytes 5 --data-dir=my\ \$data"
        );
    }
}
