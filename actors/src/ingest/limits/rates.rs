//! Shares of a rate: requests wait here for the answer of the node that counts, several with one question.
use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;
use trine_store::model::Signal;

use super::bucket::Rate;
use super::{Limits, OverRate, signal_of};
use crate::rpc::proto;

/// Time after which a tenant without requests is forgotten.
const GATE_LIFE: Duration = Duration::from_secs(60);

/// Time after which a refusal is asked for anew, because an operator may have raised the rate.
const REFUSAL_LIFE: Duration = Duration::from_secs(1);

type Key = (Arc<str>, Signal);

/// The gates of the tenants that other nodes count for.
#[derive(Debug, Default)]
pub(super) struct Gates(Mutex<HashMap<Key, Arc<Gate>>>);

/// Requests of one tenant and signal.
#[derive(Debug)]
struct Gate(Mutex<Waiting>);

#[derive(Debug)]
struct Waiting {
    /// Amounts of the requests that no question has taken along yet.
    requests: Vec<(u64, oneshot::Sender<Option<Duration>>)>,
    /// Amount that has passed already, and that no question has taken along yet.
    passed: u64,
    /// Whether a question is on its way, or about to be.
    is_asking: bool,
    /// The latest refusal: when it came, and the time before which no request passes.
    closed: Option<(Instant, Instant)>,
    used: Instant,
}

impl Waiting {
    /// Time until a request may pass; `None` if it may now.
    fn pause(&self, now: Instant) -> Option<Duration> {
        let (_, until) = self.closed.filter(|(heard, _)| now.saturating_duration_since(*heard) < REFUSAL_LIFE)?;
        until.checked_duration_since(now).filter(|pause| !pause.is_zero())
    }
}

impl Gate {
    fn locked(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Gates {
    fn locked(&self) -> MutexGuard<'_, HashMap<Key, Arc<Gate>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn gate(&self, key: Key) -> Arc<Gate> {
        let new = || {
            let now = Instant::now();
            let waiting = Waiting { requests: Vec::new(), passed: 0, is_asking: false, closed: None, used: now };
            Arc::new(Gate(Mutex::new(waiting)))
        };
        self.locked().entry(key).or_insert_with(new).clone()
    }

    pub(super) fn sweep(&self, now: Instant) {
        self.locked().retain(|_, gate| {
            let waiting = gate.locked();
            waiting.is_asking || now.saturating_duration_since(waiting.used) < GATE_LIFE
        });
    }
}

impl Limits {
    /// Takes the amount of a request out of its tenant's rate: samples for metrics, bytes for logs and traces.
    pub(crate) async fn admit(self: &Arc<Self>, tenant: &str, signal: Signal, amount: u64) -> Result<(), OverRate> {
        let Some(rate) = self.rate_of(tenant, signal) else { return Ok(()) };
        let (node, _) = self.counting_node(tenant);
        let pause = if node == self.context.node_id() {
            self.counts().take((tenant, signal), rate, (0, &[amount]), Instant::now()).1
        } else {
            self.wait_for_share((tenant.into(), signal), amount).await
        };
        pause.map_or(Ok(()), |pause| Err(over(rate, pause)))
    }

    /// Takes an amount that has passed already out of its tenant's rate.
    pub(crate) fn charge(self: &Arc<Self>, tenant: &str, signal: Signal, amount: u64) {
        let Some(rate) = self.rate_of(tenant, signal) else { return };
        if self.counting_node(tenant).0 == self.context.node_id() {
            self.counts().take((tenant, signal), rate, (amount, &[]), Instant::now());
            return;
        }
        let key: Key = (tenant.into(), signal);
        let gate = self.gates.gate(key.clone());
        let is_asking = {
            let mut waiting = gate.locked();
            waiting.used = Instant::now();
            waiting.passed += amount;
            std::mem::replace(&mut waiting.is_asking, true)
        };
        if !is_asking {
            tokio::spawn(self.clone().ask_for_shares(key, gate));
        }
    }

    /// The refusal of a request that comes now, if this node knows already that it is over the rate. Saves decoding it.
    pub(crate) fn closed(&self, tenant: &str, signal: Signal) -> Option<OverRate> {
        let rate = self.rate_of(tenant, signal)?;
        let now = Instant::now();
        let (node, _) = self.counting_node(tenant);
        let pause = if node == self.context.node_id() {
            self.counts().pause((tenant, signal), rate, now)
        } else {
            let gate = self.gates.locked().get(&(tenant.into(), signal)).cloned()?;
            gate.locked().pause(now)
        };
        pause.map(|pause| over(rate, pause))
    }

    async fn wait_for_share(self: &Arc<Self>, key: Key, amount: u64) -> Option<Duration> {
        let gate = self.gates.gate(key.clone());
        let answer = {
            let mut waiting = gate.locked();
            let now = Instant::now();
            waiting.used = now;
            if let Some(pause) = waiting.pause(now) {
                return Some(pause);
            }
            let (tell, answer) = oneshot::channel();
            waiting.requests.push((amount, tell));
            if !std::mem::replace(&mut waiting.is_asking, true) {
                // A task of its own, because a client that hangs up must not take the answer of the others along.
                tokio::spawn(self.clone().ask_for_shares(key, gate.clone()));
            }
            answer
        };
        answer.await.unwrap_or(None)
    }

    /// Asks until no request waits.
    async fn ask_for_shares(self: Arc<Self>, key: Key, gate: Arc<Gate>) {
        loop {
            let (requests, passed) = {
                let mut waiting = gate.locked();
                if waiting.requests.is_empty() && waiting.passed == 0 {
                    waiting.is_asking = false;
                    return;
                }
                (std::mem::take(&mut waiting.requests), std::mem::take(&mut waiting.passed))
            };
            let amounts = requests.iter().map(|(amount, _)| *amount).collect();
            let (granted, pause) = self.claim_shares(&key, amounts, passed).await;
            if let Some(pause) = pause {
                let now = Instant::now();
                gate.locked().closed = Some((now, now + pause));
            }
            for (at, (_, tell)) in requests.into_iter().enumerate() {
                let _hung_up = tell.send(pause.filter(|_| at >= granted)).is_err();
            }
        }
    }

    async fn claim_shares(&self, (tenant, signal): &Key, amounts: Vec<u64>, passed: u64) -> (usize, Option<Duration>) {
        let (node, nodes) = self.counting_node(tenant);
        let claim = proto::RateClaim { tenant: tenant.to_string(), signal: u32::from(*signal as u8), amounts, passed };
        let request = proto::LimitsRequest { rates: vec![claim.clone()], ..proto::LimitsRequest::default() };
        let grant = match node == self.context.node_id() {
            true => Some(self.grant_rate(&claim, Instant::now())),
            false => self.context.ask(node, &request).await.ok().and_then(|reply| reply.rates.first().copied()),
        };
        if let Some(proto::RateGrant { granted, pause_ms }) = grant {
            let granted = granted as usize;
            return (granted, (granted < claim.amounts.len()).then(|| Duration::from_millis(pause_ms.max(1))));
        }
        // The node that counts does not answer, so each node goes by its own part of the rate.
        let Some(rate) = self.rate_of(tenant, *signal) else { return (claim.amounts.len(), None) };
        self.counts().take((tenant, *signal), rate.part(nodes), (passed, &claim.amounts), Instant::now())
    }

    /// Answers a claim to this node.
    pub(super) fn grant_rate(&self, claim: &proto::RateClaim, now: Instant) -> proto::RateGrant {
        let rate = signal_of(claim.signal).and_then(|signal| Some((signal, self.rate_of(&claim.tenant, signal)?)));
        let (granted, pause) = match rate {
            Some((signal, rate)) => {
                self.counts().take((&claim.tenant, signal), rate, (claim.passed, &claim.amounts), now)
            }
            None => (claim.amounts.len(), None),
        };
        let pause_ms = pause.map_or(0, |pause| u64::try_from(pause.as_millis()).unwrap_or(u64::MAX) + 1);
        proto::RateGrant { granted: granted as u32, pause_ms }
    }
}

fn over(Rate { per_second, burst }: Rate, retry_after: Duration) -> OverRate {
    OverRate { per_second, burst, retry_after }
}
