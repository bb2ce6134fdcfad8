//! Helpers that the topics share and that the test kit lacks: the agent, Python, messages of OTLP, comparisons.
mod agent;
pub(crate) mod cold;
mod compare;
pub(crate) mod faketime;
pub(crate) mod guide;
mod nginx;
mod otlp;
mod otlp_json;
mod python;
mod variables;

pub(crate) use agent::Agent;
pub(crate) use compare::assert_vectors_agree;
pub(crate) use nginx::start_nginx;
pub(crate) use otlp::{Ids, Spans, spans_of};
pub(crate) use otlp_json::json_of;
pub(crate) use python::{grafana_modules, mcp_grafana, mcp_program, node_modules, old_python, sdk_python};
pub(crate) use variables::{optional_program, setting};
