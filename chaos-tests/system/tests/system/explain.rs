//! Explain on real nodes. Each answer is checked against the routes of Prometheus, Loki and Tempo.
mod changes;
mod cluster;
mod metrics;
mod outage;
mod real;
mod recorded;
mod refusals;
mod seeds;
mod stored_text;
mod tenant;

/// Whether the tests run in the form of the soak.
fn is_long() -> bool {
    std::env::var_os("TRINE_LONG").is_some()
}
