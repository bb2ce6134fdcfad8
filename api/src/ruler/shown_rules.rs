//! Choice between the rules of metrics and those of logs, which are shown under the same paths.
//!
//! The port decides, or a header where a port shows both: Grafana asks for the rules of a data source for Loki and of one
//! for Mimir with the same request.
use http::header::HeaderName;
use http::{HeaderMap, HeaderValue};
use trine_query::rules::group::Language;

use crate::error::ApiError;

const HEADER: HeaderName = HeaderName::from_static("x-trine-rules");
const METRICS: &str = "metrics";
const LOGS: &str = "logs";

/// Makes a request one for the rules of a language.
pub(crate) fn choose(headers: &mut HeaderMap, language: Language) {
    let text = match language {
        Language::PromQl => METRICS,
        Language::LogQl => LOGS,
    };
    headers.insert(HEADER, HeaderValue::from_static(text));
}

/// Language of the rules that a request is for; `None` for all.
pub(crate) fn chosen(headers: &HeaderMap) -> Result<Option<Language>, ApiError> {
    match headers.get(HEADER).map(HeaderValue::as_bytes) {
        None | Some(b"") => Ok(None),
        Some(text) if text == METRICS.as_bytes() => Ok(Some(Language::PromQl)),
        Some(text) if text == LOGS.as_bytes() => Ok(Some(Language::LogQl)),
        Some(_) => Err(ApiError::BadRequest(format!("the header {HEADER} is neither {METRICS} nor {LOGS}"))),
    }
}
