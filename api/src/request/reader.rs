//! Finds the reader of a query, and notes the query for the usage report.
use http::{Extensions, HeaderMap, HeaderName};
use trine_protocol::usage::IGNORE_USAGE_HEADER;
use trine_query::fragment::Language;

use super::call::Call;
use crate::credentials::TokenName;
use crate::state::Api;
use crate::state::notes::Who;

static IGNORE: HeaderName = HeaderName::from_static(IGNORE_USAGE_HEADER);
static DASHBOARD: HeaderName = HeaderName::from_static("x-dashboard-uid");

pub(crate) fn note(api: &Api, tenants: &str, request: (&HeaderMap, &Extensions), language: Language, text: &str) {
    let (headers, extensions) = request;
    if headers.contains_key(&IGNORE) {
        return;
    }
    let dashboard = headers.get(&DASHBOARD).and_then(|uid| uid.to_str().ok()).filter(|uid| !uid.is_empty());
    let who = match (dashboard, extensions.get::<TokenName>()) {
        (Some(name), _) => Who { kind: "dashboard", name },
        (None, Some(TokenName(name))) => Who { kind: "token", name },
        (None, None) => Who { kind: "client", name: "" },
    };
    api.notes().note(tenants, who, language, text, api.now_ms());
}

impl Call {
    /// Counts a query as a read of its data.
    pub(crate) fn note(&self, language: Language, text: &str) {
        note(&self.api, &self.tenant, (&self.headers, &self.extensions), language, text);
    }
}
