//! An export across its interruptions: its range of time, the signals that are complete, and the position in the next one.
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::{MARKER, Range, STANDARD_OUTPUT, directory};
use crate::error::Error;
use crate::export::{ExportFlags, ExportSignal};
use crate::out;
use crate::transfer::checkpoint::{Checkpoint, with_ending};
use crate::transfer::time_text;

/// Shortest time between two checkpoints of a file, because each one waits for the disk.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Job {
    checkpoint: Checkpoint,
    state: State,
    /// The output, if it is a directory.
    dir: Option<PathBuf>,
    saved_at: Option<Instant>,
}

#[derive(Debug, Serialize, Deserialize)]
struct State {
    /// Times such as `-1d` keep the meaning that they had in the first run.
    range: Range,
    /// The last lines of each complete signal.
    summaries: Vec<String>,
    /// Each signal has its own form of it.
    position: Json,
}

impl Job {
    /// Continues the export with these flags, or begins one over `range`.
    pub(super) fn open(flags: &ExportFlags, range: Range) -> Result<Self, Error> {
        let is_on_disk = flags.output != Path::new(STANDARD_OUTPUT);
        let is_dir = is_on_disk && matches!(flags.signal, ExportSignal::Traces | ExportSignal::All);
        let dir = is_dir.then(|| flags.output.clone());
        let beside = if is_dir { flags.output.join(MARKER) } else { with_ending(&flags.output, ".progress") };
        let mut checkpoint = if is_on_disk || flags.to.is_some() {
            Checkpoint::new(&flags.resume, is_on_disk.then(|| beside.clone()), &description(flags))?
        } else {
            Checkpoint::none()
        };
        // A directory without the marker is not the one that the position belongs to.
        let saved = checkpoint.load::<State>().filter(|_| !is_dir || beside.exists());
        if let (Some(dir), None) = (&dir, &saved) {
            directory::claim(dir)?;
        }
        let has_work = |state: &State| !state.summaries.is_empty() || !state.position.is_null();
        if let Some(state) = saved.filter(|state| has_work(state) && !flags.resume.restart) {
            let (start, end) = (time_text(state.range.start_ms), time_text(state.range.end_ms));
            out::note(format!("continuing the interrupted export from {start} to {end}; --restart begins anew"))?;
            return Ok(Self { checkpoint, state, dir, saved_at: None });
        }
        // From now on an old position no longer describes the output, and the files of a directory belong to this export.
        let state = State { range, summaries: Vec::new(), position: Json::Null };
        if is_dir {
            checkpoint.save(&state)?
        } else {
            checkpoint.remove()?
        }
        Ok(Self { checkpoint, state, dir, saved_at: None })
    }

    pub(super) fn range(&self) -> Range {
        self.state.range
    }

    pub(super) fn signals_done(&self) -> usize {
        self.state.summaries.len()
    }

    /// The saved position in the next signal.
    pub(super) fn position<P: DeserializeOwned>(&self) -> Option<P> {
        P::deserialize(&self.state.position).ok()
    }

    /// Whether it is time for a checkpoint that costs a wait for the disk. The first one of a signal is due at once.
    pub(super) fn is_due(&self) -> bool {
        self.saved_at.is_none_or(|saved_at| saved_at.elapsed() >= SYNC_INTERVAL)
    }

    /// Saves a position. The output must have everything before it for good.
    pub(super) fn save(&mut self, position: &impl Serialize) -> Result<(), Error> {
        self.state.position = serde_json::to_value(position).unwrap_or_default();
        self.saved_at = Some(Instant::now());
        self.checkpoint.save(&self.state)
    }

    pub(super) fn end_signal(&mut self, summary: String) -> Result<(), Error> {
        self.state.summaries.push(summary);
        self.state.position = Json::Null;
        self.saved_at = None;
        self.checkpoint.save(&self.state)
    }

    /// Ends the export, and returns the lines of all signals.
    pub(super) fn finish(self) -> Result<String, Error> {
        self.checkpoint.remove()?;
        self.dir.as_deref().map_or(Ok(()), directory::complete)?;
        Ok(self.state.summaries.concat())
    }
}

/// The flags that decide the data of an export and its destination.
fn description(flags: &ExportFlags) -> String {
    let ExportFlags { url, tenant, signal, selectors, start, end, to, to_header, .. } = flags;
    let output: PathBuf = match to {
        Some(_) => PathBuf::new(),
        None => std::path::absolute(&flags.output).unwrap_or_else(|_| flags.output.clone()).components().collect(),
    };
    format!(
        "export {:?}",
        (url, tenant, signal, selectors, start, end, output, to.as_ref().map(ToString::to_string), to_header)
    )
}
