//! Host names, IPv4 and IPv6. Each test has a network, a hosts file and name servers of its own.
mod machine;

use std::collections::BTreeSet;
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use serde_json::json;
use trine_actors::discovery::look_up;
use trine_collect::net::resolve;
use trine_test_kit::{Addresses, Http, NodeCommand, Program, binary, is_settled, memory_dir, now_ns, until};

use self::machine::{Machine, serve_names, trine};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the command of a node with the ports 9N90, 7N70 and 7N71, where N is its number.
fn node(dir: &Path, number: u8, listen: &str, advertise: &str, join: &str) -> Command {
    let address = |first: u8, last: u8| format!("{listen}:{first}{number}{last}").parse().unwrap();
    let name = format!("n{number}");
    let node = NodeCommand::new(binary(), &name, dir.join(&name))
        .at(Addresses { http: address(9, 90), rpc: address(7, 70), gossip: address(7, 71) })
        .args(&["--join", join, "--bootstrap-expect", "3"])
        .settings(&["cluster.shards=2", "cluster.key=0123456789abcdef0123"]);
    let mut arguments: Vec<_> = node.command().get_args().map(ToOwned::to_owned).collect();
    let flag = arguments.iter().position(|word| word == "--advertise").expect("the kit sets the address");
    arguments[flag + 1] = advertise.into();
    let mut command = trine();
    command.args(arguments);
    command
}

/// Waits until a command succeeds and prints all parts.
async fn prints(arguments: &[&str], parts: &[&str]) {
    until(&arguments.join(" "), TIMEOUT, || async {
        let output = trine().args(arguments).output().unwrap();
        let text = String::from_utf8_lossy(&output.stdout);
        let is_right = output.status.success() && parts.iter().all(|part| text.contains(part));
        if is_right { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
}

async fn texts(host: &str) -> Vec<String> {
    resolve(host, 1).await.unwrap().iter().map(ToString::to_string).collect()
}

#[tokio::test]
async fn a_name_leads_to_all_its_addresses_of_both_families() {
    let machine = Machine {
        hosts: "127.0.0.2 nodes.test\n127.0.0.3 nodes.test\nfd00::2 nodes.test\n127.0.0.4 other.test\n",
        resolv_conf: "nameserver 127.0.0.53\nsearch ops.test svc.test\noptions ndots:5\n",
        network: "true",
        nodes_count: 1,
    };
    if !machine.enter("a_name_leads_to_all_its_addresses_of_both_families").await {
        return;
    }
    let names = &[
        ("my_shop.ops.test", "fd00::7"),
        ("my_shop.ops.test", "127.0.0.7"),
        ("my_shop.svc.test", "127.0.0.8"),
        ("other.test.ops.test", "127.0.0.9"),
    ];
    serve_names("127.0.0.53", names);
    let set = |addresses: &[&str]| addresses.iter().map(|text| text.parse().unwrap()).collect::<BTreeSet<_>>();
    let seeds = look_up(&["nodes.test:7071", "missing.test:7071", "other.test:7081"].map(str::to_owned), 1).await;
    let [nodes, missing, other] = &seeds[..] else { panic!("{seeds:?}") };
    assert_eq!(nodes.addresses, set(&["127.0.0.2:7071", "127.0.0.3:7071", "[fd00::2]:7071"]));
    assert_eq!(missing.addresses, set(&[]));
    assert_eq!(other.addresses, set(&["127.0.0.4:7081"]), "the hosts file comes before the search domains");

    for host in ["my_shop", "my_shop.ops.test", "my_shop.ops.test."] {
        assert_eq!(texts(host).await, ["127.0.0.7:1", "[fd00::7]:1"], "{host}");
    }
    assert_eq!(resolve("my_shop.ops", 1).await.unwrap_err().to_string(), "look up my_shop.ops: no such host");
    assert_eq!(texts("localhost").await, ["127.0.0.1:1", "[::1]:1"]);
    assert_eq!(texts("fe80::1%lo").await, ["[fe80::1%1]:1"]);

    let _silent = UdpSocket::bind("127.0.0.54:53").unwrap();
    std::fs::write("/etc/resolv.conf", "nameserver 127.0.0.54\nnameserver 127.0.0.53\noptions timeout:30\n").unwrap();
    assert_eq!(texts("my_shop.svc.test").await, ["127.0.0.8:1"], "the second server answers for a dead one");
}

#[tokio::test]
async fn three_nodes_found_a_cluster_and_serve_with_only_ipv6() {
    let machine = Machine {
        hosts: "",
        resolv_conf: "nameserver fd00::53\nsearch other.test ops.test\noptions ndots:5\n",
        network: "ip address delete 127.0.0.1/8 dev lo && for n in 1 2 3 53; do ip address add fd00::$n dev lo nodad; done",
        nodes_count: 3,
    };
    if !machine.enter("three_nodes_found_a_cluster_and_serve_with_only_ipv6").await {
        return;
    }
    assert!(UdpSocket::bind("127.0.0.1:0").is_err(), "even loopback has no IPv4");
    serve_names("fd00::53", &[("a.ops.test", "fd00::1"), ("b.ops.test", "fd00::2"), ("c.ops.test", "fd00::3")]);
    let dir = memory_dir();
    let dir = dir.path();
    let jobs = dir.join("prometheus.yml");
    let job = "scrape_configs: [{job_name: j, scrape_interval: 2s, static_configs: [{targets: ['b:9290', '[fd00::3]:9390']}]}]";
    std::fs::write(&jobs, job).unwrap();
    let nodes = [(1, "0.0.0.0", "a"), (2, "[::]", "[fd00::2]"), (3, "[fd00::3]", "fd00::3")];
    let _nodes = nodes.map(|(number, listen, advertise)| {
        let mut command = node(dir, number, listen, advertise, "a:7171,b:7271,c:7371");
        command.arg("--set").arg(format!("prometheus.config_file={jobs:?}"));
        Program::start(&format!("n{number}"), &mut command, dir)
    });
    let first = Http::new("http://[fd00::1]:9190");
    until("the cluster is settled", TIMEOUT, || is_settled(&first, 3)).await;

    prints(&["status", "--url", "a:9190"], &["a:9190", "[fd00::2]:9290", "[fd00::3]:9390"]).await;
    let rpc = Http::new("http://[fd00::2]:7270");
    until("the nodes take only TLS", TIMEOUT, || async {
        let text = rpc.try_get("/", &[]).await?.text();
        if text.contains("takes only TLS") { Ok(()) } else { Err(text) }
    })
    .await;
    prints(&["query", "promql", "--url", "http://[fd00::3]:9390", "up == 1"], &["b:9290", "[fd00::3]:9390"]).await;

    let mut agent = trine();
    agent.args(["agent", "--url=http://c:9390", "--listen=b:9080", "--otlp-http=[::]:4318", "--state-dir"]);
    let _agent = Program::start("agent", agent.arg(dir.join("agent")), dir);
    let record = json!({"timeUnixNano": now_ns().to_string(), "body": {"stringValue": "over IPv6"}});
    let resource = json!({"attributes": [{"key": "service.name", "value": {"stringValue": "shop"}}]});
    let logs = json!({"resourceLogs": [{"resource": resource, "scopeLogs": [{"logRecords": [record]}]}]});
    let otlp = Http::new("http://[fd00::1]:4318");
    until("the agent takes a line", TIMEOUT, || async {
        otlp.try_post("/v1/logs", &[("content-type", "application/json")], logs.to_string().into()).await?.success()
    })
    .await;
    prints(&["query", "logql", "--url", "[fd00::2]:9290", "{service_name=\"shop\"}"], &["over IPv6"]).await;
}

#[tokio::test]
async fn a_lone_node_without_ipv4_names_itself_in_brackets() {
    let network = "ip address delete 127.0.0.1/8 dev lo";
    let machine = Machine { hosts: "", resolv_conf: "", network, nodes_count: 1 };
    if !machine.enter("a_lone_node_without_ipv4_names_itself_in_brackets").await {
        return;
    }
    let dir = memory_dir();
    let mut command = trine();
    command.args(["node", "--set", "cluster.shards=1", "--data-dir"]).arg(dir.path().join("data"));
    let _node = Program::start("node", &mut command, dir.path());
    prints(&["status", "--url", "localhost:9090"], &["[::1]:9090"]).await;
    let text = Http::new("http://[::1]:7070").get("/", &[]).await.text();
    assert!(text.contains("http://[::1]:9090/"), "{text}");
}

#[tokio::test]
async fn pods_listen_on_both_families_if_they_can_and_other_nodes_stay_on_ipv4() {
    let network = "echo 1 >/proc/sys/net/ipv6/bindv6only";
    let machine = Machine { hosts: "127.0.0.1 peers\n", resolv_conf: "", network, nodes_count: 3 };
    if !machine.enter("pods_listen_on_both_families_if_they_can_and_other_nodes_stay_on_ipv4").await {
        return;
    }
    let dir = memory_dir();
    let dir = dir.path();
    let [mut pod, mut pod_without_ipv6, mut other] =
        [1, 2, 3].map(|number| node(dir, number, "0.0.0.0", "peers", "peers:7171,peers:7271,peers:7371"));
    pod.env("TRINE__CLUSTER__STATEFUL_SET", "trine").args(["--set", "listen.syslog_udp=0.0.0.0:1515"]);
    pod_without_ipv6.env("TRINE__CLUSTER__STATEFUL_SET", "trine").env("NO_IPV6", "1");
    let commands = [("n1", &mut pod), ("n2", &mut pod_without_ipv6), ("n3", &mut other)];
    let _nodes = commands.map(|(name, command)| Program::start(name, command, dir));
    let second = Http::new("http://127.0.0.1:9290");
    until("the cluster is settled", TIMEOUT, || is_settled(&second, 3)).await;

    let accepts = |host: &str| {
        let connect = |port: u16| TcpStream::connect(format!("{host}:{port}").parse::<SocketAddr>().unwrap()).is_ok();
        [9190, 7170, 9290, 9390, 7370].map(connect)
    };
    assert_eq!(accepts("127.0.0.1"), [true; 5]);
    assert_eq!(accepts("[::1]"), [true, true, false, false, false]);

    // A message without a host gets the address of its sender, which must not turn into ::ffff:127.0.0.1.
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(b"<14>1 - - shop - - - hello", "127.0.0.1:1515").unwrap();
    prints(&["query", "logql", "--url", "peers:9190", "{host=\"127.0.0.1\"}"], &["hello"]).await;
}
