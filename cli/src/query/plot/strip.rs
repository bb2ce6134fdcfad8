//! A low plot of one series, with a range marked on its time axis.
use std::ops::RangeInclusive;

use trine_protocol::explain::Plot;
use trine_protocol::text::columns::printable;

use super::scale::{Scale, Unit};
use super::{Canvas, Dots, coloured, dots_high, dots_wide, part, time_format};
use crate::moment::utc;

const ROWS: usize = 3;
const COLUMNS_MAX: usize = 64;
/// Colour of the marked range.
const MARKED: usize = 1;

/// Draws the plot, or nothing if it has no value. The axis is heavy within `marked_ms`.
pub(crate) fn draw(plot: &Plot, marked_ms: RangeInclusive<i64>, terminal: &Canvas) -> String {
    let canvas = Canvas { columns: terminal.columns.min(COLUMNS_MAX), rows: ROWS, ..*terminal };
    let values = || plot.values.iter().flatten().copied();
    let Some(max) = values().reduce(f64::max) else { return String::new() };
    let scale = Scale::around(values().fold(0.0, f64::min), max.max(0.0), Unit::None).ends_only();
    let time_at = |index: usize| plot.start_ms + index as i64 * plot.step_ms;
    let (from_ms, to_ms) = (plot.start_ms, time_at(plot.values.len() - 1));
    let x_of = |ms: i64| part(ms - from_ms, to_ms - from_ms).clamp(0.0, 1.0) * (dots_wide(&canvas) - 1) as f64;
    let y_of = |value: f64| (1.0 - scale.part(value)) * (dots_high(&canvas) - 1) as f64;
    let mut dots = Dots::new(&canvas);
    let mut previous = None;
    for (index, value) in plot.values.iter().enumerate() {
        let point = value.map(|value| (x_of(time_at(index)), y_of(value)));
        if let Some(at) = point {
            dots.line(previous.unwrap_or(at), at, if marked_ms.contains(&time_at(index)) { MARKED } else { 0 });
        }
        previous = point;
    }
    let [first, last] = [marked_ms.start(), marked_ms.end()].map(|ms| x_of(*ms).round() as usize / 2);
    let heavy = coloured(&canvas, MARKED, &"━".repeat(last.saturating_sub(first) + 1));
    let axis = format!("{}{heavy}{}", "─".repeat(first), "─".repeat(canvas.columns - 1 - last));
    let [from, to] = [from_ms, to_ms].map(|ms| utc(ms, time_format(to_ms - from_ms)));
    let title = format!(" {} ", printable(&plot.title));
    let width = canvas.columns.saturating_sub(from.len() + to.len());
    format!("{}{:10}└{axis}\n{:11}{from}{title:^width$}{to}\n", dots.render(&canvas, &scale), "", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(values: Vec<Option<f64>>) -> String {
        let plot = Plot { title: "lines".to_owned(), start_ms: 0, step_ms: 60_000, values };
        draw(&plot, 30 * 60_000..=40 * 60_000, &Canvas { columns: 24, rows: 16, colours: false })
    }

    #[test]
    fn the_range_is_marked_below_its_values() {
        let text = drawn((0..=40).map(|minute| Some(if minute > 30 { 50.0 } else { 0.0 })).collect());
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].starts_with("       50 ┤   ") && lines[0].ends_with("⠉⠉⠉⠉"), "{text}");
        assert!(lines[1].starts_with("          │") && lines[2].starts_with("        0 ┤⣀⣀"), "{text}");
        assert_eq!(lines[3], format!("          └{}{}", "─".repeat(17), "━".repeat(7)));
        assert_eq!(lines[4].trim(), "00:00:00 lines  00:40:00");
    }

    #[test]
    fn a_plot_needs_one_value() {
        for (values, lines) in [(vec![], 0), (vec![None], 0), (vec![Some(-1.0)], 5), (vec![None, Some(0.0)], 5)] {
            assert_eq!(drawn(values).lines().count(), lines);
        }
    }
}
