//! A node on a small file system of its own that fills up and is emptied again. Needs the right to mount a tmpfs.

use std::cell::Cell;
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use trine_test_kit::{Http, NodeCommand, Program, Turn, binary, installed, now_ns, skip, until};

const DISK_MIB: usize = 700;
const RESERVE_MIB: usize = 200;
const PATIENCE: Duration = Duration::from_secs(60);

/// A mounted tmpfs; unmounted when dropped.
struct Mount(PathBuf);

impl Mount {
    /// The error is the refusal of `mount`.
    fn new(at: PathBuf) -> Result<Self, String> {
        std::fs::create_dir(&at).unwrap();
        let size = format!("size={DISK_MIB}m");
        let mut mount = Command::new(installed("mount", "mount"));
        let done = mount.args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(&at).output().unwrap();
        if done.status.success() { Ok(Self(at)) } else { Err(String::from_utf8_lossy(&done.stderr).into_owned()) }
    }

    fn free_mib(&self) -> usize {
        let stat = rustix::fs::statvfs(&self.0).unwrap();
        ((stat.f_bavail * stat.f_frsize) >> 20) as usize
    }

    /// Leaves this many MiB free, or none at all.
    fn fill(&self, leave_mib: usize) {
        let mut ballast = File::options().create(true).append(true).open(self.ballast()).unwrap();
        while self.free_mib() > leave_mib {
            if let Err(error) = ballast.write_all(&vec![1; 1 << 20]) {
                assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
                return;
            }
        }
    }

    fn empty(&self) {
        std::fs::remove_file(self.ballast()).unwrap();
    }

    fn ballast(&self) -> PathBuf {
        self.0.join("ballast")
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let unmounted = Command::new("umount").arg(&self.0).status();
        assert!(
            unmounted.is_ok_and(|s| s.success()) || std::thread::panicking(),
            "{} is still mounted",
            self.0.display()
        );
    }
}

/// One node; dropped before its disk.
struct Node {
    program: Program,
    http: Http,
    lines: Cell<usize>,
}

impl Node {
    async fn start(dir: &Path, disk: &Mount) -> Self {
        let reserve = format!("storage.disk_reserve_bytes={}", RESERVE_MIB << 20);
        let settings = ["cluster.shards=2", "node.memory_bytes=268435456", &reserve];
        let command = NodeCommand::new(binary(), "small", disk.0.join("data")).settings(&settings);
        Self { program: command.start(dir).await, http: command.http(), lines: Cell::new(0) }
    }

    /// Pushes one line; the status, the text and how long to wait.
    async fn push(&self) -> (u16, String, Option<String>) {
        let line = serde_json::json!({ "streams": [{
            "stream": { "app": "disk" },
            "values": [[now_ns().to_string(), format!("line {}", self.lines.get())]],
        }] });
        let headers = [("content-type", "application/json")];
        let reply = self.http.post("/loki/api/v1/push", &headers, line.to_string().into_bytes()).await;
        self.lines.set(self.lines.get() + usize::from(reply.status == 204));
        let retry_after = reply.headers.get("retry-after").map(|v| v.to_str().unwrap().to_owned());
        (reply.status, reply.text(), retry_after)
    }

    async fn until_pushed(&self, status: u16) -> (u16, String, Option<String>) {
        until(&format!("a push with status {status}"), PATIENCE, || async {
            let pushed = self.push().await;
            if pushed.0 == status { Ok(pushed) } else { Err(format!("{pushed:?}")) }
        })
        .await
    }

    /// Every line that was taken is found.
    async fn check_lines(&self) {
        let query = [("query", "sum(count_over_time({app=\"disk\"}[1h]))")];
        let answer = self.http.json("/loki/api/v1/query", &query).await;
        assert_eq!(answer["data"]["result"][0]["value"][1], self.lines.get().to_string(), "{answer}");
    }

    async fn metric(&self, name: &str) -> f64 {
        let text = self.http.get("/metrics", &[]).await.text();
        let line = text.lines().find_map(|l| l.strip_prefix(name)).unwrap_or_else(|| panic!("no {name}"));
        line.trim().parse().unwrap()
    }
}

/// Writes are refused with the reason, queries and seals go on, and writes are taken again without a restart.
#[tokio::test]
async fn a_full_disk_refuses_writes_and_nothing_else_until_there_is_room() {
    let dir = tempfile::tempdir().unwrap();
    let _turn = Turn::take(1).await;
    let disk = match Mount::new(dir.path().join("disk")) {
        Ok(disk) => disk,
        Err(refusal) => return skip("the test of a full disk", &refusal),
    };
    let mut node = Node::start(dir.path(), &disk).await;
    for _ in 0..20 {
        assert_eq!(node.push().await.0, 204);
    }
    assert_eq!(node.metric("trine_node_disk_full").await, 0.0);
    // Below the reserve, then not a byte.
    for leave_mib in [RESERVE_MIB / 2, 0] {
        disk.fill(leave_mib);
        let (_, text, retry_after) = node.until_pushed(503).await;
        assert!(text.contains("the disk of node small is full"), "{text}");
        assert!(text.contains(&format!("of the {RESERVE_MIB} MiB kept in reserve")), "{text}");
        assert_eq!(retry_after.as_deref(), Some("10"));
        assert_eq!(node.metric("trine_node_disk_full").await, 1.0);
        assert!(node.metric("trine_node_disk_refused_writes_total").await >= 1.0);
        node.check_lines().await;
        if leave_mib > 0 {
            let flushed = node.http.post("/admin/v1/flush", &[], Vec::new()).await;
            assert_eq!(flushed.status, 200, "a seal may use the reserve: {}", flushed.text());
            node.check_lines().await;
        }
        assert_eq!(node.program.ended(), None);
        disk.empty();
        node.until_pushed(204).await;
        node.check_lines().await;
    }
    drop(node);
    drop(disk);
}
