//! The task that takes the messages of a listener through the stages into all outboxes.
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{sleep, timeout};

use super::lines::Lines;
use super::queue::Chunk;
use crate::intake::batches::Batches;
use crate::intake::report::Report;
use crate::intake::running::Stop;
use crate::intake::time_until;
use crate::line::now_ns;

/// Runs until all sockets have ended. It takes no messages while an outbox is full, and never waits after the signal.
pub(super) async fn run(
    mut chunks: UnboundedReceiver<Chunk>,
    mut lines: Lines,
    mut batches: Batches,
    report: Arc<Report>,
    stop: Stop,
) {
    loop {
        let patience = lines.session.deadline_ns().map(time_until);
        match timeout(patience.unwrap_or(Duration::MAX), chunks.recv()).await {
            Ok(Some(chunk)) => {
                let from = chunk.from.to_string();
                for message in chunk.messages() {
                    lines.feed(message, &from, chunk.time_ns, &mut batches, &report);
                    let pause = lines.session.pause_until_ns().map(time_until).filter(|pause| !pause.is_zero());
                    if batches.is_full() || (pause.is_some() && !stop.is_due()) {
                        append(&mut batches, &report, &stop).await;
                    }
                    if let Some(pause) = pause {
                        tokio::select! {
                            () = sleep(pause) => {}
                            () = stop.due() => {}
                        }
                    }
                }
            }
            Ok(None) => break,
            Err(_) => {}
        }
        // Further messages share the batch, and one of them may be the next line of a block.
        if chunks.is_empty() {
            lines.session.expire(now_ns(), &mut batches);
            append(&mut batches, &report, &stop).await;
        }
    }
    lines.session.finish(&mut batches);
    append(&mut batches, &report, &stop).await;
}

async fn append(batches: &mut Batches, report: &Report, stop: &Stop) {
    let (lines, bytes) = batches.lines_and_bytes();
    if let Err(error) = batches.append(stop).await {
        report.lost("stopped_while_full", lines, bytes, error);
    }
}
