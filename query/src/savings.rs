//! Rules that save a tenant's bytes: keep rules copy the important traces, and drop rules discard facts at ingest.
//!
//! The metadata stores these types as they are (`docs/formats/savings.md`), so the order of fields and variants is fixed.
mod rules;

pub use rules::{
    Change, DROP_LEAD_MS, DROP_RULES_MAX, DropRule, KEEP_RULES_MAX, KeepRule, NAME_BYTES_MAX, NotApplied,
    QUERY_BYTES_MAX, SHARE_ALL, Savings,
};
