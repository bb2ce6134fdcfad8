//! Describes the changes that a stage has made to a line, for `--inspect`.
use super::entry::{Entry, as_text};
use super::pairs::Pairs;
use super::pipeline::Step;

/// The fate of a line in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Passed,
    Dropped,
    Held,
    Matched,
    Skipped,
}

/// Adds one line for the step, and an indented one for each change.
pub(super) fn describe(step: &Step, outcome: Outcome, before: &Entry, after: &Entry, out: &mut String) {
    let mut changes = String::new();
    if outcome == Outcome::Passed {
        if before.text != after.text {
            changes += &format!("  line: {:?} -> {:?}\n", as_text(&before.text), as_text(&after.text));
        }
        if before.time_ns != after.time_ns {
            changes += &format!("  time: {} -> {}\n", time(before.time_ns), time(after.time_ns));
        }
        compare("label", before.labels.pairs(), after.labels.pairs(), &mut changes);
        compare("metadata", &before.metadata, &after.metadata, &mut changes);
        compare("extracted", &before.extracted, &after.extracted, &mut changes);
    }
    let words = match outcome {
        Outcome::Passed if changes.is_empty() => " no change",
        Outcome::Passed => "",
        Outcome::Dropped => " dropped",
        Outcome::Held => " held until the rest comes",
        Outcome::Matched => " matches",
        Outcome::Skipped => " does not match",
    };
    *out += &format!("{}:{words}\n{changes}", title(step));
}

pub(super) fn describe_release(step: &Step, entry: &Entry, out: &mut String) {
    *out += &format!("{}: releases {:?}\n", title(step), as_text(&entry.text));
}

fn title(step: &Step) -> String {
    if step.line == 0 { step.name.to_owned() } else { format!("{} (line {})", step.name, step.line) }
}

fn compare(kind: &str, before: &Pairs, after: &Pairs, out: &mut String) {
    for (name, value) in after.iter() {
        match before.get(name) {
            Some(old) if old == value => {}
            Some(old) => *out += &format!("  {kind} {name}: {old:?} -> {value:?}\n"),
            None => *out += &format!("  {kind} {name}: {value:?}\n"),
        }
    }
    for (name, _) in before.iter().filter(|(name, _)| after.get(name).is_none()) {
        *out += &format!("  {kind} {name}: removed\n");
    }
}

fn time(time_ns: i64) -> String {
    jiff::Timestamp::from_nanosecond(time_ns.into()).map_or_else(|_| time_ns.to_string(), |time| time.to_string())
}
