//! Grafana's variables of time: `$__interval` and its relatives.
use trine_query::promql::format_duration_ms;

use crate::moment::seconds;
use crate::transfer::Range;

/// Points of a panel that names no number. Grafana takes the panel's width in pixels.
pub(super) const POINTS: i64 = 1_000;
/// Steps that all systems allow in a query.
pub(super) const STEPS_MAX: i64 = 9_000;
const DAY_S: i64 = 86_400;
/// Grafana's round intervals up to a day, in seconds.
const ROUND_S: [i64; 20] =
    [1, 2, 5, 10, 15, 20, 30, 60, 120, 300, 600, 900, 1_200, 1_800, 3_600, 7_200, 10_800, 21_600, 43_200, DAY_S];

/// The times that all queries share.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    pub(super) range: Range,
    pub(super) scrape_ms: i64,
}

impl Timing {
    pub(super) fn range_ms(self) -> i64 {
        self.range.end_ms - self.range.start_ms
    }

    /// The round interval that comes nearest to so many points.
    pub(super) fn interval_ms(self, points: i64) -> i64 {
        let exact_ms = self.range_ms() / points.max(1);
        let nearest = ROUND_S.into_iter().min_by_key(|round_s| (round_s * 1000 - exact_ms).abs());
        let long = [30 * DAY_S, 7 * DAY_S].into_iter().find(|round_s| exact_ms >= round_s * 1000);
        long.or(nearest).unwrap_or(DAY_S) * 1000
    }

    /// The intervals outside of a panel.
    pub(super) fn intervals(self) -> Intervals {
        let interval_ms = self.interval_ms(POINTS).max(self.scrape_ms);
        Intervals { timing: self, interval_ms, panel_ms: interval_ms, step_ms: None }
    }
}

/// The times of one query.
#[derive(Clone, Copy, Debug)]
pub(super) struct Intervals {
    pub(super) timing: Timing,
    pub(super) interval_ms: i64,
    /// The interval without the query's own settings, from which Grafana computes `$__rate_interval`.
    pub(super) panel_ms: i64,
    /// `None` for an instant query.
    pub(super) step_ms: Option<i64>,
}

impl Intervals {
    /// The value of a variable, if it is one of time.
    pub(super) fn value(&self, name: &str, format: &str) -> Option<String> {
        let Timing { range, scrape_ms } = self.timing;
        let range_ms = self.timing.range_ms();
        let rate_ms = (self.panel_ms + scrape_ms).max(4 * scrape_ms);
        let time = |time_ms: i64| if format == "date:seconds" { time_ms / 1000 } else { time_ms };
        Some(match name {
            "__interval" => text(self.interval_ms),
            "__interval_ms" => self.interval_ms.to_string(),
            "__rate_interval" => text(rate_ms),
            "__rate_interval_ms" => rate_ms.to_string(),
            "__auto" => text(self.step_ms.unwrap_or(range_ms)),
            "__range" => format!("{}s", range_ms / 1000),
            "__range_s" => (range_ms / 1000).to_string(),
            "__range_ms" => range_ms.to_string(),
            "__from" => time(range.start_ms).to_string(),
            "__to" => time(range.end_ms).to_string(),
            _ => return None,
        })
    }
}

pub(super) fn text(length_ms: i64) -> String {
    format_duration_ms(length_ms.unsigned_abs())
}

/// Reads an interval of a dashboard. Old ones have the form `>10s`.
pub(super) fn parse_ms(text: &str) -> Option<i64> {
    seconds(text.trim().trim_start_matches('>')).ok().map(bounded_ms)
}

/// A length from a second to a year, in whole seconds.
pub(super) fn bounded_ms(length_s: f64) -> i64 {
    (length_s as i64).clamp(1, 365 * DAY_S) * 1000
}
