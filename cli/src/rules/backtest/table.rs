//! Results of a backtest for people.
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use jiff::Timestamp;
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;
use trine_query::promql::format_duration_ms;
use trine_query::rules::past::report::{Episode, Report, RuleReport};

/// Characters of a time line.
const TIMES: usize = 48;

/// Row of a table for one alerting rule.
#[derive(Clone, Debug, Default)]
struct Summary {
    /// Times at which an alert of the rule fired.
    fired: usize,
    /// Time for which at least one alert fired, and the longest time without a pause.
    firing_ms: i64,
    longest_ms: i64,
    /// State in each part of the time.
    cells: Vec<Cell>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Cell {
    #[default]
    Quiet,
    Pending,
    Firing,
}

impl Summary {
    fn of(rule: &RuleReport, (start_ms, end_ms): (i64, i64)) -> Self {
        let span_ms = (end_ms - start_ms).max(1);
        let cell = |time_ms: i64| ((time_ms - start_ms).max(0) as i128 * TIMES as i128 / span_ms as i128) as usize;
        let mut out = Self { cells: vec![Cell::Quiet; TIMES], ..Self::default() };
        let mut mark = |from_ms: i64, to_ms: i64, state: Cell| {
            let cells = cell(from_ms).min(TIMES - 1)..=cell(to_ms.max(from_ms)).min(TIMES - 1);
            out.cells[cells].iter_mut().for_each(|known| *known = state.max(*known));
        };
        let mut firing: Vec<(i64, i64)> = Vec::new();
        for Episode { active_ms, fired_ms, ended_ms, .. } in &rule.episodes {
            let ended_ms = ended_ms.unwrap_or(end_ms).min(end_ms);
            mark((*active_ms).max(start_ms), fired_ms.unwrap_or(ended_ms), Cell::Pending);
            if let Some(fired_ms) = *fired_ms {
                out.fired += 1;
                firing.push((fired_ms.max(start_ms), ended_ms));
            }
        }
        firing.iter().for_each(|(from_ms, to_ms)| mark(*from_ms, to_ms - 1, Cell::Firing));
        firing.sort_unstable();
        let mut run: Option<(i64, i64)> = None;
        for (from_ms, to_ms) in firing.into_iter().chain([(i64::MAX, i64::MAX)]) {
            match &mut run {
                Some((_, last_ms)) if from_ms <= *last_ms => *last_ms = to_ms.max(*last_ms),
                _ => {
                    if let Some((first_ms, last_ms)) = run {
                        out.firing_ms += last_ms - first_ms;
                        out.longest_ms = out.longest_ms.max(last_ms - first_ms);
                    }
                    run = Some((from_ms, to_ms));
                }
            }
        }
        out
    }
}

/// Alerting rules by group and name, with their summaries. Rules of one name are told apart by their position.
fn summaries(report: &Report) -> BTreeMap<(String, String, usize), (Summary, &RuleReport)> {
    let mut out = BTreeMap::new();
    for group in &report.groups {
        let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
        for rule in group.rules.iter().filter(|rule| rule.is_alert) {
            let position = seen.entry(&rule.name).or_default();
            let summary = Summary::of(rule, (report.start_ms, report.end_ms));
            out.insert((group.name.clone(), rule.name.clone(), *position), (summary, rule));
            *position += 1;
        }
    }
    out
}

/// A line for each alerting rule, with what the earlier version of the file gave where that differs.
pub(super) fn table(new: &Report, old: Option<&Report>) -> String {
    let (news, olds) = (summaries(new), old.map(summaries).unwrap_or_default());
    let mut rows = vec![["GROUP", "ALERT", "FIRED", "FIRING", "LONGEST", "TIME LINE"].map(str::to_owned).to_vec()];
    let mut differing = 0;
    for key in news.keys().chain(olds.keys()).collect::<BTreeSet<_>>() {
        let [after, before] = [news.get(key), olds.get(key)].map(|found| found.map(|(summary, _)| summary));
        let of = |text: &dyn Fn(&Summary) -> String| match (after.map(text), before.map(text)) {
            (Some(new), Some(old)) if new != old => format!("{new} (was {old})"),
            (Some(new), None) if old.is_some() => format!("{new} (new rule)"),
            (Some(new), _) => new,
            (None, old) => format!("no rule (was {})", old.unwrap_or_default()),
        };
        let cells = |summary: Option<&Summary>| summary.map_or_else(|| vec![Cell::Quiet; TIMES], |s| s.cells.clone());
        let cells = cells(after).into_iter().zip(old.map_or_else(|| cells(after), |_| cells(before)));
        let line: String = cells.map(mark).collect();
        differing += usize::from(old.is_some() && (after.is_none() || before.is_none() || line.contains(['+', '='])));
        let (group, name, _) = key;
        rows.push(vec![
            group.clone(),
            name.clone(),
            of(&|summary| summary.fired.to_string()),
            of(&|summary| duration(summary.firing_ms)),
            of(&|summary| duration(summary.longest_ms)),
            line,
        ]);
    }
    let mut out = if rows.len() == 1 { "the file has no alerting rules\n".to_owned() } else { listed(&rows) };
    let cell_ms = (new.end_ms - new.start_ms) / TIMES as i64;
    let (start, end) = (time(new.start_ms), time(new.end_ms));
    line(
        &mut out,
        format_args!("\nThe time line is from {start} to {end}. Each character stands for {}.", duration(cell_ms)),
    );
    if old.is_some() {
        let all = news.keys().chain(olds.keys()).collect::<BTreeSet<_>>().len();
        line(&mut out, format_args!("{differing} of {}.", counted(all, "alerting rule[s] differ[s|]")));
    }
    out + &errors(new)
}

/// A line for each time at which an alert fired.
pub(super) fn list(new: &Report, old: Option<&Report>) -> String {
    let fired = |report: &Report| {
        let episodes = report.groups.iter().flat_map(|group| &group.rules).flat_map(|rule| &rule.episodes);
        let fired =
            episodes.filter_map(|episode| Some((episode.fired_ms?, (episode.labels.clone(), episode.ended_ms))));
        fired.collect::<BTreeSet<_>>()
    };
    let (news, olds) = (fired(new), old.map(fired).unwrap_or_default());
    let mut rows = vec![["FIRED", "LASTED", "IN", "ALERT"].map(str::to_owned).to_vec()];
    for row in news.union(&olds) {
        let (fired_ms, (labels, ended_ms)) = row;
        let version = match (news.contains(row), olds.contains(row)) {
            (true, true) => "both",
            (true, false) => "new",
            (false, _) => "old",
        };
        let lasted = ended_ms.map_or_else(|| "goes on".to_owned(), |ended_ms| duration(ended_ms - fired_ms));
        rows.push(vec![time(*fired_ms), lasted, version.to_owned(), alert(labels)]);
    }
    if old.is_none() {
        rows.iter_mut().for_each(|row| drop(row.remove(2)));
    }
    if rows.len() == 1 {
        return "no alert fired\n".to_owned() + &errors(new);
    }
    listed(&rows) + &errors(new)
}

/// Rules that failed at some times.
fn errors(report: &Report) -> String {
    let mut out = String::new();
    for rule in report.groups.iter().flat_map(|group| &group.rules) {
        if let Some(error) = &rule.error {
            let (name, count, error) = (printable(&rule.name), rule.failures, printable(error));
            line(&mut out, format_args!("{name} failed at {count} evaluation times: {error}"));
        }
    }
    out
}

fn line(text: &mut String, line: std::fmt::Arguments<'_>) {
    writeln!(text, "{line}").expect("writing to a String cannot fail");
}

/// The state of the new version and of the old one as a character.
fn mark((new, old): (Cell, Cell)) -> char {
    match (new, old) {
        (Cell::Firing, Cell::Firing) => '#',
        (Cell::Firing, _) => '+',
        (_, Cell::Firing) => '=',
        (Cell::Pending, _) => '-',
        (Cell::Quiet, _) => '.',
    }
}

/// Name and labels, as PromQL writes them.
fn alert(labels: &[(String, String)]) -> String {
    let name = labels.iter().find(|(name, _)| name == "alertname").map(|(_, value)| value.as_str());
    let others = labels.iter().filter(|(name, _)| name != "alertname");
    let others: Vec<String> = others.map(|(name, value)| format!("{name}={value:?}")).collect();
    format!("{}{{{}}}", name.unwrap_or_default(), others.join(", "))
}

fn duration(ms: i64) -> String {
    format_duration_ms(ms.max(0) as u64 / 1000 * 1000)
}

fn time(ms: i64) -> String {
    Timestamp::from_millisecond(ms / 1000 * 1000).map_or_else(|_| ms.to_string(), |time| time.to_string())
}

#[cfg(test)]
mod tests {
    use trine_query::rules::past::report::GroupReport;

    use super::*;

    const MINUTE: i64 = 60_000;

    fn report(episodes: &[(&str, i64, Option<i64>, Option<i64>)]) -> Report {
        let episode = |(pod, active, fired, ended): &(&str, i64, Option<i64>, Option<i64>)| Episode {
            labels: [("alertname", "Down"), ("pod", pod)].map(|(n, v)| (n.to_owned(), v.to_owned())).to_vec(),
            active_ms: active * MINUTE,
            fired_ms: fired.map(|minute| minute * MINUTE),
            ended_ms: ended.map(|minute| minute * MINUTE),
        };
        let episodes = episodes.iter().map(episode).collect();
        let rule = RuleReport { name: "Down".to_owned(), is_alert: true, failures: 0, error: None, episodes };
        Report {
            start_ms: 0,
            end_ms: 48 * MINUTE,
            groups: vec![GroupReport { name: "g".to_owned(), rules: vec![rule] }],
        }
    }

    #[test]
    fn a_time_line_shows_pending_and_firing_alerts() {
        let new = report(&[
            ("a", 1, Some(3), Some(10)),
            ("b", 5, Some(6), Some(12)),
            ("c", 40, None, Some(42)),
            ("a", 46, Some(47), None),
        ]);
        let text = table(&new, None);
        let row = text.lines().nth(1).unwrap();
        let line = ".--#########............................---...-##";
        assert_eq!(
            row.split_whitespace().collect::<Vec<_>>(),
            ["g", "Down", "3", "10m", "9m", &line[..TIMES]],
            "{text}"
        );
        assert!(
            text.contains("from 1970-01-01T00:00:00Z to 1970-01-01T00:48:00Z. Each character stands for 1m."),
            "{text}"
        );
    }

    #[test]
    fn two_versions_are_compared() {
        let (new, old) = (report(&[("a", 3, Some(3), Some(10))]), report(&[("a", 3, Some(5), Some(12))]));
        let text = table(&new, Some(&old));
        assert!(text.contains("...++#####==...") && text.contains("1 of 1 alerting rule differs"), "{text}");
        assert!(table(&new, Some(&new.clone())).contains("0 of 1"));
        let text = list(&new, Some(&old));
        assert!(text.contains("1970-01-01T00:03:00Z  7m      new  Down{pod=\"a\"}"), "{text}");
        assert!(text.contains("1970-01-01T00:05:00Z  7m      old"), "{text}");
        assert_eq!(list(&report(&[]), None), "no alert fired\n");
    }
}
