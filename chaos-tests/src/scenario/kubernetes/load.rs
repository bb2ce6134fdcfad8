//! Writes and queries through the Service, beside each step of an operator.
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use reqwest::header::{AUTHORIZATION, HeaderMap};
use trine_test_kit::{Http, is_settled};

use super::shell::{PORT, Shell};
use crate::client::{Client, http_builder};
use crate::error::{Error, Result, io};
use crate::fact::{Run, Signal};
use crate::readers::Readers;
use crate::scenario::check::{check_facts, honest_answers, no_misses, require, sound_answers};
use crate::wait;
use crate::writers::{Ledger, Writers};

/// Name of the Service in its certificate.
pub(super) const HOST: &str = "trine.default.svc";
/// Five nodes and all of Kubernetes share the cores.
const PACE: Duration = Duration::from_millis(400);
const TIMEOUT: Duration = Duration::from_secs(150);
/// Acknowledged requests of each writer after a step.
const REQUESTS: u64 = 3;

/// Tokens of the clients. With them, the clients use TLS.
#[derive(Debug)]
pub(super) struct Tokens {
    pub ingest: String,
    pub read: String,
    pub admin: String,
}

/// The clients of a cluster, and what they have seen.
#[derive(Debug)]
pub(super) struct Load<'a> {
    shell: &'a Shell,
    service: SocketAddr,
    /// A writing and a reading client that keep their connections, and two that connect for each request.
    clients: [(Client, Client); 2],
    admin: Http,
    ledger: Arc<Ledger>,
    /// Steps in which a request has failed. The run goes on, because it takes long to get there.
    failed: Vec<&'static str>,
}

impl<'a> Load<'a> {
    /// Connects to a new cluster of three nodes.
    pub(super) async fn connect(shell: &'a Shell, tokens: Option<&Tokens>) -> Result<Self> {
        let service = shell.service().await?;
        let base = format!("{}://{HOST}:{PORT}", if tokens.is_some() { "https" } else { "http" });
        let authority = std::fs::read(shell.state.join("ca.crt")).map_err(io("read ca.crt"))?;
        let authority = reqwest::Certificate::from_pem(&authority).expect("OpenSSL has written the certificate");
        let http = |token: fn(&Tokens) -> &String, idle_count| {
            let header =
                |tokens| (AUTHORIZATION, format!("Bearer {}", token(tokens)).parse().expect("a token is one line"));
            let builder = http_builder().resolve(HOST, service).tls_certs_only([authority.clone()]);
            let builder = builder.default_headers(HeaderMap::from_iter(tokens.map(header)));
            builder
                .retry(reqwest::retry::never())
                .pool_max_idle_per_host(idle_count)
                .build()
                .expect("an HTTP client can be built")
        };
        let client = |http| Client::behind(&base, http, PACE);
        let clients = [usize::MAX, 0].map(|idle| (client(http(|t| &t.ingest, idle)), client(http(|t| &t.read, idle))));
        let (admin, ledger) = (Http::with_client(&base, http(|t| &t.admin, 0)), Ledger::new(Run::new("kubernetes")));
        let load = Self { shell, service, clients, admin, ledger, failed: Vec::new() };
        load.settle(3).await?;
        Ok(load)
    }

    /// Runs a script under load, until so many pods share the replicas. No request may fail.
    pub(super) async fn step(&mut self, name: &'static str, pods_count: usize, script: &str) -> Result<()> {
        if !self.fault(name, pods_count, script).await? {
            self.failed.push(name);
        }
        Ok(())
    }

    /// Runs a [`Self::step`] in which requests may fail. Returns whether all have succeeded.
    pub(super) async fn fault(&self, name: &str, pods_count: usize, script: &str) -> Result<bool> {
        let (began, at) = (Instant::now(), [self.service]);
        let running = self.clients.each_ref().map(|(writing, reading)| {
            (Writers::start(&self.ledger, writing, &at, &[]), Readers::start(&self.ledger, reading, &at))
        });
        self.shell.run(script).await?;
        self.settle(pods_count).await?;
        let (mut served, mut failed, mut gap) = (0, 0, Duration::ZERO);
        for (writers, readers) in running {
            writers.progress(REQUESTS, TIMEOUT).await?;
            let (answers, seen) = (readers.finish().await?, writers.finish().await?);
            honest_answers("P2", &answers)?;
            served += seen.acknowledged + answers.answered;
            failed += seen.misses.len() + answers.refused.len();
            gap = gap.max(seen.longest_gap);
            for error in [no_misses("P5", &seen), sound_answers("P5", &answers)].into_iter().filter_map(Result::err) {
                eprintln!("{name}: {error}");
            }
        }
        let (took, gap) = (began.elapsed().as_secs(), gap.as_millis());
        println!("{name:<32} {took:>3} s, {served:>4} requests served, {failed} failed, longest gap {gap} ms");
        Ok(failed == 0)
    }

    async fn settle(&self, pods_count: usize) -> Result<()> {
        self.shell.wait_for_pods(pods_count).await?;
        wait::until(&format!("replicas on exactly {pods_count} ready nodes"), TIMEOUT, || async {
            tokio::time::sleep(PACE).await;
            let nodes = self.admin.try_json("/admin/v1/nodes", &[]).await?;
            let holders: Vec<_> = nodes.as_array().into_iter().flatten().filter(|n| n["replicas_count"] != 0).collect();
            if holders.len() != pods_count || holders.iter().any(|node| node["ready"] != true) {
                return Err(nodes.to_string());
            }
            is_settled(&self.admin, pods_count).await
        })
        .await
    }

    /// Returns the JSON of a page.
    pub(super) async fn ask(&self, path: &str) -> Result<serde_json::Value> {
        self.admin.try_json(path, &[]).await.map_err(|reason| Error::Request { url: path.to_owned(), reason })
    }

    /// Reads every fact back, and has the cluster count its own.
    pub(super) async fn check_data(&self) -> Result<()> {
        check_facts("the Service", self.service, &self.clients[1].1, &self.ledger).await?;
        let facts: u64 = Signal::ALL.map(|signal| self.ledger.oracle().tally(signal).acknowledged).iter().sum();
        println!("all {facts} acknowledged facts are there");
        self.shell.admin("ledger --verify").await.map(drop)
    }

    /// Fails if a request has failed in any step.
    pub(super) fn finish(self) -> Result<()> {
        require(self.failed.is_empty(), "P5 (no request fails)", self.failed)
    }
}
