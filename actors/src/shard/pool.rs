//! The bounded pool for work that takes longer than an actor or an HTTP thread may be held: encoding, sealing,
//! compaction.
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

/// Runs closures on blocking threads, at most `threads` at a time; waiting jobs queue in order.
#[derive(Clone, Debug)]
pub struct Pool {
    slots: Arc<Semaphore>,
    urgent_slots: Arc<Semaphore>,
}

/// Why a job did not run to its end.
#[derive(Debug, thiserror::Error)]
pub enum PoolError {
    /// The job panicked or the runtime is stopping.
    #[error("pool job did not finish: {0}")]
    Broken(String),
}

impl Pool {
    pub fn new(threads: usize) -> Self {
        let slots = || Arc::new(Semaphore::new(threads.clamp(1, Semaphore::MAX_PERMITS)));
        Self { slots: slots(), urgent_slots: slots() }
    }

    /// A second queue for jobs that must not wait for the others. It has `threads` threads of its own.
    pub(super) fn urgent(&self) -> Self {
        Self { slots: self.urgent_slots.clone(), urgent_slots: self.urgent_slots.clone() }
    }

    /// Waits until the jobs that wait now have begun and a thread is free, or until `wait_max` has passed.
    pub(crate) async fn wait_for_turn(&self, wait_max: Duration) {
        drop(tokio::time::timeout(wait_max, self.slots.acquire()).await);
    }

    /// Runs `job` and returns what it returns.
    pub async fn run<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> Result<T, PoolError> {
        let slot = self.slots.clone().acquire_owned().await.map_err(|e| PoolError::Broken(e.to_string()))?;
        let joined = tokio::task::spawn_blocking(move || {
            // The slot is freed when the job ends, even if nobody waits for it any more.
            let _slot = slot;
            job()
        });
        joined.await.map_err(|e| PoolError::Broken(e.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_urgent_job_does_not_wait_for_a_long_one() {
        let pool = Pool::new(1);
        let (release, released) = std::sync::mpsc::channel();
        let mut long = std::pin::pin!(pool.run(move || released.recv()));
        assert!(futures::poll!(long.as_mut()).is_pending());
        assert_eq!(pool.slots.available_permits(), 0);
        pool.urgent().run(move || release.send(7)).await.unwrap().unwrap();
        assert_eq!(long.await.unwrap(), Ok(7));
    }

    #[tokio::test(start_paused = true)]
    async fn a_turn_comes_with_a_free_thread_or_after_the_max_wait() {
        let (pool, second) = (Pool::new(1), Duration::from_secs(1));
        let began = tokio::time::Instant::now();
        pool.wait_for_turn(second).await;
        assert_eq!(began.elapsed(), Duration::ZERO);

        let job = pool.slots.acquire().await.unwrap();
        pool.wait_for_turn(second).await;
        assert_eq!(began.elapsed(), second);

        let ends = async {
            tokio::time::sleep(second).await;
            drop(job);
        };
        tokio::join!(pool.wait_for_turn(second * 5), ends);
        assert_eq!(began.elapsed(), second * 2);
    }
}
