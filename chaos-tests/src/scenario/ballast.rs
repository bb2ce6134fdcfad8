//! Log lines that do not compress, and give blocks a known weight.
use std::net::SocketAddr;
use std::ops::Range;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::error::{Error, Result};

/// Tenant of the lines, because the ledger of the writers must have only their facts.
pub(super) const TENANT: &str = "load";
const PATIENCE: Duration = Duration::from_secs(300);

/// Streams by number, each with the same random lines. Only streams of some MiB lie too far apart to compress each other.
pub(super) struct Ballast {
    pub(super) streams: Range<usize>,
    pub(super) lines: usize,
    pub(super) line_bytes: usize,
}

impl Ballast {
    /// Sends one request for each stream.
    pub(super) async fn store(&self, at: SocketAddr) -> Result<()> {
        let url = format!("http://{at}/loki/api/v1/push");
        let client = crate::client::http();
        // Ballast with other streams or another length has other lines.
        let mut rng = StdRng::seed_from_u64(((self.streams.start as u64) << 32) | self.lines as u64);
        let mut line =
            || -> String { (0..self.line_bytes).map(|_| char::from(rng.random_range(b' '..b'~'))).collect() };
        // The time 0 stands for now.
        let values = (0..self.lines).map(|_| json!(["0", line()])).collect::<Value>().to_string();
        for stream in self.streams.clone() {
            let body = format!(r#"{{"streams":[{{"stream":{{"app":"load-{stream}"}},"values":{values}}}]}}"#);
            let request = client.post(&url).header("content-type", "application/json").body(body);
            let sent = request.header("x-scope-orgid", TENANT).timeout(PATIENCE).send().await;
            let failed = |error: reqwest::Error| Error::Request { url: url.clone(), reason: error.to_string() };
            sent.and_then(reqwest::Response::error_for_status).map_err(failed)?;
        }
        Ok(())
    }
}
