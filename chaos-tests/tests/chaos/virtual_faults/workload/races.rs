//! Orders of events that chance hardly finds. Each one is steered, with holds in the nodes if it needs them.
pub(super) mod hidden_copy;
pub(super) mod late_copy;
pub(super) mod restored_request;
pub(super) mod split_in_outage;
pub(super) mod split_in_removal;
