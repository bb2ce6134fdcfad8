//! Hooks for nodes that run under tokio's paused clock (ADR 0040). Only debug builds have them.
use std::fmt::Debug;
use std::io;
use std::sync::mpsc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::io::DuplexStream;
use tokio::time::Instant;

use crate::device::Done;

/// A simulation sets its clocks this far ahead of the machine's, so no deadline passes by the machine's clock.
pub const HEAD_START: Duration = Duration::from_secs(100 * 86_400);

/// Whether the caller runs in a simulation: the clock of its runtime has the head start.
#[expect(clippy::disallowed_methods, reason = "compares the two clocks")]
pub fn is_on() -> bool {
    Instant::now().into_std() > std::time::Instant::now() + HEAD_START / 2
}

/// Connections in memory, in place of TCP and TLS.
#[async_trait]
pub trait Pipes: Debug + Send + Sync {
    /// Connects to the node at `host:port`.
    async fn connect(&self, address: &str) -> io::Result<DuplexStream>;
}

/// Keeps virtual time from advancing until the value is dropped. Tokio waits for its blocking tasks, but not for other threads.
pub(crate) fn hold() -> Option<mpsc::Sender<()>> {
    is_on().then(|| {
        let (held, released) = mpsc::channel();
        tokio::task::spawn_blocking(move || released.recv());
        held
    })
}

/// Keeps virtual time from advancing until another thread has called `done`.
pub(crate) fn hold_until(done: Done) -> Done {
    let held = hold();
    Box::new(move |result| {
        done(result);
        drop(held);
    })
}
