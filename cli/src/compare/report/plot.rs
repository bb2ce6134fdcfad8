//! Draws a series of both systems as SVG. It has numbers and times, and no text of users.
use std::fmt::{Formatter, Result};

use crate::compare::answer::Point;
use crate::compare::difference::Plot;
use crate::moment::utc;
use crate::query::plot::scale::{Scale, Unit};

const LEFT: f64 = 64.0;
const RIGHT: f64 = 434.0;
const TOP: f64 = 8.0;
const BOTTOM: f64 = 128.0;

/// A line has a gap where its points are more than `step_ms` apart.
pub(super) fn draw(f: &mut Formatter<'_>, plot: &Plot, step_ms: Option<i64>) -> Result {
    let all = || plot.old.iter().chain(&plot.trine);
    let values = || all().map(|point| point.1).filter(|value| value.is_finite());
    let Some((min, max)) = values().reduce(f64::min).zip(values().reduce(f64::max)) else { return Ok(()) };
    let (start_ms, end_ms) =
        all().fold((i64::MAX, i64::MIN), |(start, end), point| (start.min(point.0), end.max(point.0)));
    // A closer look would give all ticks the same digits.
    let scale = Scale::around(min, if max - min < min.abs() * 1e-3 { min } else { max }, Unit::None);
    let x = |time_ms: i64| {
        LEFT + (RIGHT - LEFT) * time_ms.abs_diff(start_ms) as f64 / end_ms.abs_diff(start_ms).max(1) as f64
    };
    let y = |value: f64| BOTTOM - (BOTTOM - TOP) * scale.part(value);
    f.write_str("<svg viewBox='0 0 440 150' role=img aria-label='The series in both systems'>")?;
    for tick in scale.ticks() {
        write!(f, "<path class=grid d='M{LEFT} {:.1}H{RIGHT}'/>", y(tick))?;
        write!(f, "<text x={} y={:.1} text-anchor=end>{}</text>", LEFT - 6.0, y(tick) + 4.0, scale.text(tick))?;
    }
    for (time_ms, anchor) in [(start_ms, "start"), (end_ms, "end")] {
        write!(f, "<text x={} y=146 text-anchor={anchor}>{}</text>", x(time_ms), utc(time_ms, "%b %-d, %H:%M UTC"))?;
    }
    write!(f, "<path class=first d='M{:.1} {TOP}V{BOTTOM}'/>", x(plot.time_ms))?;
    for (class, points) in [("old", &plot.old), ("trine", &plot.trine)] {
        let finite: Vec<&Point> = points.iter().filter(|point| point.1.is_finite()).collect();
        write!(f, "<path class={class} d='")?;
        for run in finite.chunk_by(|a, b| step_ms.is_none_or(|step_ms| b.0.saturating_sub(a.0) <= step_ms)) {
            f.write_str("M")?;
            run.iter().try_for_each(|point| write!(f, "{:.1} {:.1} ", x(point.0), y(point.1)))?;
            // A single point becomes a dot.
            f.write_str("h0")?;
        }
        f.write_str("'/>")?;
    }
    f.write_str("</svg>")
}
