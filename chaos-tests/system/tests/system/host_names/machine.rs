//! A machine of a test's own: namespaces without a way out, with their own hosts file and name servers.
use std::net::{IpAddr, UdpSocket};
use std::process::Command;

use trine_test_kit::{Turn, binary, output_of, skip};

/// Folder with the library of `preload.c`. It is set for the copy of the test that runs in the namespaces.
const INSIDE: &str = "TRINE_TEST_OWN_MACHINE";
const SET_UP: &str = r#"mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/resolv.conf" /etc/resolv.conf &&
    ip link set lo up && eval "$1" && shift && exec "$@""#;

/// Contents of the machine.
pub(super) struct Machine {
    pub(super) hosts: &'static str,
    pub(super) resolv_conf: &'static str,
    /// Shell commands that prepare the network.
    pub(super) network: &'static str,
    pub(super) nodes_count: usize,
}

impl Machine {
    /// Returns whether the caller runs on the machine. If not, runs the test there.
    pub(super) async fn enter(self, test: &str) -> bool {
        if std::env::var_os(INSIDE).is_some() {
            return true;
        }
        // The usual folder of temporary files may forbid programs.
        std::fs::create_dir_all(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let files =
            [("hosts", self.hosts), ("resolv.conf", self.resolv_conf), ("preload.c", include_str!("preload.c"))];
        for (name, text) in files {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let below = || {
            let mut command = Command::new("unshare");
            command.args(["--map-root-user", "--mount", "--net", "sh", "-c", SET_UP]).arg(dir.path()).arg(self.network);
            command
        };
        if !below().arg("true").status().is_ok_and(|status| status.success()) {
            skip(test, "this machine lacks namespaces, IPv6 or the program ip");
            return false;
        }
        output_of(Command::new("cc").args(["-shared", "-fPIC", "-o", "preload.so", "preload.c"]).current_dir(&dir));
        let mut command = below();
        command.arg(std::env::current_exe().unwrap()).arg(test).env(INSIDE, dir.path()).env("TRINE_BIN", binary());
        for proxy in ["http_proxy", "HTTP_PROXY", "all_proxy", "ALL_PROXY"] {
            command.env_remove(proxy);
        }
        let _turn = Turn::take(self.nodes_count).await;
        let output = output_of(&mut command);
        assert!(output.contains("ok. 1 passed"), "{output}");
        false
    }
}

/// Returns a command for the binary, which ends if it uses glibc's resolver.
pub(super) fn trine() -> Command {
    let mut command = Command::new(binary());
    command.env("LD_PRELOAD", format!("{}/preload.so", std::env::var(INSIDE).unwrap()));
    command
}

/// Starts a name server that knows these pairs of name and address.
pub(super) fn serve_names(ip: &str, names: &'static [(&str, &str)]) {
    let socket = UdpSocket::bind((ip.parse::<IpAddr>().unwrap(), 53)).unwrap();
    std::thread::spawn(move || {
        let mut query = [0; 1024];
        while let Ok((_, client)) = socket.recv_from(&mut query) {
            socket.send_to(&answer(&query, names), client).unwrap();
        }
    });
}

fn answer(query: &[u8], names: &[(&str, &str)]) -> Vec<u8> {
    const AAAA: u8 = 28;
    let mut labels = Vec::new();
    let mut end = 12;
    while query[end] > 0 {
        let next = end + 1 + usize::from(query[end]);
        labels.push(String::from_utf8_lossy(&query[end + 1..next]));
        end = next;
    }
    let name = labels.join(".");
    let kind = query[end + 2];
    let known: Vec<IpAddr> = names.iter().filter(|pair| pair.0 == name).map(|pair| pair.1.parse().unwrap()).collect();
    let wanted: Vec<_> = known.iter().filter(|ip| ip.is_ipv6() == (kind == AAAA)).collect();
    let status = if known.is_empty() { 0x83 } else { 0x80 };
    let header = [query[0], query[1], 0x85, status, 0, 1, 0, wanted.len() as u8, 0, 0, 0, 0];
    let mut reply = [&header[..], &query[12..end + 5]].concat();
    for ip in wanted {
        let data = match ip {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };
        reply.extend([0xC0, 12, 0, kind, 0, 1, 0, 0, 0, 0, 0, data.len() as u8]);
        reply.extend(data);
    }
    reply
}
