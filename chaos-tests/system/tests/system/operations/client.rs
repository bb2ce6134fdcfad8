//! Pods find each other through a real API server, while DNS is down or stale.
use std::net::{Ipv4Addr, UdpSocket};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::json;
use trine_test_kit::{
    Addresses, ApiServer, Http, NodeCommand, Program, binary, is_settled, memory_dir, until, until_blocking,
};

const TIMEOUT: Duration = Duration::from_secs(60);
/// Longer than the interval between two lookups, with the timeout of DNS.
const QUIET: Duration = Duration::from_secs(8);
const MOUNTS: &str = r#"mount --bind "$0" /etc/hosts && mount --bind "$1" /etc/resolv.conf && shift && exec "$@""#;
const JOB: &str =
    "scrape_configs: [{job_name: j, kubernetes_sd_configs: [{role: endpoints, namespaces: {names: [ops]}}]}]";

struct Pod {
    program: Program,
    http: Http,
}

fn ip(host: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 1, host)
}

/// Starts a pod that can resolve only its own name and the `stale` line of a hosts file.
fn start(api: &ApiServer, dir: &Path, ordinal: u8, host: u8, stale: &str) -> Pod {
    let name = format!("trine-{ordinal}");
    let full_name = format!("{name}.peers.test");
    let hosts = api.write(&format!("hosts-{host}"), &format!("{} {full_name}\n{stale}\n", ip(host)));
    let addresses = Addresses::on(ip(host));
    let join = format!("peers:{},k8s:peers", addresses.gossip.port());
    let node = NodeCommand::new(binary(), &name, dir.join(&name))
        .at(addresses)
        .args(&["--join", &join, "--bootstrap-expect", "3"])
        .settings(&["cluster.shards=2", &format!("prometheus.config_file={:?}", api.dir().join("job.yml"))]);
    let mut arguments: Vec<_> = node.command().get_args().map(ToOwned::to_owned).collect();
    let flag = arguments.iter().position(|word| word == "--advertise").expect("the kit sets the address");
    arguments[flag + 1] = full_name.into();
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", MOUNTS]).args([hosts, api.dir().join("resolv.conf"), binary()]);
    Pod { program: Program::start(&format!("{name}-at-{host}"), command.args(arguments), dir), http: node.http() }
}

/// Writes the slice of the Service, with the pods in the order of their ordinals.
async fn publish(api: &ApiServer, hosts: &[u8]) {
    let endpoint = |(ordinal, host): (usize, &u8)| {
        let pod = json!({"kind": "Pod", "name": format!("trine-{ordinal}")});
        json!({"addresses": [ip(*host)], "conditions": {"ready": false}, "zone": format!("z{ordinal}"), "targetRef": pod})
    };
    api.apply(json!({
        "kind": "EndpointSlice",
        "metadata": {"namespace": "ops", "name": "peers", "labels": {"kubernetes.io/service-name": "peers"}},
        "addressType": "IPv4",
        "ports": [{"name": "gossip", "port": Addresses::on(ip(1)).gossip.port()}],
        "endpoints": hosts.iter().enumerate().map(endpoint).collect::<Vec<_>>(),
    }))
    .await;
}

async fn ready(pod: &Pod) {
    until("a pod is ready", TIMEOUT, || async { pod.http.try_get("/ready", &[]).await?.success() }).await;
}

/// Gives the pods an account that may not watch slices, and a job that finds Endpoints above their capacity.
async fn prepare(api: &ApiServer) {
    let annotations = json!({"endpoints.kubernetes.io/over-capacity": "truncated"});
    let metadata = json!({"namespace": "ops", "name": "large", "annotations": annotations});
    api.apply(json!({"kind": "Endpoints", "metadata": metadata})).await;
    for object in [
        "serviceaccount trine",
        "role peers --verb=list --resource=endpointslices",
        "role job --verb=list,watch --resource=endpoints,pods,services",
        "rolebinding peers --role=peers --serviceaccount=ops:trine",
        "rolebinding job --role=job --serviceaccount=ops:trine",
    ] {
        api.kubectl(&["-n", "ops", "create"].into_iter().chain(object.split(' ')).collect::<Vec<_>>());
    }
    api.mount_account("ops", "trine").await;
    api.write("job.yml", JOB);
}

#[tokio::test]
async fn pods_found_a_cluster_come_back_and_join_without_dns() {
    let Some(api) = ApiServer::around_test() else { return };
    prepare(&api).await;
    let _silent_dns = UdpSocket::bind((ip(53), 53)).unwrap();
    api.write("resolv.conf", &format!("nameserver {}\noptions timeout:30 attempts:3\n", ip(53)));
    let dir = memory_dir();
    let start = |ordinal, host, stale| start(&api, dir.path(), ordinal, host, stale);

    publish(&api, &[1, 2, 3]).await;
    let mut lonely = start(1, 2, "");
    until("/ready names DNS", TIMEOUT, || async {
        let text = lonely.http.try_get("/ready", &[]).await?.text();
        if text.contains("DNS does not resolve peers:") { Ok(()) } else { Err(text) }
    })
    .await;
    // The founder's DNS has a pod that is gone.
    let (founder, third) = (start(0, 1, "10.77.1.99 peers"), start(2, 3, ""));
    until("the cluster is settled", TIMEOUT, || is_settled(&founder.http, 3)).await;
    assert!(founder.http.get("/admin/v1/nodes", &[]).await.text().contains("\"z2\""), "zones come from the slice");

    assert!(lonely.program.stop().await.success());
    publish(&api, &[1, 4, 3, 5]).await;
    let (restarted, new) = (start(1, 4, ""), start(3, 5, ""));
    ready(&restarted).await;
    ready(&new).await;

    let mut last = (0, Instant::now());
    until_blocking("a whole cluster stops asking for its pods", TIMEOUT, || {
        let count = std::fs::read_to_string(api.dir().join("audit.log")).unwrap().matches("/endpointslices?").count();
        if count != last.0 {
            last = (count, Instant::now());
        }
        if count > 0 && last.1.elapsed() > QUIET { Ok(()) } else { Err(format!("{count} lists")) }
    });
    for pod in [&third, &restarted] {
        let log = pod.program.log();
        for warning in ["DNS does not resolve entries", "over-capacity"] {
            assert_eq!(log.matches(warning).count(), 1, "{warning}: {log}");
        }
    }
}
