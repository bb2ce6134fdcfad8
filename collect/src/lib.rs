//! Collecting metrics as Prometheus does: its configuration, discovery of targets, relabelling and scraping.
#[macro_use]
pub mod section;

pub mod certificate;
pub mod config;
pub mod discovery;
pub mod exposition;
pub mod http;
pub mod kubernetes;
pub mod live;
pub mod manifests;
pub mod names;
mod operator;
pub mod relabel;
pub mod scrape;
mod secret;
