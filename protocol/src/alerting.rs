//! Documents of `/trine/v1/alerting` and `/trine/v1/silences`.
pub use trine_query::rules::silences::{Alerting, CreatedSilence, Matcher, NewSilence, SentAlert, Silence};
