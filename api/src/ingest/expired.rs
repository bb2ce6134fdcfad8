//! Facts that the leader of their shard has refused, because they lie before its cut-off.
use trine_store::model::{Labels, Signal};
use trine_store::part::PartRef;
use trine_store::shard::{Expired, PartOutcome};

use crate::backend::ShardPart;
use crate::decode::time::rfc3339_text;
use crate::ingest::refusals::Refusals;
use crate::state::Api;

const TOO_OLD: &str = "too_old";

/// Words the refusals for the client. The ledger has them already.
pub(crate) fn refusals(api: &Api, parts: &[ShardPart], outcomes: &[PartOutcome]) -> Refusals {
    let mut refused = Refusals::default();
    for (part, outcome) in parts.iter().zip(outcomes) {
        // An old exemplar beside a new sample is no error.
        let Some(expired) = outcome.expired.as_deref().filter(|expired| expired.facts > expired.extras) else {
            continue;
        };
        let Ok(part) = PartRef::decode(&part.part) else { continue };
        if refused.is_empty() {
            api.tell_refused(part.tenant, part.signal.as_str(), &text(&part, expired));
        }
        let facts = u64::from(expired.facts - expired.extras);
        api.registry().count_rejected(part.signal.as_str(), TOO_OLD, facts);
        refused.add(TOO_OLD, facts, || text(&part, expired));
        if part.signal == Signal::Logs {
            refused.cutoffs_ns.extend(part.defs.iter().map(|def| (def.hash, expired.cutoff)));
        }
    }
    refused
}

fn text(part: &PartRef<'_>, expired: &Expired) -> String {
    let unit_ns = if part.signal == Signal::Metrics { 1_000_000 } else { 1 };
    let [time, oldest] = [expired.time, expired.cutoff].map(|time| rfc3339_text(time.saturating_mul(unit_ns)));
    let def = part.defs.iter().find(|def| def.hash == expired.hash);
    let labels = || def.and_then(|def| Labels::decode(def.key).ok()).unwrap_or_else(Labels::empty);
    let refusal = match part.signal {
        Signal::Metrics => format!(
            "too old sample for series {} (err-mimir-sample-timestamp-too-old): it has the time {time}, the oldest that is taken is {oldest}",
            labels()
        ),
        Signal::Logs => format!(
            "entry for stream '{}' has timestamp too old: {time}, oldest acceptable timestamp is: {oldest}",
            labels()
        ),
        Signal::Traces => format!("too old span: it starts at {time}, oldest acceptable time is {oldest}"),
    };
    format!("{refusal}; older data of this tenant has expired already, so import history into a new tenant")
}
