//! What the end-to-end tests share: clusters of `trine node` processes, other programs beside them, and HTTP to both.
//!
//! Everything listens on free loopback ports and keeps its files in a temporary directory. A [`Cluster`] or a
//! [`Program`] that is dropped ends its processes; while a test panics it first prints the end of their logs.
mod agent;
mod cluster;
mod compare;
mod http;
mod otlp;
mod otlp_json;
mod ports;
mod process;
mod protobuf;
mod python;
#[path = "../../../api/tests/common/remote.rs"]
pub(crate) mod remote;
mod until;

pub(crate) use agent::Agent;
pub(crate) use cluster::Cluster;
pub(crate) use compare::assert_vectors_agree;
pub(crate) use http::Http;
pub(crate) use otlp::{Ids, Spans, spans_of};
pub(crate) use otlp_json::json_of;
pub(crate) use ports::{free_tcp_ports, free_udp_ports};
pub(crate) use process::{Program, installed, output_of};
pub(crate) use protobuf::{LokiEntry, LokiLabel, LokiPush, LokiStream, LokiTime};
pub(crate) use python::{old_python, sdk_python};
pub(crate) use until::{now_ms, now_ns, until};
