//! Numbers and stored values within the sentences of findings.
use trine_store::go_string::quote;

use super::counts::Share;
use super::names::has_word;
use super::report::Label;
use super::steps::{Steps, sum};
use super::times::{Times, duration};
use crate::logql::templates::start_of;

pub(super) const RECURS: &str = "; the baseline has such bursts, too";
const TEXT_BYTES_MAX: usize = 200;
/// Labels that a sentence spells out.
const LABELS_MAX: usize = 4;

/// A text with many quotes, such as JSON, reads better in backticks.
pub(super) fn quoted(text: &str) -> String {
    let start = start_of(text, TEXT_BYTES_MAX);
    let is_raw =
        start.contains('"') && quote(&start.replace(['"', '\\'], "'")).len() == start.len() + 2 && !start.contains('`');
    let quoted = if is_raw { format!("`{start}`") } else { quote(start) };
    quoted + if start.len() < text.len() { "…" } else { "" }
}

/// A name, in quotes only if it has unusual characters.
pub(super) fn name(text: &str) -> String {
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || "._-:/@".contains(c));
    if is_plain && (1..=TEXT_BYTES_MAX).contains(&text.len()) { text.to_owned() } else { quoted(text) }
}

pub(super) fn labels(labels: &[Label]) -> String {
    let pairs = labels.iter().take(LABELS_MAX).map(|label| format!("{}={}", name(&label.name), quoted(&label.value)));
    pairs.collect::<Vec<_>>().join(", ")
}

/// The first label, with the others in parentheses.
pub(super) fn synonyms(all: &[Label]) -> String {
    if all.len() > 1 { format!("{} ({})", labels(&all[..1]), labels(&all[1..])) } else { labels(all) }
}

/// Shows 0 % and 100 % only for none and all.
pub(super) fn percent(share: Share) -> String {
    match 100.0 * share.value() {
        small if small > 0.0 && small < 1.0 => format!("{:.1} %", small.max(0.1)),
        large if large > 99.0 && large < 100.0 => format!("{:.1} %", large.min(99.9)),
        percent => format!("{percent:.0} %"),
    }
}

/// The lines of both ranges. These differ in length, so the text has that, too.
pub(super) fn lines(steps: &Steps, times: Times) -> String {
    let before =
        Some(sum(&steps.before)).filter(|lines| *lines > 0.0).map_or("none".to_owned(), |lines| lines.to_string());
    format!(
        "{} lines in {}, and {before} in the baseline of {}",
        sum(&steps.now),
        duration(times.now.ms()),
        duration(times.before.ms())
    )
}

/// Such as "rose from 212 MiB to 498 MiB". The name of the metric gives the unit.
pub(super) fn change(metric: &str, before: f64, now: f64) -> String {
    let [from, to] = [before, now].map(|value| {
        let power = (value.abs().max(1.0).log2() / 10.0).min(4.0) as i32;
        let unit = ["B", "KiB", "MiB", "GiB", "TiB"][power as usize];
        if has_word(metric, &["bytes"]) {
            format!("{} {unit}", number(value / 1024f64.powi(power)))
        } else {
            number(value)
        }
    });
    format!("{} from {from} to {to}", if now > before { "rose" } else { "fell" })
}

/// Three significant digits.
fn number(value: f64) -> String {
    let short = format!("{value:.2e}");
    let is_usual = value == 0.0 || (1e-5..1e12).contains(&value.abs());
    short.parse::<f64>().ok().filter(|_| is_usual).map_or(short, |rounded| rounded.to_string())
}
