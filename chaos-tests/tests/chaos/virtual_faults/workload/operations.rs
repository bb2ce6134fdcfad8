//! One file for each operation. An operation changes the cluster and the model, and then compares them.
pub(super) mod backup;
pub(super) mod cancel;
pub(super) mod delete;
pub(super) mod expire;
pub(super) mod forward;
pub(super) mod keep;
pub(super) mod ledger;
pub(super) mod read;
pub(super) mod resend;
pub(super) mod reshape;
pub(super) mod tier;
pub(super) mod write;
