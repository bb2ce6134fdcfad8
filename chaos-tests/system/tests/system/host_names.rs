//! Entries of `cluster.join` against the system's resolver, with a hosts file of the test's own.
use std::collections::BTreeSet;
use std::process::Command;

use trine_actors::discovery::look_up;
use trine_test_kit::{output_of, skip};

/// Set for the copy of the test that runs in namespaces.
const INSIDE: &str = "TRINE_TEST_OWN_HOSTS";
const HOSTS: &str = "127.0.0.2 nodes.test\n127.0.0.3 nodes.test\nfd00::2 nodes.test\n127.0.0.4 other.test\n";

/// Runs a test again with a hosts file of its own, and without a network.
fn run_with_own_hosts(test: &str) {
    let hosts = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(hosts.path(), HOSTS).unwrap();
    let below = || {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "--net", "sh", "-c"]);
        command.arg(r#"mount --bind "$0" /etc/hosts && exec "$@""#).arg(hosts.path());
        command
    };
    if !below().arg("true").status().is_ok_and(|status| status.success()) {
        return skip(test, "this machine allows no namespaces");
    }
    let mut command = below();
    command.arg(std::env::current_exe().unwrap()).arg(test).env(INSIDE, "1").env("RESOLV_MULTI", "on");
    let output = output_of(&mut command);
    assert!(output.contains("ok. 1 passed"), "{output}");
}

#[tokio::test]
async fn a_name_leads_to_all_its_addresses_of_both_families() {
    if std::env::var_os(INSIDE).is_none() {
        return run_with_own_hosts("a_name_leads_to_all_its_addresses_of_both_families");
    }
    let set = |addresses: &[&str]| addresses.iter().map(|text| text.parse().unwrap()).collect::<BTreeSet<_>>();
    let seeds = look_up(&["nodes.test:7071", "missing.test:7071", "other.test:7081"].map(str::to_owned), 1).await;
    let [nodes, missing, other] = &seeds[..] else { panic!("{seeds:?}") };
    assert_eq!(nodes.addresses, set(&["127.0.0.2:7071", "127.0.0.3:7071", "[fd00::2]:7071"]));
    assert_eq!(missing.addresses, set(&[]));
    assert_eq!(other.addresses, set(&["127.0.0.4:7081"]));
}
