//! The answer of a backtest: one line of JSON for each event.
use std::time::Duration;

use axum::body::{Body, Bytes};
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use trine_query::aside;
use trine_query::memory::{Charge, hold};

use crate::backend::BacktestEvent;
use crate::error::ApiError;
use crate::state::running::Listed;

/// A step that takes as long as so many queries ends its backtest. It would ask a blocked disk again for hours.
const QUERIES_PER_STEP: u32 = 8;

/// A backtest that has begun.
pub(super) struct Lines {
    pub(super) events: BoxStream<'static, BacktestEvent>,
    /// Charge for its rules.
    pub(super) held: Charge,
}

impl Lines {
    pub(super) fn into_body(self, listed: Listed, query_timeout: Duration) -> Body {
        let timeout = query_timeout.saturating_mul(QUERIES_PER_STEP);
        let next = move |open: Option<(Self, Listed)>| async move {
            let (lines, listed) = open?;
            let ended = tokio::time::timeout(timeout, listed.run(aside::run(Box::pin(lines.next_line())))).await;
            let reason = match ended {
                Ok(Ok(next)) => return next.map(|(line, lines)| (Ok(line), Some((lines, listed)))),
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!(
                    "the backtest has made no progress for {} s; see `trine admin status`, or try fewer rules",
                    timeout.as_secs()
                ),
            };
            Some((line_of(&BacktestEvent::Error(reason)), None))
        };
        // The compression of answers polls a body again after its end.
        Body::from_stream(stream::unfold(Some((self, listed)), next).fuse())
    }

    async fn next_line(mut self) -> Result<Option<(Bytes, Self)>, ApiError> {
        // The last step sorts and renders the report, and makes no query that would move it.
        aside::weigh_without_turn(u64::MAX).await;
        let Some(event) = self.events.next().await else { return Ok(None) };
        let BacktestEvent::Report(report) = &event else { return Ok(Some((line_of(&event)?, self))) };
        let held = self.held.account().charge(report.bytes()).map_err(trine_query::Error::from)?;
        let line = line_of(&event)?;
        drop((event, held));
        let line = hold(self.held.account(), line).map_err(trine_query::Error::from)?;
        Ok(Some((line, self)))
    }
}

fn line_of(event: &BacktestEvent) -> Result<Bytes, ApiError> {
    let mut line = serde_json::to_vec(event).map_err(|error| ApiError::Internal(format!("write JSON: {error}")))?;
    line.push(b'\n');
    line.shrink_to_fit();
    Ok(Bytes::from(line))
}
