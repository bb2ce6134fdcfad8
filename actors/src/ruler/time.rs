//! Time by which rules are evaluated.
use std::time::Duration;

use super::drive::LAG_MS_MAX;
use crate::config::RulerClock;
use crate::host::clock::unix_ms;

/// Longest sleep without a look at the clock, which may be set meanwhile.
const LOOK_EVERY_MS: u64 = 1_000;

impl RulerClock {
    /// Unix time in ms.
    pub(super) fn now_ms(&self) -> i64 {
        match self {
            Self::System => unix_ms() as i64,
            Self::Set(time) => *time.borrow(),
        }
    }

    /// Returns once the clock shows `time_ms`, or has been set far back.
    pub(crate) async fn reach(&self, time_ms: i64) {
        match self {
            Self::System => {
                let awaited = self.now_ms() - LAG_MS_MAX..time_ms;
                while let Some(now_ms) = Some(self.now_ms()).filter(|now_ms| awaited.contains(now_ms)) {
                    tokio::time::sleep(Duration::from_millis(time_ms.abs_diff(now_ms).min(LOOK_EVERY_MS))).await;
                }
            }
            Self::Set(time) => {
                if time.clone().wait_for(|now_ms| *now_ms >= time_ms).await.is_err() {
                    // The time stands still for good.
                    std::future::pending::<()>().await;
                }
            }
        }
    }
}
