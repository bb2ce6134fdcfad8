//! A limit on how often a follower hears of new commits, so that it applies many small entries at once (ADR 0041).
//!
//! Entries are never delayed, so no write waits for this. A lower commit position is always safe in raft.

use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, sleep_until};

use crate::progress::Progress;
use crate::type_config::{Command, Entry, EntryPayload, LogId, TypeConfig};

/// Min time between two new commit positions. It is well below the time that a reader gives a follower.
const INTERVAL: Duration = Duration::from_millis(20);
/// Entries that follow each other within this time are dense. A commit then waits as long for the next entries to carry it.
/// It covers a window of writes (ADR 0072).
const DENSE_WITHIN: Duration = Duration::from_millis(120);
/// Min time between two new commit positions while entries are dense. A reader ends the wait.
const DENSE_INTERVAL: Duration = Duration::from_millis(250);
/// Entries of this length together are worth an apply.
const BATCH_BYTES: usize = 256 << 10;

type Request = AppendEntriesRequest<TypeConfig>;

/// The requests of `input`, with fewer steps of the commit position.
pub(crate) fn paced(
    input: impl Stream<Item = Request> + Unpin,
    progress: Arc<Progress>,
) -> impl Stream<Item = Request> {
    let pace = Pace {
        progress,
        told: None,
        due: Instant::now(),
        bytes: 0,
        held: None,
        sent: None,
        next_expected: Instant::now(),
    };
    futures::stream::unfold((pace, input.fuse()), |(mut pace, mut input)| async move {
        Some((pace.next(&mut input).await?, (pace, input)))
    })
}

struct Pace {
    progress: Arc<Progress>,
    /// The newest commit position that was sent.
    told: Option<LogId>,
    due: Instant,
    /// Length of the entries that were sent with it, and since.
    bytes: usize,
    /// A request without entries that has the newest commit position, if that waits.
    held: Option<Request>,
    /// Time of the last entries.
    sent: Option<Instant>,
    /// Further entries are likely until this time.
    next_expected: Instant,
}

impl Pace {
    async fn next(&mut self, input: &mut (impl Stream<Item = Request> + Unpin)) -> Option<Request> {
        loop {
            let (frontier, told) = (&self.progress.frontier, self.told.map_or(0, |told| told.index()));
            let request = match self.held {
                None => input.next().await,
                Some(_) => tokio::select! {
                    biased;
                    request = input.next() => request,
                    () = frontier.wanted_beyond(told) => None,
                    () = sleep_until(self.due.max(self.next_expected)) => None,
                },
            };
            let Some(request) = request else { return self.held.take().map(|held| self.tell(held)) };
            self.bytes += request.entries.iter().map(length).sum::<usize>();
            let now = Instant::now();
            let has_entries = !request.entries.is_empty();
            if has_entries && self.sent.replace(now).is_some_and(|sent| now < sent + DENSE_WITHIN) {
                self.next_expected = now + DENSE_WITHIN;
            }
            let is_due = now >= self.due && (has_entries || now >= self.next_expected);
            if frontier.is_wanted_beyond(told) || self.bytes >= BATCH_BYTES || is_due {
                return Some(self.tell(request));
            }
            let Some(last) = request.entries.last() else {
                self.held = Some(request);
                continue;
            };
            if request.leader_commit >= Some(last.log_id) {
                // This follower is catching up.
                return Some(self.tell(request));
            }
            // openraft names a commit only once.
            if request.leader_commit > self.told {
                self.held = Some(Request { prev_log_id: Some(last.log_id), entries: Vec::new(), ..request });
            }
            return Some(Request { leader_commit: self.told, ..request });
        }
    }

    fn tell(&mut self, request: Request) -> Request {
        if request.leader_commit > self.told {
            let now = Instant::now();
            let interval = if now < self.next_expected { DENSE_INTERVAL } else { INTERVAL };
            (self.told, self.due) = (request.leader_commit, now + interval);
            self.bytes = request.entries.iter().map(length).sum();
        }
        self.held = None;
        request
    }
}

fn length(entry: &Entry) -> usize {
    match &entry.payload {
        EntryPayload::Normal(Command(bytes)) => bytes.len(),
        // Elections and moves wait for these.
        EntryPayload::Blank | EntryPayload::Membership(_) => BATCH_BYTES,
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::channel::mpsc;
    use openraft::vote::RaftLeaderId;

    use super::*;
    use crate::type_config::{LeaderId, Vote};

    fn at(index: u64) -> LogId {
        LogId::new(LeaderId::new(1, 1), index)
    }

    /// A request that commits `committed`. With `bytes`, it also has the next entry.
    fn request(committed: u64, bytes: Option<usize>) -> Request {
        let payload = bytes.map(|bytes| EntryPayload::Normal(Command(vec![0; bytes].into())));
        Request {
            vote: Vote { leader_id: LeaderId::new(1, 1), committed: true },
            prev_log_id: Some(at(committed)),
            entries: payload.map(|payload| Entry { log_id: at(committed + 1), payload }).into_iter().collect(),
            leader_commit: Some(at(committed)),
        }
    }

    /// The number of entries and the commit position of each request that is ready.
    fn ready(output: &mut (impl Stream<Item = Request> + Unpin)) -> Vec<(usize, u64)> {
        let requests = std::iter::from_fn(|| output.next().now_or_never().flatten());
        requests.map(|request| (request.entries.len(), request.leader_commit.unwrap().index())).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn commits_wait_for_the_interval_a_reader_many_bytes_or_the_end() {
        let (progress, (input, requests)) = (Arc::<Progress>::default(), mpsc::unbounded());
        let mut output = Box::pin(paced(requests, progress.clone()));
        let write = |index: u64, bytes| {
            input.unbounded_send(request(index - 1, Some(bytes))).unwrap();
            input.unbounded_send(request(index, None)).unwrap();
        };
        (2..=4).for_each(|index| write(index, 10));
        assert_eq!(ready(&mut output), [(1, 1); 3]);
        let began = Instant::now();
        assert_eq!(output.next().await.unwrap().leader_commit, Some(at(4)));
        assert_eq!(began.elapsed(), DENSE_WITHIN);

        write(5, 10);
        assert_eq!(ready(&mut output), [(1, 4)]);
        progress.frontier.announce(Some(at(5)));
        assert_eq!(progress.frontier.follower_point(), 5);
        assert_eq!(ready(&mut output), [(0, 5)], "a reader");

        write(6, BATCH_BYTES);
        assert_eq!(ready(&mut output), [(1, 5), (0, 6)], "a large entry");

        tokio::time::advance(DENSE_INTERVAL).await;
        write(7, 10);
        assert_eq!(ready(&mut output), [(1, 6), (0, 7)], "a lone write");

        [7, 8].into_iter().for_each(|committed| input.unbounded_send(request(committed, Some(10))).unwrap());
        input.close_channel();
        assert_eq!(ready(&mut output), [(1, 7), (1, 7), (0, 8)], "the end, with a commit that came with an entry");
    }

    #[tokio::test(start_paused = true)]
    async fn under_steady_writes_commits_travel_with_every_fifth_entry() {
        let (input, requests) = mpsc::unbounded();
        let mut output = Box::pin(paced(requests, Arc::default()));
        for (index, committed) in (1..).zip([0, 1, 2, 2, 2, 2, 2, 7, 7]) {
            input.unbounded_send(request(index - 1, Some(10))).unwrap();
            assert_eq!(ready(&mut output), [(1, committed)]);
            tokio::time::advance(Duration::from_millis(25)).await;
            input.unbounded_send(request(index, None)).unwrap();
            assert_eq!(ready(&mut output).len(), usize::from(index == 1), "only the first write may be a lone one");
            tokio::time::advance(Duration::from_millis(25)).await;
        }
    }
}
