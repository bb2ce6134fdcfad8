//! The surfaces over the real engines: requests go in through the routers, answers are compared with the contracts.
#![allow(clippy::unwrap_used, reason = "tests")]
mod access;
mod admin;
mod advice;
mod clean_path;
mod client;
mod cluster;
mod completeness;
mod delete;
mod demotion;
mod good_data;
mod home;
mod json_body;
mod leaks;
mod limits;
mod links;
mod log_policy;
mod loki;
mod loki_corpus;
mod notifications;
mod old_names;
mod otlp;
mod prom;
mod prom_corpus;
mod prom_pages;
mod prom_read;
mod prom_search;
mod prom_write;
#[path = "../common/remote.rs"]
#[allow(dead_code, reason = "shared with the tests of `node`, which use all of it")]
mod remote;
mod ruler;
mod rules;
mod sequences;
mod served;
mod spread;
mod stream;
mod tail;
mod tempo;
mod tenants;
mod ui;
mod wire;
