//! The catalogue of a backup directory as a person reads it, with a line of the times that can be restored.
use trine_protocol::admin::{AdminBackup, AdminBackupSchedule, AdminBackups};
use trine_protocol::text::columns::{listed, printable};
use trine_query::promql::format_duration_ms;

use super::super::bytes;
use super::super::outcome::{time, time_rounded_up};

/// Characters of the time line.
const WIDTH: usize = 72;

pub(super) fn text(all: &AdminBackups) -> String {
    let directory = printable(&all.directory);
    let schedules = Vec::from_iter(all.schedule.iter().chain(&all.tier_schedule).map(schedule)).join("\n");
    let schedule = if schedules.is_empty() { "this cluster has no schedule" } else { &schedules };
    let problems: String = all.problems.iter().map(|problem| format!("PROBLEM: {}\n", printable(problem))).collect();
    if all.backups.is_empty() {
        return format!("{directory} has no complete backup\n{schedule}\n{problems}");
    }
    let mut rows = vec![["ID", "TIME", "SHARDS", "DATA", "COPIED", "RAFT LOGS"].map(str::to_owned).to_vec()];
    rows.extend(all.backups.iter().map(|backup| {
        let [data, copied, logs] = [backup.bytes, backup.copied_bytes, backup.log_bytes].map(bytes);
        vec![backup.id.clone(), time(backup.time_ms), backup.shards.to_string(), data, copied, logs]
    }));
    let spans: String = spans(all).into_iter().map(span).collect();
    let damaged = all.backups.iter().filter(|backup| backup.damaged).map(|backup| format!("backup {}", backup.id));
    let damage: String =
        damaged.chain(all.damaged_files.clone()).map(|what| format!("DAMAGED: {}\n", printable(&what))).collect();
    let cluster = printable(&all.cluster);
    let (table, line) = (listed(&rows), time_line(all));
    format!("backups of cluster {cluster} in {directory}\n{schedule}\n\n{table}\n{line}{spans}{damage}{problems}")
}

pub(super) fn schedule(AdminBackupSchedule { to, every_ms, keep_ms }: &AdminBackupSchedule) -> String {
    let keep = if *keep_ms == 0 { "ever".to_owned() } else { format_duration_ms(*keep_ms) };
    format!(
        "this cluster backs up to {} every {}, and keeps backups for {keep}",
        printable(to),
        format_duration_ms(*every_ms)
    )
}

/// First and last time of each stretch that can be restored without a gap, oldest first.
fn spans(all: &AdminBackups) -> Vec<(u64, u64)> {
    // The times before a damaged backup need only the logs.
    let span = |backup: &AdminBackup| (backup.restorable_from_ms, backup.time_ms.saturating_sub(backup.damaged.into()));
    let archive = all.backups.last().map(|newest| newest.time_ms).zip(all.archived_until_ms);
    let mut spans: Vec<(u64, u64)> = Vec::new();
    for (from_ms, to_ms) in all.backups.iter().map(span).chain(archive).filter(|(from_ms, to_ms)| from_ms <= to_ms) {
        match spans.last_mut() {
            Some((_, last_ms)) if from_ms <= *last_ms => *last_ms = to_ms,
            _ => spans.push((from_ms, to_ms)),
        }
    }
    spans
}

/// Words for a stretch. `--at` takes each time that they name.
fn span((first_ms, last_ms): (u64, u64)) -> String {
    let last_whole_ms = last_ms - last_ms % 1000;
    match first_ms < last_whole_ms {
        true => format!("restorable: every time from {} to {}\n", time_rounded_up(first_ms), time(last_whole_ms)),
        false => format!("restorable: {}\n", time(last_ms)),
    }
}

/// Draws backups as dots, and the times between them as a solid line if they can be restored. Empty for a single time.
fn time_line(all: &AdminBackups) -> String {
    let backups = &all.backups;
    let first_ms = backups.iter().map(|backup| backup.restorable_from_ms.min(backup.time_ms)).min().unwrap_or(0);
    let last_ms = backups.iter().map(|backup| backup.time_ms).chain(all.archived_until_ms).max().unwrap_or(0);
    if first_ms >= last_ms {
        return String::new();
    }
    let column = |ms: u64| {
        let share = (ms.clamp(first_ms, last_ms) - first_ms) as f64 / (last_ms - first_ms) as f64;
        (share * (WIDTH - 1) as f64).round() as usize
    };
    let mut cells = ['·'; WIDTH];
    for (from_ms, to_ms) in spans(all) {
        cells[column(from_ms)..=column(to_ms.max(from_ms))].fill('━');
    }
    for backup in backups {
        cells[column(backup.time_ms)] = '●';
    }
    let (first, last) = (time(first_ms), time(last_ms));
    let rest = WIDTH.saturating_sub(first.len());
    format!("{}\n{first}{last:>rest$}\n● backup   ━ restorable   · not restorable\n\n", String::from_iter(cells))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backup(restorable_from_ms: u64, time_ms: u64) -> AdminBackup {
        AdminBackup { restorable_from_ms, time_ms, ..AdminBackup::default() }
    }

    #[test]
    fn a_gap_in_the_logs_is_drawn_and_named() {
        let backups = vec![backup(500, 500), backup(500, 10_500), backup(10_500, 20_500), backup(71_500, 71_500)];
        let text = text(&AdminBackups { directory: "/b\u{1b}".into(), backups, ..AdminBackups::default() });
        for part in [
            &format!("●{0}●{0}●{1}●\n", "━".repeat(9), "·".repeat(50)),
            "every time from 1970-01-01T00:00:01Z to 1970-01-01T00:00:20Z\n",
            "restorable: 1970-01-01T00:01:11.500Z\n",
            "in /b\\u{1b}\n",
        ] {
            assert!(text.contains(part), "{part} in {text}");
        }
    }

    #[test]
    fn a_single_backup_has_no_line() {
        assert_eq!(time_line(&AdminBackups { backups: vec![backup(5, 5)], ..AdminBackups::default() }), "");
        assert!(text(&AdminBackups::default()).contains("no complete backup"));
    }
}
