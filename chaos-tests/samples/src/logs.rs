//! Log files of several systems.
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::outside;

const LINES: usize = 2000;

/// Returns names and contents of log files, sorted by name: those of the outside corpora, or made-up ones of five systems.
///
/// Each file has 2,000 lines, separated by line feeds. `Apache`, `HDFS`, `Linux`, `OpenSSH` and `Zookeeper` are always there.
#[track_caller]
pub fn logs() -> Vec<(String, Vec<u8>)> {
    let Some(folder) = outside("data/loghub", "used made-up logs") else { return made_up() };
    let fail = |e: std::io::Error| -> ! { panic!("read {}: {e}", folder.display()) };
    let entries = std::fs::read_dir(&folder).unwrap_or_else(|e| fail(e));
    let paths = entries.map(|entry| entry.unwrap_or_else(|e| fail(e)).path());
    let mut files: Vec<_> = paths
        .filter(|path| path.extension().is_some_and(|e| e == "log"))
        .map(|path| {
            let stem = path.file_stem().unwrap_or_default().to_string_lossy();
            (stem.trim_end_matches("_2k").to_owned(), std::fs::read(&path).unwrap_or_else(|e| fail(e)))
        })
        .collect();
    files.sort();
    files
}

/// Writes one line: its number, and numbers to choose with.
type Line = fn(usize, &mut StdRng) -> String;

fn made_up() -> Vec<(String, Vec<u8>)> {
    let systems: [(&str, Line); 5] =
        [("Apache", apache), ("HDFS", hdfs), ("Linux", linux), ("OpenSSH", openssh), ("Zookeeper", zookeeper)];
    let text = |line: Line| {
        let mut random = StdRng::seed_from_u64(11);
        let lines: Vec<String> = (0..LINES).map(|n| line(n, &mut random)).collect();
        lines.join("\n").into_bytes()
    };
    systems.into_iter().map(|(name, line)| (name.to_owned(), text(line))).collect()
}

fn clock(n: usize) -> String {
    format!("{:02}:{:02}:{:02}", n / 3600 % 24, n / 60 % 60, n % 60)
}

fn apache(n: usize, random: &mut StdRng) -> String {
    let (level, text) = match random.random_range(0..4) {
        0 => ("error", format!("worker {} is in error state {}", random.random_range(1..9), random.random_range(1..4))),
        1 => ("warn", "a child was slow to answer".to_owned()),
        _ => ("notice", format!("found child {} in slot {}", random.random_range(1000..9000), n % 12)),
    };
    format!("[Mon Mar 02 {} 2026] [{level}] {text}", clock(n))
}

fn hdfs(n: usize, random: &mut StdRng) -> String {
    // A block is written of several times in a row, as in a real log.
    let block: i64 = StdRng::seed_from_u64(n as u64 / 8).random();
    let process = 10 + n / 8 % 990;
    let (level, component, text) = match random.random_range(0..8) {
        0 => ("WARN", "dfs.DataNode$Reader", format!("cannot serve blk_{block} to /10.0.3.{}", n % 200)),
        1..4 => ("INFO", "dfs.DataNode$Responder", format!("responder {} for block blk_{block} terminating", n % 3)),
        _ => ("INFO", "dfs.NameSystem", format!("10.0.3.{}:50010 has a copy of blk_{block}", n % 200)),
    };
    format!("260302 {} {process} {level} {component}: {text}", clock(n).replace(':', ""))
}

fn linux(n: usize, random: &mut StdRng) -> String {
    let text = match random.random_range(0..3) {
        0 => format!(
            "authentication failure; uid=0 tty=NODEVssh rhost=host{}.example user=root",
            random.random_range(1..30)
        ),
        1 => "check pass; user unknown".to_owned(),
        _ => format!("session opened for user u{} by (uid=0)", random.random_range(1..9)),
    };
    format!("Mar  2 {} combo sshd(pam_unix)[{}]: {text}", clock(n), 1000 + n)
}

fn openssh(n: usize, random: &mut StdRng) -> String {
    let (port, host) = (30_000 + n / 4 * 61 % 35_000, random.random_range(1..40));
    let address = if host < 5 { "183.62.140.253".to_owned() } else { format!("10.1.2.{host}") };
    let text = match random.random_range(0..4) {
        0 => format!("Failed password for invalid user guest from {address} port {port} ssh2"),
        1 | 2 => format!("Failed password for root from {address} port {port} ssh2"),
        _ => format!("Connection closed by {address} [preauth]"),
    };
    format!("Mar  2 {} lab sshd[{}]: {text}", clock(n), 24_000 + n / 3)
}

fn zookeeper(n: usize, random: &mut StdRng) -> String {
    let (level, text) = match random.random_range(0..3) {
        0 => ("WARN ", "a worker of the send queue leaves".to_owned()),
        _ => ("INFO ", format!("connection request from /10.0.0.{}:{}", n % 9, random.random_range(30_000..65_000))),
    };
    format!("2026-03-02 {},{:03} - {level} [QuorumPeer[myid={}]] - {text}", clock(n), n % 1000, n % 3)
}
