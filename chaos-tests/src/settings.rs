//! The length of a run, its seed, and whether it judges time.
use rand::SeedableRng;
use rand::rngs::StdRng;

/// Settings of one run, from the environment or the command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Rounds of each scenario; the short form of CI has 2.
    pub rounds: u32,
    /// Decides every random choice; printed by every scenario.
    pub seed: u64,
    /// Whether limits of pauses, gaps and intervals apply. Data and progress are always judged.
    pub judges_time: bool,
}

/// Rounds of the short form.
pub const SHORT_ROUNDS: u32 = 2;

impl Settings {
    /// Reads `TRINE_CHAOS_ROUNDS`, `TRINE_CHAOS_SEED` and `TRINE_JUDGE_TIME`. The default is the short form with a
    /// fixed seed, which judges no time.
    pub fn from_env() -> Self {
        let rounds = std::env::var("TRINE_CHAOS_ROUNDS").ok().and_then(|text| text.parse().ok());
        let rounds = rounds.unwrap_or(SHORT_ROUNDS).max(1);
        Self { rounds, seed: trine_test_kit::seed(), judges_time: trine_test_kit::judges_time() }
    }

    /// The long form, which people run, has more rounds than CI's.
    pub fn is_long(&self) -> bool {
        self.rounds > SHORT_ROUNDS
    }

    /// `short` in CI, `long` otherwise.
    pub fn pick<T>(&self, short: T, long: T) -> T {
        if self.is_long() { long } else { short }
    }

    /// Randomness of this run.
    pub fn rng(&self) -> StdRng {
        StdRng::seed_from_u64(self.seed)
    }
}
