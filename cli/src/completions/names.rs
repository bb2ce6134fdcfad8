//! Names of the tenants, metrics and nodes of a running cluster. Without a quick answer there are none.
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value as Json;

use crate::client::sign_in::SignIn;
use crate::client::{Client, block_on};
use crate::error::Error;
use crate::moment::now_ms;

/// Longest wait of a user who has pressed the tab key.
const PATIENCE: Duration = Duration::from_secs(1);
const NAMES_MAX: usize = 1000;
/// Age of the last sample up to which a metric is offered.
const METRIC_AGE_S_MAX: i64 = 6 * 3600;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Tenant,
    Node,
    Metric,
    /// PromQL that ends in the beginning of a metric's name.
    Expression,
}

/// The cluster that a command line would ask.
#[derive(Debug)]
pub(super) struct Source {
    url: String,
    sign_in: SignIn,
    tenant: Option<String>,
}

impl Source {
    /// Reads the flags of an unfinished command line, which the parser would refuse.
    pub(super) fn of(words: &[String]) -> Self {
        let finished = &words[..words.len().saturating_sub(1)];
        let setting = |flag: &str, variable: &str| value_of(finished, flag).or_else(|| std::env::var(variable).ok());
        let file = |flag, variable| setting(flag, variable).map(PathBuf::from);
        Self {
            url: setting("--url", "TRINE_URL").unwrap_or_else(|| "http://127.0.0.1:9090".to_owned()),
            sign_in: SignIn {
                token_file: file("--token-file", "TRINE_TOKEN_FILE"),
                cluster_key_file: file("--cluster-key-file", "TRINE_CLUSTER_KEY_FILE"),
                ca_file: file("--ca-file", "TRINE_CA_FILE"),
                certificate_file: file("--certificate-file", "TRINE_CERTIFICATE_FILE"),
            },
            tenant: setting("--tenant", "TRINE_TENANT"),
        }
    }

    /// The values that begin with `typed`.
    pub(super) fn complete(&self, kind: Kind, typed: &str) -> Vec<String> {
        let head = match kind {
            Kind::Expression => typed.trim_end_matches(is_of_name),
            Kind::Tenant | Kind::Node | Kind::Metric => "",
        };
        let start = &typed[head.len()..];
        let names = block_on(self.names(kind, start)).unwrap_or_default();
        // PromQL cannot have other names without quotes.
        let fits =
            |name: &&String| name.starts_with(start) && (kind != Kind::Expression || name.chars().all(is_of_name));
        names.iter().filter(fits).take(NAMES_MAX).map(|name| format!("{head}{name}")).collect()
    }

    async fn names(&self, kind: Kind, start: &str) -> Result<Vec<String>, Error> {
        let client = Client::new(&self.url, &self.sign_in, PATIENCE)?;
        let list = match kind {
            Kind::Tenant => client.get::<Json>("/trine/v1/overview", &[]).await?["tenants"].take(),
            Kind::Node => client.get("/admin/v1/nodes", &[]).await?,
            Kind::Metric | Kind::Expression => {
                let selector = format!("{{__name__=~{}}}", Json::from(format!("{}.+", regex::escape(start))));
                let since = (now_ms() / 1000 - METRIC_AGE_S_MAX).to_string();
                let query = [("match[]", &*selector), ("start", &since), ("limit", &NAMES_MAX.to_string())];
                let client = client.for_tenant(self.tenant.as_deref());
                client.get::<Json>("/api/v1/label/__name__/values", &query).await?["data"].take()
            }
        };
        let name = |entry: &Json| entry.as_str().or(entry["name"].as_str()).map(str::to_owned);
        Ok(list.as_array().into_iter().flatten().filter_map(name).collect())
    }
}

fn is_of_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || c == ':'
}

/// The last value of a flag, given as `--flag value` or `--flag=value`.
fn value_of(words: &[String], flag: &str) -> Option<String> {
    words.iter().enumerate().rev().find_map(|(index, word)| match word.strip_prefix(flag)? {
        "" => words.get(index + 1).cloned(),
        rest => rest.strip_prefix('=').map(str::to_owned),
    })
}
