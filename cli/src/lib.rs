//! The commands that are clients of a cluster, or work on files. They start nothing of a cluster in their own process.
//!
//! A command is a module with its flags and a function `run`. The crate `node` lists the commands.
//!
//! ```text
//! admin                        `trine admin` and `trine backup`, one file for each topic
//! query tail targets rules     questions to a cluster; alerts, checks and tests of rules
//! explain                      differences between a time range and its baseline
//! silence delete               silences of alerts; deletions of data
//! usage keep drop_rules share  bytes and their readers; rules that keep or drop data; percentages
//! export import transfer       data out and in; the progress and the batches of both
//! compare                      answers of an old system beside those of a cluster
//! inspect                      contents of a block file
//! grafana free_replicas        set-up of Grafana; a step of the Helm chart
//! bench demo peers             measurements; the simulated shop; nodes as child processes
//! tree                         groups in the help, common verbs, and hints for unknown commands
//! completions man words        shells and manual pages; a shell's quoting
//! client resolver              requests to a server, with credentials; its addresses
//! moment out stop error        times in flags; standard output; signals; errors that end a command
//! ```
pub mod admin;
pub mod bench;
mod client;
pub mod compare;
pub mod completions;
pub mod delete;
pub mod demo;
pub mod drop_rules;
mod error;
pub mod explain;
pub mod export;
mod folders;
pub mod free_replicas;
pub mod grafana;
pub mod import;
pub mod inspect;
pub mod keep;
pub mod login;
pub mod man;
pub mod moment;
pub mod out;
pub mod peers;
pub mod query;
mod resolver;
pub mod rules;
mod share;
pub mod silence;
mod stop;
pub mod tail;
pub mod targets;
mod transfer;
pub mod tree;
pub mod usage;
mod words;

pub use self::client::connection::NodeAddress;
pub use self::client::sign_in::{CONNECTION, SignIn};
pub use self::error::Error;
pub use self::stop::Stop;
pub use self::words::Quote;
