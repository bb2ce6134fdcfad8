//! Records of requests for the audit trail, and for the list of refusals.
use std::net::IpAddr;

use axum::response::Response;
use http::header::USER_AGENT;
use http::request::Parts;

use super::header;
use crate::credentials::{AuditRecord, Changed, Holder, Refused, short};
use crate::error::ApiError;
use crate::request::connection::Connection;
use crate::request::tenant::TENANT_HEADER;
use crate::state::Api;

/// Status in the record of a request that ended without an answer, as in the logs of nginx.
const NO_ANSWER: u16 = 499;

pub(super) fn sender(parts: &Parts) -> Option<IpAddr> {
    parts.extensions.get::<Connection>().and_then(Connection::peer)
}

/// The record of a request without its outcome. It has no query, which may carry a code.
pub(super) fn recorded(holder: Option<&Holder>, parts: &Parts, time_ns: i64) -> AuditRecord {
    AuditRecord {
        time_ns,
        user: holder.map(Holder::audit_name).unwrap_or_default(),
        from: sender(parts),
        action: short(&format!("{} {}", parts.method, parts.uri.path())),
        tenant: short(header(&parts.headers, TENANT_HEADER)),
        status: NO_ANSWER,
        change: String::new(),
        reason: String::new(),
    }
}

/// A request that was refused, or would be.
pub(super) fn described(parts: &Parts, refusal: &ApiError) -> Refused {
    let (client, tenant) = (header(&parts.headers, USER_AGENT.as_str()), header(&parts.headers, TENANT_HEADER));
    Refused::new(sender(parts), client, tenant, parts.uri.path(), refusal.to_string())
}

/// Records a request when it ends. A change may take effect although its client hangs up before the answer.
pub(super) struct Pending<'a> {
    pub(super) api: &'a Api,
    pub(super) record: Option<AuditRecord>,
}

impl Pending<'_> {
    pub(super) fn finish(mut self, mut answer: Response) -> Response {
        let change = answer.extensions_mut().remove::<Changed>();
        if let Some(record) = &mut self.record {
            record.status = answer.status().as_u16();
            record.change = change.map(|Changed(text)| short(&text)).unwrap_or_default();
        }
        answer
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if let Some(record) = self.record.take() {
            self.api.record(record);
        }
    }
}
