//! The binary at a terminal: what it leaves behind, and what it says when something is not as it should be.
//!
//! Everything listens on loopback and keeps its files in a temporary directory; a test that ends takes its processes along.
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

/// A debug build on busy cores is slow.
const PATIENCE: Duration = Duration::from_secs(60);

fn trine() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_trine"));
    command.stdin(Stdio::null());
    command
}

/// Asks `probe` until it gives something; panics with `what` once the patience is over.
fn until<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = probe() {
            return found;
        }
        assert!(Instant::now() < deadline, "not within {PATIENCE:?}: {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// A directory, and every process that has its path among its arguments: killed when dropped.
struct Home(TempDir);

impl Home {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory can be made"))
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    /// Nodes that keep their data here.
    fn nodes(&self) -> Vec<Pid> {
        let here = format!("{}/node-", self.path().display());
        let pids = std::fs::read_dir("/proc").expect("/proc can be read").filter_map(|entry| {
            let pid: i32 = entry.ok()?.file_name().to_str()?.parse().ok()?;
            let arguments = std::fs::read(format!("/proc/{pid}/cmdline")).ok()?;
            String::from_utf8_lossy(&arguments).contains(&here).then_some(pid)
        });
        pids.filter_map(Pid::from_raw).collect()
    }
}

impl Drop for Home {
    fn drop(&mut self) {
        for node in self.nodes() {
            // It may have ended since.
            if let Err(error) = kill_process(node, Signal::KILL) {
                eprintln!("{}: {error}", node.as_raw_nonzero());
            }
        }
    }
}

/// A port from which `trine dev` can count up, and down to its node-to-node ports.
fn dev_port() -> u16 {
    dev_port_from(20_000)
}

/// The same at `least` or above it.
fn dev_port_from(least: u16) -> u16 {
    let first = least + 50 * u16::try_from(std::process::id() % 200).expect("below 200");
    let free = |port: u16| {
        (0..3).all(|n| {
            let (http, rpc) = (port + n, port - 2020 + 10 * n);
            TcpListener::bind(("127.0.0.1", http)).is_ok()
                && TcpListener::bind(("127.0.0.1", rpc)).is_ok()
                && UdpSocket::bind(("127.0.0.1", rpc + 1)).is_ok()
        })
    };
    (first..first + 2000).step_by(50).find(|port| free(*port)).expect("loopback has free ports")
}

/// A `trine dev` that has just started its last node.
fn dev(home: &Home, nodes: usize) -> Child {
    let mut command = trine();
    command.args(["dev", "--port", &dev_port().to_string(), "--nodes", &nodes.to_string(), "--data-dir"]);
    let child = command.arg(home.path()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("trine starts");
    until("dev starts its nodes", || (home.nodes().len() == nodes).then_some(()));
    child
}

#[test]
fn dev_takes_its_nodes_along_however_it_ends() {
    for signal in [Signal::TERM, Signal::INT, Signal::KILL] {
        let home = Home::new();
        let mut child = dev(&home, 3);
        kill_process(Pid::from_child(&child), signal).unwrap();
        let status = until("dev ends", || child.try_wait().unwrap());
        if signal == Signal::KILL {
            until("the nodes end", || home.nodes().is_empty().then_some(()));
        } else {
            assert!(status.success(), "{signal:?}: {status}");
            assert_eq!(home.nodes(), [], "{signal:?}");
        }
    }
}

#[test]
fn dev_with_the_demo_prints_one_address_and_keeps_the_shop_running() {
    let home = Home::new();
    // Another test counts up from the first free port at the same time.
    let port = dev_port_from(14_000);
    let (url, log) = (format!("http://127.0.0.1:{port}"), home.path().join("out"));
    let mut command = trine();
    command.args(["dev", "--demo", "--nodes", "1", "--port", &port.to_string(), "--data-dir"]).arg(home.path());
    command.env("TRINE__CLUSTER__SHARDS", "2").stdout(std::fs::File::create(&log).unwrap());
    let mut child = command.spawn().unwrap();
    let banner = until("the banner", || std::fs::read_to_string(&log).ok().filter(|text| text.contains("Ctrl-C")));
    assert!(banner.contains("\nHealthy: 1 of 1") && banner.contains(&format!("Open {url}\n")), "{banner}");
    assert!(banner.matches("://").count() == 1 && banner.contains("tenant `demo`"), "{banner}");
    let query =
        |arguments: &[&str]| trine().arg("query").args(arguments).args(["--url", &url]).output().unwrap().stdout;
    let newest = || query(&["logql", "{service_name=\"frontend\"}", "--tenant", "demo", "--limit", "1"]);
    let of_history = newest();
    assert!(!of_history.is_empty());
    until("a new line", || (newest() != of_history).then_some(()));
    let curve = ["promql", "count_over_time(trine_node_memory_bytes[1m]) > 1", "--tenant", "trine"];
    until("a curve of the node", || (!query(&curve).is_empty()).then_some(()));
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    assert!(child.wait().unwrap().success());
}

/// Addresses for HTTP, for other nodes and for gossip.
fn addresses() -> [String; 3] {
    let (any, free) = (("127.0.0.1", 0), "loopback has a free port");
    let held = [TcpListener::bind(any).expect(free), TcpListener::bind(any).expect(free)];
    let [http, rpc] = held.map(|l| l.local_addr().expect(free).to_string());
    [http, rpc, UdpSocket::bind(any).and_then(|s| s.local_addr()).expect(free).to_string()]
}

/// A node in no cluster: it waits for two others. Its HTTP API is at the returned URL.
fn lonely_node(home: &Home) -> (Child, String) {
    let [http, rpc, gossip] = addresses();
    let child = node(&home.path().join("node-1"), &http, &rpc, &gossip)
        .args(["--bootstrap-expect", "3", "--join", &gossip])
        .stderr(Stdio::null())
        .spawn();
    (child.expect("trine starts"), format!("http://{http}"))
}

fn node(data_dir: &Path, http: &str, rpc: &str, gossip: &str) -> Command {
    named_node("n1", data_dir, http, rpc, gossip)
}

fn named_node(name: &str, data_dir: &Path, http: &str, rpc: &str, gossip: &str) -> Command {
    let mut command = trine();
    command.args(["node", "--node-name", name, "--advertise", "127.0.0.1", "--data-dir"]).arg(data_dir);
    command.args(["--http", http, "--rpc", rpc, "--gossip", gossip]);
    for listener in ["loki", "tempo", "mimir", "otlp_grpc", "otlp_http"] {
        command.args(["--set", &format!("listen.{listener}=\"\"")]);
    }
    command
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned()
}

#[test]
fn admin_says_what_a_node_without_a_cluster_waits_for() {
    let home = Home::new();
    let (mut child, url) = lonely_node(&home);
    let admin = |arguments: &[&str]| trine().args(["admin", "--url", &url]).args(arguments).output().unwrap();
    let status = until("the node sees itself", || {
        let status = admin(&["status"]);
        said(&status).contains("1 live node").then_some(status)
    });
    for output in [status, admin(&["flush"])] {
        let text = said(&output);
        assert!(!output.status.success(), "{text}");
        for part in ["not in a cluster yet", "cluster.bootstrap_expect", "(3)", "n1"] {
            assert!(text.contains(part), "{text}");
        }
        assert!(!text.contains("every shard") && !text.contains("0 shards"), "{text}");
    }
    assert!(admin(&["status", "--json"]).status.success());
    child.kill().and_then(|()| child.wait()).unwrap();
}

/// The output of `trine admin status --json` for a node, once it has this text.
fn status_with(http: &str, text: &str) -> String {
    let arguments = ["admin", "--url", &format!("http://{http}"), "status", "--json"];
    let status = || said(&trine().args(arguments).output().expect("trine starts"));
    until(text, || Some(status()).filter(|status| status.contains(text)))
}

#[test]
fn a_second_node_on_the_same_data_is_refused() {
    let home = Home::new();
    let (mut first, url) = lonely_node(&home);
    status_with(url.trim_start_matches("http://"), "{");
    let [http, rpc, gossip] = addresses();
    let second = node(&home.path().join("node-1"), &http, &rpc, &gossip).output().unwrap();
    assert!(!second.status.success() && said(&second).contains("another node uses the data directory"), "{second:?}");
    first.kill().and_then(|()| first.wait()).unwrap();
}

#[test]
fn a_new_node_at_an_old_address_stays_out_of_the_old_cluster() {
    let home = Home::new();
    let log = home.path().join("log");
    let start = |name: &str, [http, rpc, gossip]: &[String; 3], arguments: &[&str]| {
        let mut command = named_node(name, &home.path().join(name), http, rpc, gossip);
        command.args(["--set", "cluster.shards=1"]).args(arguments);
        command.stderr(std::fs::File::options().create(true).append(true).open(&log).unwrap()).spawn().unwrap()
    };
    let founder = addresses();
    let mut nodes = vec![start("node-1", &founder, &[])];
    status_with(&founder[0], "node-1");
    let reused = addresses();
    let mut old = start("node-2", &reused, &["--join", &founder[2], "--bootstrap-expect", "0"]);
    status_with(&founder[0], "node-2");
    old.kill().and_then(|()| old.wait()).unwrap();

    let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
    nodes.push(start("node-3", &reused, &["--join", &silent.local_addr().unwrap().to_string()]));
    let is_told = || std::fs::read_to_string(&log).unwrap().contains("cluster.join leads to no node of that cluster");
    until("the new node hears of the old cluster", || is_told().then_some(()));
    assert!(!status_with(&founder[0], "node-1").contains("node-3"));
    for mut node in nodes {
        node.kill().and_then(|()| node.wait()).unwrap();
    }
}

#[test]
fn a_taken_port_names_its_key_and_what_to_do() {
    let home = Home::new();
    let (tcp, udp) = (TcpListener::bind("127.0.0.1:0").unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
    let (tcp, udp) = (tcp.local_addr().map(|at| (tcp, at)).unwrap(), udp.local_addr().map(|at| (udp, at)).unwrap());
    let (taken, taken_udp, any) = (tcp.1.to_string(), udp.1.to_string(), "127.0.0.1:0");
    for (http, rpc, gossip, key, port) in [
        (taken.as_str(), any, any, "listen.http", tcp.1.port()),
        (any, taken.as_str(), any, "listen.rpc", tcp.1.port()),
        (any, any, taken_udp.as_str(), "listen.gossip", udp.1.port()),
    ] {
        let output = node(&home.path().join("node-1"), http, rpc, gossip).output().unwrap();
        let text = said(&output);
        assert!(!output.status.success() && text.contains(key) && text.contains(&format!("sport = :{port}")), "{text}");
    }
    let dev =
        trine().args(["dev", "--port", &tcp.1.port().to_string(), "--data-dir"]).arg(home.path()).output().unwrap();
    let text = said(&dev);
    assert!(!dev.status.success() && text.contains("ss -lntup"), "{text}");
    let advised = text.lines().find(|line| line.starts_with("  trine dev --port ")).expect(&text);
    assert!(advised.ends_with(&format!("--data-dir={}", home.path().display())), "{text}");
}

#[test]
fn a_stop_keeps_the_last_records_of_the_audit_trail() {
    let home = Home::new();
    let [http, rpc, gossip] = addresses();
    let start = || {
        let mut command = node(&home.path().join("node-1"), &http, &rpc, &gossip);
        command.stderr(Stdio::null()).spawn().expect("trine starts")
    };
    let url = format!("http://{http}");
    let admin = |arguments: &[&str]| trine().args(["admin", "--url", &url]).args(arguments).output().unwrap();
    let mut first = start();
    until("the node takes changes", || admin(&["flush"]).status.success().then_some(()));
    for (command, change) in [("settings", "access.mode=observe"), ("limits", "metrics.max_label_names_per_series=77")]
    {
        let changed = admin(&[command, "set", change]);
        assert!(changed.status.success(), "{}", said(&changed));
        until("the node lists requests without tokens", || said(&admin(&["access"])).contains("observe").then_some(()));
    }
    kill_process(Pid::from_child(&first), Signal::TERM).unwrap();
    assert!(first.wait().unwrap().success());
    let mut second = start();
    until("the change in the audit trail", || said(&admin(&["audit"])).contains("PATCH /admin/v1/").then_some(()));
    second.kill().and_then(|()| second.wait()).unwrap();
}

/// Every file of the corpus ends as its README says.
#[test]
fn rule_tests_end_as_promtools_do() {
    let Some(corpus) = trine_samples::outside("conformance/ruletest", "left out") else { return };
    let table = std::fs::read_to_string(corpus.join("README.md")).unwrap();
    let mut count = 0;
    for row in table.lines().filter(|line| line.starts_with('|')) {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let [_, files, options, exit, _] = cells[..] else { panic!("{row}") };
        let Ok(exit) = exit.parse::<i32>() else { continue };
        for file in files.split(", ") {
            let path = corpus.join(format!("promtool/{file}.yml"));
            let options = options.trim_matches('`').split_whitespace();
            let output = trine().args(["rules", "test"]).args(options).arg(&path).output().unwrap();
            assert_eq!(output.status.code(), Some(exit), "{row}, {file}: {}", String::from_utf8_lossy(&output.stderr));
            count += 1;
        }
    }
    assert!(count > 15, "{count}");
}

fn rule_files(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(dir).expect("the corpus can be read").flatten() {
        let path = entry.path();
        if path.is_dir() {
            rule_files(&path, found);
        } else if path.extension().is_some_and(|kind| kind == "yml" || kind == "yaml")
            && std::fs::read_to_string(&path).is_ok_and(|text| text.lines().any(|line| line.starts_with("groups:")))
        {
            found.push(path);
        }
    }
}

#[test]
fn public_rules_and_the_seeds_alerts_load() {
    let Some(data) = trine_samples::outside("data", "left out") else { return };
    let mut files = Vec::new();
    ["rules", "seeds"].iter().for_each(|dir| rule_files(&data.join(dir), &mut files));
    assert!(files.len() > 100, "{}", files.len());
    let output = trine().args(["rules", "check"]).args(&files).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}
