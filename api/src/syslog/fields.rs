//! Places of the fields of a syslog message. Host and program become labels, and the rest of the header becomes metadata,
//! unless a rule of the tenant says otherwise.
use std::borrow::Cow;
use std::net::IpAddr;

use trine_query::logql::metadata_name;

use super::Message;
use crate::backend::{LogPolicy, Place};
use crate::ingest::log_entries::SERVICE_NAME;
use crate::ingest::log_entries::level::DETECTED_LEVEL;
use crate::ingest::log_entries::streams::Pairs;

/// The fields of one message, in their places.
#[derive(Debug, Default)]
pub(super) struct Fields<'a> {
    pub(super) labels: Pairs,
    pub(super) metadata: Vec<(Cow<'a, str>, Cow<'a, str>)>,
}

impl<'a> Fields<'a> {
    pub(super) fn new(message: &'a Message<'_>, from: IpAddr, policy: &LogPolicy) -> Self {
        let mut fields = Self::default();
        if policy.adds_levels() && !message.level.is_empty() {
            fields.metadata.push((DETECTED_LEVEL.into(), message.level.into()));
        }
        let host = if message.host.is_empty() { from.to_canonical().to_string().into() } else { message.host.into() };
        fields.add("host".into(), host, Place::Label, policy);
        let of_service = if policy.service_labels.is_empty() { Place::Nowhere } else { Place::Label };
        for (name, value, usual) in [
            ("program", message.program, Place::Label),
            (SERVICE_NAME, message.program, of_service),
            ("level", message.level, Place::Nowhere),
            ("facility", message.facility, Place::Metadata),
            ("process_id", message.process_id, Place::Metadata),
            ("message_id", message.message_id, Place::Metadata),
        ] {
            fields.add(name.into(), value.into(), usual, policy);
        }
        for (id, name, value) in &message.data {
            let name = metadata_name(&format!("{id}_{name}")).into_owned();
            fields.add(name.into(), Cow::Borrowed(value), Place::Metadata, policy);
        }
        fields
    }

    fn add(&mut self, name: Cow<'a, str>, value: Cow<'a, str>, usual: Place, policy: &LogPolicy) {
        match usual.unless_ruled(&policy.syslog, &name) {
            _ if value.is_empty() => {}
            Place::Label => self.labels.push((name.into_owned(), value.into_owned())),
            Place::Metadata if policy.allows_metadata => self.metadata.push((name, value)),
            // A sender cannot be told that metadata is not allowed, so its line is kept without.
            Place::Metadata | Place::Nowhere => {}
        }
    }
}
