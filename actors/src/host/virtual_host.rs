//! The surroundings of a node in virtual time (ADR 0040). `chaos-tests` implements them, and only debug builds ask for them.
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::OnceLock;

use chitchat::transport::Transport;
use tokio::sync::mpsc;
use trine_raft::Bugs;
use trine_raft::virtual_time::Pipes;
use trine_store::wal::{RecoveryReport, Wal, WalConfig};

/// Returns the ms by which the wall clock of the calling thread's node is ahead. Readers of the clock have no context to ask.
pub static CLOCK_ERROR_MS: OnceLock<fn() -> i64> = OnceLock::new();

/// Replaces the sockets, the threads and the process of one node.
pub trait VirtualHost: Pipes + Transport {
    /// Returns the connections that other nodes make to `address`.
    fn listen(&self, address: SocketAddr) -> mpsc::Receiver<tokio::io::DuplexStream>;

    /// Opens a write-ahead log whose writer needs no thread.
    fn open_wal(&self, dir: &Path, config: WalConfig) -> io::Result<(Wal, RecoveryReport)>;

    /// Returns the actor system on the node's own runtime.
    fn system(&self) -> actix::System;

    /// Returns the known bug that this node has, if any.
    fn bugs(&self) -> Bugs;

    /// Ends the node, and unwinds the calling task.
    fn exit(&self, status: i32) -> !;
}
