//! The task of one container: its log becomes lines, and the lines go into the outbox with the position behind them.
use std::sync::Arc;
use std::time::Duration;

use http::StatusCode;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use tokio::time::{Instant, sleep, timeout};
use tracing::debug;
use trine_collect::discovery::ApiError;
use trine_store::error_chain;

use super::decoder::{Decoder, Line, StreamError};
use super::lane::{Lane, shown_time};
use super::listing::Listed;
use super::position::{Position, Replay, Verdict};
use super::room::Charge;
use crate::intake::running::Stop;
use crate::intake::time_until;
use crate::line::{Labels, now_ns};
use crate::outbox::Batch;
use crate::stage::Session;

/// Time for which lines wait for further ones.
const LINGER: Duration = Duration::from_millis(50);
/// Size at which a batch is appended at once. Each container has its own.
const BATCH_BYTES: usize = 64 << 10;
/// Max age of the last line of a reader that has caught up.
const CAUGHT_UP_NS: u64 = 200_000_000;
/// Interval of checkpoints while all lines are dropped. Each checkpoint costs an fsync.
const IDLE_CHECKPOINT: Duration = Duration::from_secs(30);
/// Silence after which a stream is opened again, because a dead connection is silent, too.
const SILENCE_MAX: Duration = Duration::from_mins(10);
/// Pause before a stream is opened again. It doubles while the streams bring nothing new.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, thiserror::Error)]
enum ReadError {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("the stream broke")]
    Broken(#[from] hyper::Error),
    #[error(transparent)]
    Stream(#[from] StreamError),
    #[error("Docker cannot read the logging driver {0:?}; use `local`, or turn its option `cache-disabled` off")]
    Driver(String),
    #[error("a long line waits in Docker, because other containers use the memory for such lines; raise --memory")]
    Memory,
}

/// The way in which a reader has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// The container has no further lines until it runs again.
    Done,
    /// The next listing is the time to try again.
    Failed,
    /// Docker cannot read the container's logging driver, which never changes.
    Unreadable,
}

pub(super) struct Reader {
    lane: Arc<Lane>,
    container: Listed,
    position: Position,
    session: Session,
    batch: Batch,
    charge: Charge,
    /// Time of the first change after the last checkpoint.
    moved: Option<Instant>,
    /// An answer that has ended while its container ran. It may hold the last line of a container that is then removed.
    ended: Option<Answer>,
}

/// The state of one answer of Docker.
struct Answer {
    decoder: Decoder,
    replay: Replay,
}

impl Reader {
    pub(super) fn new(lane: Arc<Lane>, container: Listed, charge: Charge) -> Self {
        let mut position = lane.saved(&container.id).unwrap_or_else(|| lane.first_position(&container.id));
        position.name.clone_from(&container.name);
        position.finished_ns.take_if(|_| container.is_running);
        let session = lane.pipeline.resume(&Labels::new(), &std::mem::take(&mut position.stages));
        Self { batch: lane.outbox.batch(), lane, container, position, session, charge, moved: None, ended: None }
    }

    pub(super) async fn run(mut self, stop: Stop) -> End {
        let end = tokio::select! {
            biased;
            () = stop.due() => End::Failed,
            end = self.read_all() => end,
        };
        if self.moved.is_some() {
            self.mark();
            // The lines and their position are dropped together, so the next start reads them again.
            if !self.lane.append(&mut self.batch) {
                debug!(container = self.container.name, "the outbox has no room for the last lines");
            }
        }
        end
    }

    /// Reads until the container has stopped or a request fails. It is cancel-safe.
    async fn read_all(&mut self) -> End {
        let mut pause = PAUSE_MIN;
        loop {
            let before = self.position.time_ns();
            let outcome = self.read_once().await;
            self.save().await;
            self.fits(self.ended.as_ref().map_or(0, |answer| answer.decoder.held_bytes()));
            match outcome {
                Ok(true) => {}
                Ok(false) => {
                    self.lane.hide(&self.container.id);
                    return End::Done;
                }
                Err(error) => {
                    let Listed { id, name, .. } = &self.container;
                    self.lane.show(id, name, |source| source.last_error = Some(error_chain(&error)));
                    match error {
                        ReadError::Driver(_) => return End::Unreadable,
                        ReadError::Memory => {}
                        ReadError::Broken(_) | ReadError::Stream(_) if self.position.finished_ns.is_none() => {}
                        _ => return End::Failed,
                    }
                }
            }
            pause = if self.position.time_ns() == before { PAUSE_MAX.min(2 * pause) } else { PAUSE_MIN };
            // Only a pause after an error may be long, because a container that has stopped may soon be removed.
            sleep(if self.ended.is_some() { pause.min(2 * PAUSE_MIN) } else { pause }).await;
        }
    }

    /// Reads one answer. Returns whether the container may have further lines.
    async fn read_once(&mut self) -> Result<bool, ReadError> {
        let daemon = self.container.daemon.clone();
        let details = match daemon.docker.inspect(&self.container.id).await {
            Err(error) if is_gone(&error) => return Ok(self.removed()),
            details => details?,
        };
        let is_running = details.is_running();
        if !is_running && self.position.finished_ns.is_some_and(|read_ns| details.finished_ns() <= read_ns) {
            return Ok(false);
        }
        let body = match daemon.docker.logs(&self.container.id, self.position.since_seconds()).await {
            Err(error) if is_gone(&error) => return Ok(self.removed()),
            Err(error) if error.status() == Some(StatusCode::NOT_IMPLEMENTED) => {
                return Err(ReadError::Driver(details.logging_driver().to_owned()));
            }
            body => body?,
        };
        self.ended = None;
        if is_running {
            self.position.finished_ns = None;
            self.position.is_whole = false;
        } else {
            // From now on a broken stream waits for the next listing.
            self.position.finished_ns.get_or_insert(i64::MIN);
        }
        self.touch();
        self.save().await;
        let decoder = Decoder::new(details.has_tty(), details.started_ns());
        let mut answer = Answer { decoder, replay: self.position.replay() };
        if !self.follow(body, &mut answer).await? {
            return Ok(true);
        }
        self.touch();
        if is_running {
            // The daemon also ends a stream when it stops itself, so an unfinished line may still go on.
            self.position.is_whole = !answer.decoder.has_open_line();
            self.ended = Some(answer);
        } else {
            self.finish(answer);
            self.position.finished_ns = Some(details.finished_ns());
        }
        Ok(is_running)
    }

    /// Takes the lines of an answer. Returns `true` at its end, and `false` after a long silence.
    async fn follow(&mut self, mut body: Incoming, answer: &mut Answer) -> Result<bool, ReadError> {
        let mut heard = Instant::now();
        loop {
            self.make_room(answer.decoder.held_bytes()).await?;
            let linger = if self.batch.is_empty() { IDLE_CHECKPOINT } else { LINGER };
            let save_in = self.moved.map_or(Duration::MAX, |moved| linger.saturating_sub(moved.elapsed()));
            if save_in.is_zero() || self.batch.bytes() >= BATCH_BYTES {
                self.save().await;
                continue;
            }
            if let Some(pause) = self.session.pause_until_ns().map(time_until).filter(|pause| !pause.is_zero()) {
                self.save().await;
                sleep(pause).await;
            }
            // A block ends by its timeout only after a silence, because its next line may be waiting in Docker.
            let expire_in = self.session.deadline_ns().map_or(Duration::MAX, |due_ns| time_until(due_ns).max(LINGER));
            let give_up_in = SILENCE_MAX.saturating_sub(heard.elapsed()).max(LINGER);
            let wait = save_in.min(expire_in).min(give_up_in);
            match timeout(wait, body.frame()).await {
                Ok(None) => return Ok(true),
                Ok(Some(frame)) => {
                    let chunk = frame?.into_data().unwrap_or_default();
                    let Answer { decoder, replay } = &mut *answer;
                    let now_ns = now_ns();
                    decoder.feed(&chunk, now_ns, &mut |line| self.take(line, replay, now_ns))?;
                    heard = Instant::now();
                    // One busy stream must not hold back a block of the other.
                    if self.position.time_ns().is_some_and(|time_ns| now_ns.abs_diff(time_ns) < CAUGHT_UP_NS) {
                        self.expire(now_ns);
                    }
                }
                Err(_) if wait == expire_in => self.expire(now_ns()),
                Err(_) if wait == give_up_in => return Ok(false),
                Err(_) => {}
            }
        }
    }

    /// Charges the lines in memory. A batch grows by doubling, and a checkpoint copies the blocks of the stages.
    fn fits(&mut self, decoder_bytes: usize) -> bool {
        self.charge.set(decoder_bytes + 2 * (self.batch.bytes() + self.session.held_bytes()))
    }

    /// Gives up lines until the rest fits: first the batch, then the blocks of the stages, and last the answer.
    ///
    /// A reader never waits for memory while it has some, because all readers could then wait for each other.
    async fn make_room(&mut self, decoder_bytes: usize) -> Result<(), ReadError> {
        if self.fits(decoder_bytes) {
            return Ok(());
        }
        self.save().await;
        if !self.fits(decoder_bytes) && self.session.held_bytes() > decoder_bytes {
            self.session.finish(&mut self.lane.writing(&mut self.batch));
            self.touch();
            self.save().await;
        }
        if self.fits(decoder_bytes) { Ok(()) } else { Err(ReadError::Memory) }
    }

    fn take(&mut self, line: Line<'_>, replay: &mut Replay, now_ns: i64) {
        let before = self.position.time_ns();
        match self.position.advance(replay, &line) {
            Verdict::Known => return,
            Verdict::Unsure => {
                let cause = "Docker has rotated its log among equal lines with one time";
                self.lane.lose(&mut self.batch, &self.container.name, before, cause);
                return self.touch();
            }
            Verdict::New => {}
            Verdict::AfterGap => {
                let cause = "Docker has rotated its log beyond the position";
                self.lane.lose(&mut self.batch, &self.container.name, before, cause);
            }
        }
        self.touch();
        let report = &self.container.daemon.report;
        report.received(1);
        match &self.container.labels[line.stream] {
            Some(labels) => {
                let mut sink = self.lane.writing(&mut self.batch);
                self.session.feed_with(labels, &[], line.text, line.time_ns, now_ns, &mut sink);
            }
            None => report.filtered("relabelled"),
        }
    }

    fn expire(&mut self, now_ns: i64) {
        if self.session.deadline_ns().is_some() {
            self.session.expire(now_ns, &mut self.lane.writing(&mut self.batch));
            self.touch();
        }
    }

    /// Releases all that is held, at the end of the log.
    fn finish(&mut self, Answer { mut decoder, mut replay }: Answer) {
        let now_ns = now_ns();
        decoder.finish(&mut |line| self.take(line, &mut replay, now_ns));
        self.session.finish(&mut self.lane.writing(&mut self.batch));
        self.position.is_whole = true;
        self.touch();
    }

    /// Ends a container that Docker no longer has. Returns `false`, because it has no further lines.
    fn removed(&mut self) -> bool {
        if let Some(answer) = self.ended.take() {
            self.finish(answer);
        }
        // The checkpoint lets the overseer list the loss of a container that was never read.
        self.moved = self.moved.or(self.container.is_running.then(Instant::now));
        false
    }

    fn touch(&mut self) {
        self.moved.get_or_insert_with(Instant::now);
    }

    fn mark(&mut self) {
        self.session.save(&mut self.position.stages);
        self.batch.mark(&self.lane.key(&self.container.id), &self.position.to_bytes());
        self.position.stages = Vec::new();
    }

    /// Appends the batch with its checkpoint, and waits for room. Further lines wait in Docker meanwhile.
    async fn save(&mut self) {
        if self.moved.is_none() {
            return;
        }
        self.mark();
        while !(self.lane.outbox.has_room() && self.lane.append(&mut self.batch)) {
            self.show(true);
            drop(timeout(Duration::from_secs(1), self.lane.outbox.room()).await);
        }
        // A quiet container must not keep the buffers of a busy moment.
        self.batch = self.lane.outbox.batch();
        self.moved = None;
        self.show(false);
    }

    fn show(&self, is_blocked: bool) {
        let time_ns = self.position.time_ns();
        self.lane.show(&self.container.id, &self.container.name, |source| {
            source.last_error = None;
            source.position = time_ns.map(shown_time);
            let behind_ns = time_ns.filter(|_| is_blocked).map(|time_ns| now_ns().saturating_sub(time_ns).max(0));
            source.behind_seconds = behind_ns.map(|behind_ns| behind_ns as f64 / 1e9);
        });
    }
}

/// Docker answers 409 for a container that is dead or is being removed.
fn is_gone(error: &ApiError) -> bool {
    matches!(error.status(), Some(StatusCode::NOT_FOUND | StatusCode::CONFLICT))
}
