//! The binary at a terminal: what it leaves behind, and what it says when something is not as it should be.
//!
//! Everything listens on loopback and keeps its files in a temporary directory; a test that ends takes its processes along.
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use trine_test_kit::{Addresses, NodeCommand, Program, Turn, binary, own_address, until_blocking};

/// A debug build on busy cores is slow.
const PATIENCE: Duration = Duration::from_secs(60);

fn trine() -> Command {
    let mut command = Command::new(binary());
    command.stdin(Stdio::null());
    command
}

/// Waits until `probe` gives something.
fn wait_for<T>(what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
    until_blocking(what, PATIENCE, || probe().ok_or_else(|| "not yet".to_owned()))
}

/// The directory and the turn of a test. Dropping it kills the nodes that keep their data there.
struct Home {
    dir: TempDir,
    _turn: Turn,
}

impl Home {
    fn new(nodes_count: usize) -> Self {
        let turn = Turn::take_blocking(nodes_count);
        Self { dir: tempfile::tempdir().expect("a temporary directory can be made"), _turn: turn }
    }

    /// Describes a node with its data here.
    fn node(&self, name: &str) -> NodeCommand {
        NodeCommand::new(binary(), name, self.path().join(name))
    }

    fn path(&self) -> &Path {
        self.dir.path()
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
///
/// The command listens on 127.0.0.1 alone. So each test has its own range, from 2020 below `least` to 4000 above it.
/// These ports are below those of the kit and of outgoing connections, so nothing takes one before the node listens.
fn dev_port(least: u16) -> u16 {
    let first = least + 50 * u16::try_from(std::process::id() % 40).expect("below 40");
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
    command.args(["dev", "--port", &dev_port(12_100).to_string(), "--nodes", &nodes.to_string(), "--data-dir"]);
    let child = command.arg(home.path()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("trine starts");
    wait_for("dev starts its nodes", || (home.nodes().len() == nodes).then_some(()));
    child
}

#[test]
fn dev_takes_its_nodes_along_however_it_ends() {
    for signal in [Signal::TERM, Signal::INT, Signal::KILL] {
        let home = Home::new(3);
        let mut child = dev(&home, 3);
        kill_process(Pid::from_child(&child), signal).unwrap();
        let status = wait_for("dev ends", || child.try_wait().unwrap());
        if signal == Signal::KILL {
            wait_for("the nodes end", || home.nodes().is_empty().then_some(()));
        } else {
            assert!(status.success(), "{signal:?}: {status}");
            assert_eq!(home.nodes(), [], "{signal:?}");
        }
    }
}

#[test]
fn dev_with_the_demo_prints_one_address_and_keeps_the_shop_running() {
    let home = Home::new(1);
    let port = dev_port(18_200);
    let (url, log) = (format!("http://127.0.0.1:{port}"), home.path().join("out"));
    let mut command = trine();
    command.args(["dev", "--demo", "--nodes", "1", "--port", &port.to_string(), "--data-dir"]).arg(home.path());
    command.env("TRINE__CLUSTER__SHARDS", "2").stdout(std::fs::File::create(&log).unwrap());
    let mut child = command.spawn().unwrap();
    let banner = wait_for("the banner", || std::fs::read_to_string(&log).ok().filter(|text| text.contains("Ctrl-C")));
    assert!(banner.contains("\nHealthy: 1 of 1") && banner.contains(&format!("Open {url}\n")), "{banner}");
    assert!(banner.matches("://").count() == 1 && banner.contains("tenant `demo`"), "{banner}");
    assert!(banner.contains("1 of 1 node ready") && banner.contains("Alerts go nowhere"), "{banner}");
    let query =
        |arguments: &[&str]| trine().arg("query").args(arguments).args(["--url", &url]).output().unwrap().stdout;
    let newest = || query(&["logql", "{service_name=\"frontend\"}", "--tenant", "demo", "--limit", "1"]);
    let of_history = newest();
    assert!(!of_history.is_empty());
    wait_for("a new line", || (newest() != of_history).then_some(()));
    let curve = ["promql", "count_over_time(trine_node_memory_bytes[1m]) > 1", "--tenant", "trine"];
    wait_for("a curve of the node", || (!query(&curve).is_empty()).then_some(()));
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    assert!(child.wait().unwrap().success());
}

/// Starts a node that waits for two others, and so is in no cluster.
fn lonely_node(home: &Home) -> (Program, NodeCommand) {
    let node = home.node("node-1");
    let node = node.clone().join(&[node.addresses.gossip], 3);
    (node.spawn(home.path()), node)
}

fn admin(node: &NodeCommand, arguments: &[&str]) -> Output {
    trine().args(["admin", "--url", &node.url()]).args(arguments).output().expect("trine starts")
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&[output.stdout.as_slice(), &output.stderr].concat()).into_owned()
}

#[test]
fn admin_says_what_a_node_without_a_cluster_waits_for() {
    let home = Home::new(1);
    let (_program, node) = lonely_node(&home);
    let admin = |arguments: &[&str]| admin(&node, arguments);
    let status = wait_for("the node sees itself", || {
        let status = admin(&["status"]);
        said(&status).contains("1 live node").then_some(status)
    });
    for output in [status, admin(&["flush"])] {
        let text = said(&output);
        assert!(!output.status.success(), "{text}");
        for part in ["not in a cluster yet", "cluster.bootstrap_expect", "(3)", "node-1"] {
            assert!(text.contains(part), "{text}");
        }
        assert!(!text.contains("every shard") && !text.contains("0 shards"), "{text}");
    }
    assert!(admin(&["status", "--json"]).status.success());
}

/// The output of `trine admin status --json` for a node, once it has this text.
fn status_with(node: &NodeCommand, text: &str) -> String {
    wait_for(text, || Some(said(&admin(node, &["status", "--json"]))).filter(|status| status.contains(text)))
}

#[test]
fn a_second_node_on_the_same_data_is_refused() {
    let home = Home::new(1);
    let (_program, first) = lonely_node(&home);
    status_with(&first, "{");
    let second = home.node("node-1").command().output().unwrap();
    assert!(!second.status.success() && said(&second).contains("another node uses the data directory"), "{second:?}");
}

#[test]
fn a_new_node_at_an_old_address_stays_out_of_the_old_cluster() {
    let home = Home::new(2);
    let node = |name: &str| home.node(name).settings(&["cluster.shards=1"]);
    let founder = node("node-1");
    let _founder = founder.spawn(home.path());
    status_with(&founder, "node-1");
    let old = node("node-2").join(&[founder.addresses.gossip], 0);
    let program = old.spawn(home.path());
    status_with(&founder, "node-2");
    drop(program);

    let silent = UdpSocket::bind(own_address()).unwrap();
    let new = node("node-3").at(old.addresses).args(&["--join", &silent.local_addr().unwrap().to_string()]);
    let program = new.spawn(home.path());
    let is_told = || program.log().contains("cluster.join leads to no node of that cluster");
    wait_for("the new node hears of the old cluster", || is_told().then_some(()));
    assert!(!status_with(&founder, "node-1").contains("node-3"));
}

#[test]
fn a_taken_port_names_its_key_and_what_to_do() {
    let home = Home::new(1);
    let is_refused = |key: &str, address: SocketAddr, addresses: Addresses| {
        let output = home.node("node-1").at(addresses).command().output().unwrap();
        let (text, advice) = (said(&output), format!("sport = :{}", address.port()));
        assert!(!output.status.success() && text.contains(key) && text.contains(&advice), "{text}");
    };
    let (tcp, udp) = (TcpListener::bind("127.0.0.1:0").unwrap(), UdpSocket::bind("127.0.0.1:0").unwrap());
    let (taken, taken_udp) = (tcp.local_addr().unwrap(), udp.local_addr().unwrap());
    is_refused("listen.http", taken, Addresses { http: taken, ..Addresses::localhost() });
    is_refused("listen.rpc", taken, Addresses { rpc: taken, ..Addresses::localhost() });
    is_refused("listen.gossip", taken_udp, Addresses { gossip: taken_udp, ..Addresses::localhost() });
    let dev =
        trine().args(["dev", "--port", &taken.port().to_string(), "--data-dir"]).arg(home.path()).output().unwrap();
    let text = said(&dev);
    assert!(!dev.status.success() && text.contains("ss -lntup"), "{text}");
    let advised = text.lines().find(|line| line.starts_with("  trine dev --port ")).expect(&text);
    assert!(advised.ends_with(&format!("--data-dir={}", home.path().display())), "{text}");
}

#[test]
fn a_stop_keeps_the_last_records_of_the_audit_trail() {
    let home = Home::new(1);
    let node = home.node("node-1").settings(&["node.stop_delay_s=5"]);
    let admin = |arguments: &[&str]| admin(&node, arguments);
    let mut first = node.spawn(home.path());
    wait_for("the node takes changes", || admin(&["flush"]).status.success().then_some(()));
    for (command, change) in [("settings", "access.mode=observe"), ("limits", "metrics.max_label_names_per_series=77")]
    {
        let changed = admin(&[command, "set", change]);
        assert!(changed.status.success(), "{}", said(&changed));
        wait_for("the node lists requests without tokens", || {
            said(&admin(&["access"])).contains("observe").then_some(())
        });
    }
    first.signal(Signal::TERM);
    assert!(wait_for("the end of the node", || first.status().unwrap()).success());
    let _second = node.spawn(home.path());
    wait_for("the change in the audit trail", || said(&admin(&["audit"])).contains("PATCH /admin/v1/").then_some(()));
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
