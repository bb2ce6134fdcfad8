//! The receipt of a deletion and the list of deletions, for people.
use trine_protocol::deletions::{Copies, ListedDeletion, Receipt};
use trine_protocol::text::columns::{listed, printable};

use crate::moment::utc;
use crate::words::Quote;

const IDS_SHOWN_MAX: usize = 20;

pub(super) fn receipt(receipt: &Receipt, has_range: bool) -> String {
    let Receipt { amount, tenant, .. } = receipt;
    let verb = if receipt.dry_run { "Dry run: this would delete" } else { "Deleted" };
    let samples = match amount.series {
        Some(_) if has_range => "the samples in the time range from ",
        Some(_) => "all samples of ",
        None => "",
    };
    let mut lines = vec![format!("{verb} {samples}{} of the tenant {tenant}.", receipt.summary())];
    if receipt.is_empty() && receipt.copies.is_some() {
        lines.push("The count leaves out expired data, which this deletion erases from the disks.".to_owned());
    }
    lines.extend(same_requests(&receipt.same_requests));
    lines.extend(ids(&receipt.trace_ids));
    if !receipt.unknown_trace_ids.is_empty() {
        lines.push("Not found, or already expired:".to_owned());
        lines.extend(ids(&receipt.unknown_trace_ids));
    }
    if receipt.dry_run && receipt.needs_force {
        lines.push("This amount needs --force.".to_owned());
    }
    if receipt.has_more {
        lines.push("More traces match, and are deleted in further parts.".to_owned());
    }
    if (receipt.has_more || receipt.dry_run) && receipt.cancel_until_ms.is_some() {
        let reason = if receipt.has_more { "For over 16,000 traces" } else { "To remove the data sooner" };
        lines.push(format!("{reason}, turn the cancel window off first:"));
        let tenant = Quote::None.escape(tenant);
        lines.push(format!("  trine admin limits set logs.delete_request_cancel_period=0s --tenant {tenant}"));
    }
    if let Some(copies) = &receipt.copies {
        lines.push(cancellation(receipt));
        lines.extend(bounds(copies));
    }
    lines.iter().map(|line| printable(line) + "\n").collect()
}

pub(super) fn same_requests(ids: &[String]) -> Option<String> {
    let words = "These open requests have the same query or ids, and hide their matches unless you cancel them";
    (!ids.is_empty()).then(|| format!("{words}: {}", printable(&ids.join(", "))))
}

fn ids(all: &[String]) -> Vec<String> {
    let more = all.len().saturating_sub(IDS_SHOWN_MAX);
    let rest = (more > 0).then(|| format!("  and {more} more, which --json lists"));
    all.iter().take(IDS_SHOWN_MAX).map(|id| format!("  {id}")).chain(rest).collect()
}

fn cancellation(Receipt { id, tenant, cancel_until_ms, .. }: &Receipt) -> String {
    let tenant = Quote::None.escape(tenant);
    match (id, cancel_until_ms.map(time)) {
        (Some(id), Some(end)) => format!("Cancel until {end}: trine delete cancel {id} --tenant {tenant}"),
        (None, Some(end)) => format!("You could cancel until {end}."),
        (Some(id), None) => format!("The deletion {id} cannot be cancelled."),
        (None, None) => "The deletion cannot be cancelled.".to_owned(),
    }
}

pub(super) fn bounds(Copies { disks_ms, last_copy_ms, outside }: &Copies) -> Vec<String> {
    let last = match last_copy_ms {
        Some(ms) => format!("  the last copy, backups included, is gone by {}", time(*ms)),
        None => {
            "  backups keep copies until you remove them: they do not expire, or their bucket keeps deleted objects"
                .to_owned()
        }
    };
    let mut lines = vec![
        "If the cluster stays healthy and keeps its settings, and apart from the exceptions below:".to_owned(),
        format!("  the data leaves the nodes' disks by {}", time(*disks_ms)),
        last,
    ];
    if !outside.is_empty() {
        lines.push("These times do not apply to:".to_owned());
        lines.extend(outside.iter().map(|copy| format!("  {copy}")));
    }
    lines
}

pub(super) fn time(ms: u64) -> String {
    utc(ms.cast_signed(), "%FT%TZ")
}

pub(super) fn table(deletions: &[ListedDeletion]) -> String {
    if deletions.is_empty() {
        return "the tenant has no deletions of logs or traces; cancelled ones are not listed\n".to_owned();
    }
    let mut rows = vec![["ID", "SIGNAL", "STATE", "MADE", "CANCEL UNTIL", "DATA"].map(str::to_owned).to_vec()];
    for deletion in deletions {
        let ListedDeletion { id, signal, state, query, amount, waits_for, .. } = deletion.clone();
        let state = if waits_for.is_empty() { state } else { format!("{state} on {}", waits_for.join(",")) };
        let data = amount.map(|amount| amount.to_string()).or(query).unwrap_or_default();
        rows.push(vec![id, signal, state, time(deletion.made_ms), time(deletion.cancel_until_ms), data]);
    }
    listed(&rows)
}

#[cfg(test)]
mod tests {
    use trine_protocol::deletions::Amount;

    use super::*;

    #[test]
    fn a_receipt_names_a_last_copy_only_if_backups_expire() {
        let text = |last_copy_ms| {
            receipt(
                &Receipt {
                    id: Some("7".to_owned()),
                    tenant: "a".to_owned(),
                    amount: Amount::of_traces(21, 30),
                    trace_ids: vec!["ab".to_owned(); 21],
                    cancel_until_ms: Some(1000),
                    copies: Some(Copies { disks_ms: 2000, last_copy_ms, outside: vec!["pin \x1b".to_owned()] }),
                    ..Receipt::default()
                },
                false,
            )
        };
        let (bounded, endless) = (text(Some(3000)), text(None));
        for part in [
            "Deleted 21 traces with 30 spans of the tenant a.",
            "and 1 more",
            "until 1970-01-01T00:00:01Z: trine delete cancel 7 --tenant a",
            "disks by 1970-01-01T00:00:02Z",
            "gone by 1970-01-01T00:00:03Z",
            "do not apply to:\n  pin ",
        ] {
            assert!(bounded.contains(part) && !bounded.contains('\x1b'), "{part}: {bounded}");
        }
        assert!(endless.contains("until you remove them") && !endless.contains("gone by"), "{endless}");
    }
}
