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

/// A line or an error's text. A long one keeps its exception, which follows a long prefix in Java, or else its end.
pub(super) fn message(text: &str) -> String {
    let is_exception =
        |word: &&str| ["Exception", "Error"].iter().any(|end| word.len() > end.len() && word.ends_with(end));
    let word = text.split(|c: char| !c.is_alphanumeric() && c != '.').find(is_exception);
    match word.and_then(|word| text.find(word)) {
        Some(at) if text.len() > TEXT_BYTES_MAX && at > TEXT_BYTES_MAX / 4 => format!("…{}", quoted(&text[at..])),
        None if text.len() > TEXT_BYTES_MAX => {
            let end = &text[start_of(text, text.len() - TEXT_BYTES_MAX / 2).len()..];
            format!("{}…{}", quoted(start_of(text, TEXT_BYTES_MAX / 2)), quoted(end))
        }
        _ => quoted(text),
    }
}

/// Such as "cart, shop and 2 more".
pub(super) fn names(all: &[String]) -> String {
    let mut shown: Vec<String> = all.iter().take(LABELS_MAX).map(|one| name(one)).collect();
    shown.extend((all.len() > LABELS_MAX).then(|| format!("{} more", all.len() - LABELS_MAX)));
    list(&shown)
}

/// Such as "a, b and c".
pub(super) fn list(all: &[impl AsRef<str>]) -> String {
    match &Vec::from_iter(all.iter().map(AsRef::as_ref))[..] {
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        one => one.concat(),
    }
}

pub(super) fn seconds(value: f64) -> String {
    if value.abs() < 1.0 { format!("{} ms", number(value * 1e3)) } else { format!("{} s", number(value)) }
}

/// A ratio in percent.
pub(super) fn ratio(value: f64) -> String {
    format!("{} %", number(100.0 * value))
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

pub(super) fn lines(steps: &Steps, times: Times) -> String {
    counts("lines", [sum(&steps.before), sum(&steps.now)], times)
}

/// The counts of both ranges. These differ in length, so the text has that, too.
pub(super) fn counts(unit: &str, [before, now]: [f64; 2], times: Times) -> String {
    let [now_ms, before_ms] = [times.now.ms(), times.before.ms()];
    let factor = (now / now_ms as f64) / (before / before_ms as f64);
    let rate = if factor > 0.0 && factor.is_finite() {
        format!(" ({} times the rate)", number(factor))
    } else {
        String::new()
    };
    let before = if before > 0.0 { before.to_string() } else { "none".to_owned() };
    format!("{now} {unit} in {}, and {before} in the baseline of {}{rate}", duration(now_ms), duration(before_ms))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_its_exception() {
        let line =
            format!("{} threw exception [nested: java.lang.NullPointerException: no route] é", "prefix ".repeat(30));
        assert_eq!(message(&line), r#"…"java.lang.NullPointerException: no route] é""#);
        assert!(message(&format!("{}the end", "é".repeat(200))).ends_with(r#"éthe end""#));
        assert_eq!(message("failed with KeyError"), r#""failed with KeyError""#);
    }
}
