//! Exemplars as bytes: the message of remote write 1.0, in which the store keeps them.
use prost::Message;

/// `prometheus.Exemplar`.
#[derive(Clone, PartialEq, Message)]
pub struct ExemplarMessage {
    #[prost(message, repeated, tag = "1")]
    pub labels: Vec<LabelMessage>,
    #[prost(double, tag = "2")]
    pub value: f64,
    /// Unix ms.
    #[prost(int64, tag = "3")]
    pub timestamp: i64,
}

/// `prometheus.Label`.
#[derive(Clone, PartialEq, Message)]
pub struct LabelMessage {
    #[prost(string, tag = "1")]
    pub name: String,
    #[prost(string, tag = "2")]
    pub value: String,
}

impl LabelMessage {
    pub fn new(name: &str, value: &str) -> Self {
        Self { name: name.into(), value: value.into() }
    }
}
