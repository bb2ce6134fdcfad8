//! The source `docker_sd_configs`: the logs of containers, read through Docker's API.
//!
//! Start at [`Containers`]. Each job has one for each client. The position of a container goes into the record that
//! holds the lines before it, so a restart repeats nothing and skips nothing. docs/agent/docker.md is the manual.
//!
//! ```text
//! overseer     starts a reader for each container that may have new lines       listing: the daemon's containers
//! reader       one container: requests, stages, batches                         lane: status, losses, checkpoints
//! decoder      frames and pieces into lines                                     position: the lines that are new
//! room         the memory of all readers
//! ```
mod decoder;
mod lane;
mod listing;
mod overseer;
mod position;
mod reader;
mod room;
#[cfg(test)]
mod tests;

use std::path::PathBuf;

use trine_collect::config::discovery::DockerSdConfig;
use trine_collect::discovery::ApiError;
use trine_collect::relabel::Rule;

use self::decoder::Decoder;
use self::lane::Lane;
use self::listing::Daemon;
use self::position::Position;
use self::room::Room;
use crate::files::promtail_positions::PromtailPositions;
use crate::intake::running::Running;
use crate::outbox::Outbox;
use crate::stage::Pipeline;
use crate::status::StatusBoard;

/// A job with `docker_sd_configs`.
#[derive(Clone)]
pub struct DockerJob {
    pub name: String,
    pub sources: Vec<DockerSdConfig>,
    pub relabel: Vec<Rule>,
    pub pipeline: Pipeline,
}

/// The running readers of one job for one client. They start inside the runtime, and also end when this is dropped.
#[derive(Debug)]
pub struct Containers(Running);

impl Containers {
    /// Starts the readers. A daemon that does not answer is no error here; the board shows it.
    ///
    /// A container without a checkpoint goes on at its position in `former_positions`, the files of Promtail or Alloy.
    pub fn start(
        job: DockerJob,
        memory_bytes: usize,
        former_positions: &[PathBuf],
        outbox: Outbox,
        board: &StatusBoard,
    ) -> Result<Self, ApiError> {
        let DockerJob { name, sources, relabel, pipeline } = job;
        let daemon = |config| Daemon::new(config, &name, relabel.clone(), &outbox, board);
        let daemons = sources.into_iter().map(daemon).collect::<Result<_, _>>()?;
        let lane = Lane::new(name, pipeline, PromtailPositions::load(former_positions), outbox, board);
        let (mut running, stop) = Running::new();
        running.spawn(overseer::run(daemons, lane, Room::new(memory_bytes), stop));
        Ok(Self(running))
    }

    /// Hands over the lines that are read.
    pub async fn stop(self) {
        self.0.stop().await;
    }
}

/// Reads any bytes as a checkpoint, and as the log of a container with and without a terminal.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    for has_tty in [false, true] {
        let mut position = Position::from_bytes(bytes).unwrap_or_default();
        let mut replay = position.replay();
        let mut decoder = Decoder::new(has_tty, i64::MAX);
        let mut take = |line: decoder::Line<'_>| {
            std::hint::black_box(position.advance(&mut replay, &line));
        };
        let (first, second) = bytes.split_at(bytes.len() / 2);
        drop(decoder.feed(first, i64::MAX, &mut take).and_then(|()| decoder.feed(second, i64::MAX, &mut take)));
        decoder.finish(&mut take);
        std::hint::black_box(position.since_seconds());
    }
}
