//! The tasks of a listener, and the signal that stops them.
use std::net::IpAddr;
use std::time::Duration;

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::error;

use super::report::Report;

/// Most connections of a listener. Further ones wait in the kernel.
const CONNECTIONS_MAX: usize = 1024;
/// Pause after a socket has failed, because it fails again at once while descriptors are used up.
pub(crate) const ERROR_PAUSE: Duration = Duration::from_millis(200);

/// The signal to stop. It also comes when its sender is dropped.
#[derive(Clone, Debug)]
pub(crate) struct Stop(watch::Receiver<bool>);

impl Stop {
    pub(crate) fn channel() -> (watch::Sender<bool>, Self) {
        let (sender, receiver) = watch::channel(false);
        (sender, Self(receiver))
    }

    pub(crate) fn is_due(&self) -> bool {
        *self.0.borrow() || self.0.has_changed().is_err()
    }

    /// Waits for the signal. It is cancel-safe.
    pub(crate) async fn due(&self) {
        drop(self.0.clone().wait_for(|is_due| *is_due).await);
    }
}

/// Tasks that end by themselves after the signal. They are aborted when this is dropped.
#[derive(Debug)]
pub(crate) struct Running {
    signal: watch::Sender<bool>,
    tasks: JoinSet<()>,
}

impl Running {
    pub(crate) fn new() -> (Self, Stop) {
        let (signal, stop) = Stop::channel();
        (Self { signal, tasks: JoinSet::new() }, stop)
    }

    pub(crate) fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(task);
    }

    pub(crate) async fn stop(mut self) {
        self.signal.send_replace(true);
        while let Some(ended) = self.tasks.join_next().await {
            if let Err(error) = ended {
                error!(%error, "a task of a listener has failed");
            }
        }
    }
}

/// Runs a task for each connection until the signal. Then closes the port, and waits for those tasks.
pub(crate) async fn accept_all<F: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    report: &Report,
    stop: &Stop,
    connection: impl Fn(TcpStream, IpAddr) -> F,
) {
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            biased;
            () = stop.due() => break,
            Some(ended) = open.join_next() => if let Err(error) = ended {
                report.failed("task", format_args!("the task of a connection has failed: {error}"));
            },
            accepted = listener.accept(), if open.len() < CONNECTIONS_MAX => match accepted {
                Ok((stream, from)) => {
                    open.spawn(connection(stream, from.ip().to_canonical()));
                    if open.len() == CONNECTIONS_MAX {
                        report.failed("connections", format_args!("{CONNECTIONS_MAX} connections are open, and further ones wait"));
                    }
                }
                Err(error) => {
                    report.failed("accept", format_args!("cannot accept a connection: {error}"));
                    tokio::time::sleep(ERROR_PAUSE).await;
                }
            },
        }
    }
    drop(listener);
    while open.join_next().await.is_some() {}
}
