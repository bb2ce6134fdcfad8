//! `trine admin token` and `trine admin access`.
use clap::{Args, Subcommand};
use reqwest::{Method, RequestBuilder};
use trine_protocol::admin::{AdminAccess, AdminToken, AdminTokenValue, RotateRequest, TokenRequest, TokenSecret};
use trine_protocol::overview::Overview;
use trine_protocol::text::columns::listed;

use super::super::out;
use super::Client;
use crate::error::Error;
use crate::moment::{now_ms, seconds, seconds_or_none, span};

const TOKEN_EXAMPLES: &str = "Examples:
  trine admin token create agents --scope ingest --tenant team-a
  trine admin token create grafana --scope read --tenant '*'
  trine admin token create keda --scope read --tenant team-a --strict
  trine admin token create shop --scope read --tenant prod \\
    --only '{namespace=\"shop\"}' --only '{k8s_namespace_name=\"shop\"}'
  trine admin token create ops --scope admin --expires 90d
  trine admin token rotate agents --overlap 7d
  trine admin token revoke agents";

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Generate a token and print its value, this once.
    #[command(after_help = TOKEN_EXAMPLES)]
    Create {
        /// Name of the token: letters, digits, `-`, `_`, `.` and `@`.
        name: String,
        /// Scope: `read`, `ingest`, `rules`, `write` and `delete` for tenants, `admin` for the cluster. Repeatable.
        #[arg(long = "scope", value_name = "SCOPE", required = true)]
        scopes: Vec<String>,
        /// Tenant, or a pattern such as `team-*`. Repeatable.
        #[arg(long = "tenant", value_name = "TENANT")]
        tenants: Vec<String>,
        /// Lifetime of the token, such as 90d [default: it does not expire].
        #[arg(long, value_name = "TIME", value_parser = seconds)]
        expires: Option<f64>,
        /// Let the token's queries fail instead of giving a partial answer, as autoscalers need.
        #[arg(long)]
        strict: bool,
        /// Show the token only the series, streams and spans that match, such as '{namespace="shop"}'. Repeatable.
        #[arg(long, value_name = "SELECTOR")]
        only: Vec<String>,
    },
    /// List the tokens with the latest use of their values.
    List {
        /// Print the JSON document of the admin API.
        #[arg(long)]
        json: bool,
    },
    /// Give a token a new value and print it, this once.
    Rotate {
        /// Name of the token.
        name: String,
        /// New lifetime of the token, such as 90d [default: the token keeps its end].
        #[arg(long, value_name = "TIME", value_parser = seconds)]
        expires: Option<f64>,
        /// Remaining lifetime of the old value; 0 for a value that others know [default: 1d].
        #[arg(long, value_name = "TIME", value_parser = seconds_or_none)]
        overlap: Option<f64>,
    },
    /// Revoke a token with all of its values.
    Revoke {
        /// Name of the token.
        name: String,
    },
}

fn whole_seconds(seconds: f64) -> u64 {
    seconds.ceil() as u64
}

#[derive(Debug, Args)]
#[command(after_help = TOKEN_EXAMPLES)]
pub(super) struct TokenFlags {
    #[command(subcommand)]
    command: TokenCommand,
}

pub(super) async fn run(client: &Client, TokenFlags { command }: TokenFlags) -> Result<(), Error> {
    let path = "/admin/v1/tokens";
    let secret = async |request: RequestBuilder| -> Result<(), Error> {
        let TokenSecret { name, token } = client.call(request).await?;
        drop(out::note(format_args!("token {name}; keep its value now, no node can show it again:")));
        out::line(format_args!("{token}"))
    };
    match command {
        TokenCommand::Create { name, scopes, tenants, expires, strict, only } => {
            let expires_s = expires.map(whole_seconds);
            secret(client.post(path).json(&TokenRequest { name, scopes, tenants, expires_s, strict, only })).await
        }
        TokenCommand::Rotate { name, overlap, expires } => {
            let request =
                RotateRequest { overlap_s: overlap.map(whole_seconds), expires_s: expires.map(whole_seconds) };
            secret(client.post(&format!("{path}/{}/rotate", encoded(&name))).json(&request)).await
        }
        TokenCommand::Revoke { name } => {
            let request = client.request(Method::DELETE, &format!("{path}/{}", encoded(&name)));
            client.send(request).await?;
            out::line(format_args!("revoked {name}; every node refuses it within 5 s"))?;
            if client.get::<Overview>("/trine/v1/overview").await.is_ok_and(|overview| !overview.access.required) {
                out::note("warning: access.mode is not `required`, so its clients go on like those without a token")?;
            }
            Ok(())
        }
        TokenCommand::List { json } => {
            let tokens: Vec<AdminToken> = client.get("/admin/v1/tokens").await?;
            match json {
                true => out::json(&tokens),
                false if tokens.is_empty() => {
                    out::line(format_args!("no tokens; `trine admin token create` makes one"))
                }
                false => out::print(table(&tokens, now_ms())),
            }
        }
    }
}

/// A name as part of a path.
fn encoded(name: &str) -> String {
    name.bytes()
        .map(|b| if b.is_ascii_alphanumeric() { char::from(b).to_string() } else { format!("%{b:02X}") })
        .collect()
}

/// Tenants, followed by the selectors that restrict reads there.
pub(crate) fn with_selectors(tenants: &[String], only: &[String]) -> String {
    let tenants = tenants.join(" ");
    if only.is_empty() { tenants } else { format!("{tenants}, only {}", only.join(" or ")) }
}

fn table(tokens: &[AdminToken], now_ms: i64) -> String {
    let head = ["NAME", "SCOPES", "TENANTS", "MADE", "ENDS", "LAST USED"].map(str::to_owned).to_vec();
    let ago = |ms: u64| format!("{} ago", span(now_ms - ms as i64));
    let ends = |token: &AdminToken, value: &AdminTokenValue| match [token.expires_unix_ms, value.ends_unix_ms]
        .into_iter()
        .flatten()
        .min()
    {
        None => "never".to_owned(),
        Some(ms) if (ms as i64) <= now_ms => "EXPIRED".to_owned(),
        Some(ms) => format!("in {}", span(ms as i64 - now_ms)),
    };
    let used = |value: &AdminTokenValue| match (value.last_used_unix_ms, &value.last_used_from) {
        (None, _) => "not since the nodes started".to_owned(),
        (Some(ms), None) => ago(ms),
        (Some(ms), Some(from)) => format!("{} from {from}", ago(ms)),
    };
    let rows = tokens.iter().flat_map(|token| {
        token.values.iter().map(|value| {
            let scopes = token.scopes.join(" ") + if token.strict { " (strict)" } else { "" };
            let tenants = with_selectors(&token.tenants, &token.only);
            vec![token.name.clone(), scopes, tenants, ago(value.made_unix_ms), ends(token, value), used(value)]
        })
    });
    listed(&std::iter::once(head).chain(rows).collect::<Vec<_>>())
}

#[derive(Debug, Args)]
pub(super) struct AccessFlags {
    /// Print the JSON document of the admin API.
    #[arg(long)]
    json: bool,
}

pub(super) async fn access(client: &Client, AccessFlags { json }: AccessFlags) -> Result<(), Error> {
    let access: AdminAccess = client.get("/admin/v1/access").await?;
    out::document(json, &access, || described(&access, now_ms()))
}

fn described(access: &AdminAccess, now_ms: i64) -> String {
    let meaning = match access.mode.as_str() {
        "off" => "nobody needs a token; `trine admin settings set access.mode=observe` lists requests without one",
        "observe" => "requests without a valid token are accepted and listed here",
        _ => "requests without a valid token are refused",
    };
    let mut text = format!("access.mode {}: {meaning}\n", access.mode);
    if !access.silent.is_empty() {
        text.push_str(&format!("no answer from {}\n", access.silent.join(", ")));
    }
    if access.refused.is_empty() {
        return text;
    }
    let head = ["LAST", "COUNT", "FROM", "CLIENT", "TENANT", "PATH", "REASON"].map(str::to_owned).to_vec();
    let rows = access.refused.iter().map(|kind| {
        vec![
            format!("{} ago", span(now_ms - kind.last_unix_ms as i64)),
            kind.count.to_string(),
            kind.from.clone().unwrap_or_default(),
            kind.client.clone(),
            kind.tenant.clone(),
            kind.path.clone(),
            kind.reason.clone(),
        ]
    });
    text.push('\n');
    text.push_str(&listed(&std::iter::once(head).chain(rows).collect::<Vec<_>>()));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_of_a_token_has_a_row() {
        let value =
            |made_unix_ms, ends_unix_ms| AdminTokenValue { made_unix_ms, ends_unix_ms, ..AdminTokenValue::default() };
        let used = AdminTokenValue {
            last_used_unix_ms: Some(990_000),
            last_used_from: Some("10.0.0.7".into()),
            ..value(900_000, None)
        };
        let token = AdminToken {
            name: "agents".into(),
            scopes: vec!["write".into()],
            tenants: vec!["a".into()],
            strict: false,
            only: Vec::new(),
            expires_unix_ms: None,
            values: vec![value(0, Some(1_060_000)), used],
        };
        let text = table(&[token], 1_000_000);
        assert!(text.contains("in 60 s") && text.contains("10 s ago from 10.0.0.7"), "{text}");
        assert_eq!(text.matches("agents").count(), 2);
    }
}
