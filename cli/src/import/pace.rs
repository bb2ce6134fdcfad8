//! The speed of an import, which leaves room for other clients. Nothing here reads a clock.
//!
//! After each request the import rests for as long as the request took. A cluster that is slow for others therefore gets fewer
//! requests. A refusal for load halves the rate, and each success raises it a little.
use std::time::Duration;

/// Most facts of a request.
const REQUEST_FACTS_MAX: f64 = 20_000.0;
/// Requests of a second under a rate. Small ones overdraw the tenant's rate for a short time only.
const REQUESTS_PER_SECOND: f64 = 4.0;
/// Facts of a second that a refusal leaves.
const RATE_MIN: f64 = 20.0;
/// Growth of the rate with each success. It doubles after 347 requests.
const GROWTH: f64 = 1.002;

/// Rates are facts in a second, and may be infinite.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    rate: f64,
    rate_max: f64,
    rests: bool,
}

impl Pace {
    pub(super) fn new(rate_max: Option<u32>) -> Self {
        let rate_max = rate_max.map_or(f64::INFINITY, f64::from);
        Self { rate: rate_max, rate_max, rests: true }
    }

    /// The same pace, which only waits for its rate unless it `rests`.
    pub(super) fn resting(self, rests: bool) -> Self {
        Self { rests, ..self }
    }

    /// Number of facts at which a request is full.
    pub(super) fn request_facts(self) -> u64 {
        // Each request waits for a sync. So at full speed, only its bytes bound it.
        (self.rate / REQUESTS_PER_SECOND).clamp(1.0, if self.rests { REQUEST_FACTS_MAX } else { f64::MAX }) as u64
    }

    /// Notes an answered request, and returns the rest before the next one.
    pub(super) fn answered(&mut self, facts: u64, took: Duration) -> Duration {
        let by_rate = Duration::from_secs_f64(facts as f64 / self.rate).saturating_sub(took);
        self.rate = (self.rate * GROWTH).min(self.rate_max);
        if self.rests { took.max(by_rate) } else { by_rate }
    }

    /// Notes that the cluster had no room for a request of `facts`, and asked to `wait`.
    pub(super) fn refused(&mut self, facts: u64, wait: Duration) {
        // The cluster needs that time to make up for about one request.
        let rate = if self.rate < REQUEST_FACTS_MAX * REQUESTS_PER_SECOND {
            self.rate
        } else {
            facts as f64 / wait.as_secs_f64().max(1.0)
        };
        self.rate = (rate / 2.0).max(RATE_MIN).min(self.rate_max);
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn the_import_rests_as_long_as_the_cluster_works_or_as_its_rate_demands() {
        assert_eq!(Pace::new(None).answered(20_000, 3 * SECOND), 3 * SECOND);
        assert_eq!(Pace::new(None).resting(false).answered(20_000, SECOND), Duration::ZERO);
        assert_eq!(Pace::new(Some(100)).answered(500, SECOND), 4 * SECOND);
        assert_eq!([None, Some(100), Some(1)].map(|rate| Pace::new(rate).request_facts()), [20_000, 25, 1]);
    }

    /// The tenant's account works as in the cluster: a request passes while the account is not overdrawn. Agents use half of the
    /// limit, with requests at random times.
    #[test]
    fn other_clients_of_a_limited_tenant_are_seldom_refused() {
        let (limit, agent_facts) = (10_000.0_f64, 500.0);
        let (mut pace, mut level, mut rng) = (Pace::new(None), limit, StdRng::seed_from_u64(1));
        let (mut now_s, mut import_s, mut agent_s) = (0.0, 0.0_f64, 0.0);
        let (mut imported, mut requests, mut refused) = (0, 0, 0);
        while now_s < 3600.0 {
            level = (level + limit * (import_s.min(agent_s) - now_s)).min(limit);
            now_s = import_s.min(agent_s);
            let facts = pace.request_facts();
            if agent_s < import_s {
                requests += 1;
                if level < 0.0 {
                    refused += 1
                } else {
                    level -= agent_facts
                }
                agent_s += rng.random_range(0.0..0.2);
            } else if level < 0.0 {
                let wait = Duration::from_secs_f64((-level / limit).ceil());
                pace.refused(facts, wait);
                import_s += wait.as_secs_f64();
            } else {
                level -= facts as f64;
                imported += facts;
                import_s += (pace.answered(facts, SECOND / 100) + SECOND / 100).as_secs_f64();
            }
        }
        assert!(refused * 20 < requests, "{refused} of {requests} requests of agents were refused");
        assert!(imported > 2_500 * 3600, "the import took less than half of the spare rate: {imported}");
    }
}
