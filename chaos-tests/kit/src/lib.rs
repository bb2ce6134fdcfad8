//! The kit of all tests: nodes, clusters, addresses, waiting, outside programs, an HTTP client and an HTTP mock.
//!
//! It depends on no product crate and sees what a user sees. A function panics where a test should fail, and its `try_`
//! form returns the error. Dropped values end their processes and remove their files. A failing test prints their logs.
//!
//! | need | use |
//! |---|---|
//! | ready nodes | [`Cluster::one`] or [`Cluster::three`]. Both give the same API, with `url` and `http` of the first node |
//! | another binary, a wrapper, variables, zones, data on disk, 127.0.0.1 | [`Cluster::builder`] |
//! | no moving leaders or replicas during the test | [`Cluster::settle`] |
//! | a second cluster in one test | start it as the first, the larger one first: a thread's clusters share its [`Turn`] |
//! | a node by hand | [`NodeCommand`], after [`Turn::take`] or [`Turn::take_blocking`] |
//! | an address to tell a program | [`own_address`], or [`own_ports`] for several ports of one host |
//! | ports for a program that insists on 127.0.0.1 | [`localhost_ports`] |
//! | a condition | [`until`], [`try_until`], [`until_blocking`] |
//! | an outside program | [`installed`] or [`find_program`], then [`Program`] or [`output_of`] |
//! | a server that the product calls | [`Mock`] |
//! | Kubernetes | [`ApiServer`] in a slice; [`ScriptedApi`] for answers that a real server cannot be made to give |
//! | Docker, Consul | [`DockerMock`], [`ConsulMock`]. No test may use the daemons of the machine |
//! | S3 in a unit test | [`BucketMock`] |
//! | the variables of a run | [`binary`], [`seed`], [`skip`], [`judges_time`], [`target_dir`] |
//!
//! Nodes have 4 shards and no stop delay, unless a setting says otherwise. Each has its own address in 127.0.0.0/8, so
//! never assume 127.0.0.1: a certificate names [`ClusterBuilder::ip`], or the cluster is [`ClusterBuilder::on_localhost`].
mod address;
mod bucket;
mod cluster;
mod consul;
mod docker;
mod environment;
mod http;
mod kubernetes;
pub mod mock;
mod node;
mod process;
mod turn;
mod until;

pub use address::{Addresses, localhost_ports, own_address, own_ip, own_ports};
pub use bucket::{BucketMock, BucketState};
pub use cluster::{Cluster, ClusterBuilder, Node, SETTLE_TIMEOUT, is_settled};
pub use consul::ConsulMock;
pub use docker::DockerMock;
pub use environment::{binary, judges_time, memory_dir, seed, skip, target_dir, try_binary};
pub use http::{Http, Pairs, Reply};
pub use kubernetes::{ApiRequest, ApiServer, Call, Events, ScriptedApi};
pub use mock::Mock;
pub use node::NodeCommand;
pub use process::{Program, find_program, installed, output_of};
pub use turn::Turn;
pub use until::{TimedOut, now_ms, now_ns, try_until, until, until_blocking};
