//! The task that sends parked streams. It learns which of them the receiver refuses, and tries those again and again.
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tracing::warn;

use super::config::BackoffConfig;
use super::delivery::{Courier, Failure};
use super::limit::Limit;
use super::parking::Choice;
use super::progress::{Piece, Progress};

/// Tries on their way. Trine answers a refusal only after 250 ms.
const FLYING_MAX: usize = 4;
/// Tries that keep their progress through a pause.
const PAUSED_MAX: usize = 64;
/// Time between two warnings.
const WARNING_PERIOD: Duration = Duration::from_mins(1);

struct Prober {
    courier: Arc<Courier>,
    backoff: BackoffConfig,
    node: usize,
    /// Tries that were divided and have failed, each with the end of its pause.
    paused: Vec<(Instant, Probe)>,
    warned_at: Option<Instant>,
}

/// One try of parked streams.
struct Probe {
    choice: Choice,
    progress: Progress,
    pauses: u32,
}

/// Runs until the parking is closed.
pub(super) async fn run(courier: Arc<Courier>, backoff: BackoffConfig, node: usize) -> Result<(), Failure> {
    let mut prober = Prober { courier: courier.clone(), backoff, node, paused: Vec::new(), warned_at: None };
    let mut flying = FuturesUnordered::new();
    loop {
        let (probes, wake_at) = prober.start(FLYING_MAX - flying.len()).await?;
        for mut probe in probes {
            let (courier, node) = (courier.clone(), prober.node);
            flying.push(async move { (probe.send(&courier, node).await, probe, node) });
        }
        let pause =
            wake_at.filter(|_| flying.len() < FLYING_MAX).map(|time| time.saturating_duration_since(Instant::now()));
        tokio::select! {
            Some((outcome, probe, node)) = flying.next() => {
                if let Err(failure) = outcome {
                    prober.fail(probe, node, &failure).await?;
                }
            }
            () = courier.shared.parked.notified() => {}
            () = tokio::time::sleep(pause.unwrap_or_default()), if pause.is_some() => {}
        }
    }
}

impl Prober {
    /// Begins up to `count` tries. Also returns the time at which a further one may be due.
    async fn start(&mut self, count: usize) -> Result<(Vec<Probe>, Option<Instant>), Failure> {
        let now = Instant::now();
        let due = self.paused.extract_if(.., |(until, _)| *until <= now);
        let mut probes: Vec<Probe> = due.take(count).map(|(_, probe)| probe).collect();
        let count = count - probes.len();
        let mut wake_at = None;
        if count > 0 && self.courier.is_parking() {
            let choices;
            (choices, wake_at) = self.courier.blocking(move |courier| Ok(courier.parking.choose(count)?)).await?;
            probes.extend(choices.into_iter().map(|choice| Probe { choice, progress: Progress::parked(), pauses: 0 }));
        }
        Ok((probes, self.paused.iter().map(|(until, _)| *until).chain(wake_at).min()))
    }

    async fn fail(&mut self, mut probe: Probe, node: usize, failure: &Failure) -> Result<(), Failure> {
        let (queue, now) = (probe.choice.queue.clone(), Instant::now());
        let shared = &self.courier.shared;
        let error = self.courier.describe(&queue, node, failure);
        if self.warned_at.is_none_or(|warned_at| now >= warned_at + WARNING_PERIOD) {
            warn!(client = shared.name, error, "streams wait in the outbox and are sent again; the others go on");
            self.warned_at = Some(now);
        }
        {
            let mut state = shared.lock();
            state.counts.retries += 1;
            state.parking_error = (state.parked.streams > 0).then_some(error);
        }
        if matches!(failure.limit(), Some(Limit::Streams { .. })) {
            return Ok(());
        }
        let setback = failure.setback();
        if !setback.is_rate_limit {
            self.node = (node + 1) % self.courier.nodes.count();
        }
        let held_bytes: usize = self.paused.iter().map(|(_, probe)| probe.progress.bytes()).sum();
        let has_room = self.paused.len() < PAUSED_MAX && held_bytes <= shared.bounds.memory_bytes / 8;
        let mut given_up = None;
        if probe.progress.is_divided() && has_room {
            let pauses = if probe.progress.take_advance() { 0 } else { probe.pauses };
            let until = now + self.backoff.pause(pauses).max(setback.asked());
            self.paused.push((until, Probe { pauses: pauses.saturating_add(1), ..probe }));
        } else {
            given_up = Some(probe.choice);
        }
        // The rate of one stream says nothing about the others.
        if given_up.is_none() && failure.limit() == Some(Limit::StreamRate) {
            return Ok(());
        }
        self.courier
            .blocking(move |courier| Ok(courier.parking.pause(&queue, setback.asked(), given_up.as_ref())?))
            .await
    }
}

impl Probe {
    /// Sends the streams. The try has ended after a success, and after a refusal for too many streams.
    async fn send(&mut self, courier: &Arc<Courier>, node: usize) -> Result<(), Failure> {
        let choice = self.choice.clone();
        if !self.progress.is_divided() {
            let choice = choice.clone();
            let read =
                move |courier: &Courier| Ok(Piece::from_streams(&choice.queue, &courier.parking.read(&choice)?)?);
            self.progress.begin(courier.blocking(read).await?);
        }
        let failure = match courier.send_all(&choice.queue, node, &mut self.progress).await {
            Ok(()) => return courier.blocking(move |courier| Ok(courier.parking.finish(&choice)?)).await,
            Err(failure) => failure,
        };
        if let Failure::Status { text, limit: Some(Limit::Streams { is_counted, is_all }), .. } = &failure {
            // The count of a piece says nothing about the streams in other pieces.
            let (answer, is_counted, is_all) = (text.clone(), *is_counted, *is_all && !self.progress.is_divided());
            let refuse = move |courier: &Courier| {
                courier.parking.note_refusal(&choice.queue, &answer, is_counted)?;
                Ok(courier.parking.refuse(&choice, is_all, !courier.drops(&choice.queue))?.map(|rest| (rest, answer)))
            };
            if let Some((surplus, answer)) = courier.blocking(refuse).await? {
                // Only these streams are still in the try, should the next step fail.
                (self.choice, self.progress) = (surplus.clone(), Progress::parked());
                let set_aside = move |courier: &Courier| {
                    courier.set_surplus_aside(&surplus.queue, &courier.parking.read(&surplus)?, &answer)?;
                    Ok(courier.parking.finish(&surplus)?)
                };
                courier.blocking(set_aside).await?;
            }
        }
        Err(failure)
    }
}
