//! `trine silence`: the silences of a tenant, which a node keeps in its Alertmanagers.
use clap::{Args, Subcommand};
use reqwest::Method;
use trine_protocol::alerting::{Alerting, CreatedSilence, Matcher, NewSilence, Silence};
use trine_protocol::text::columns::listed;
use trine_protocol::text::plural::counted;

use crate::client::block_on;
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::client::url::segment;
use crate::error::Error;
use crate::moment::{seconds, utc};
use crate::out;

const SILENCES: &str = "/trine/v1/silences";

const EXAMPLES: &str = "Examples:
  trine silence add PaymentsFail --duration 30m --comment 'rollback runs'
  trine silence add severity=warning 'pod=~db-.*' --comment maintenance";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct SilenceFlags {
    #[command(flatten)]
    node: Connection,
    #[command(subcommand)]
    command: SilenceCommand,
}

#[derive(Debug, Subcommand)]
enum SilenceCommand {
    /// Silence the alerts that match all matchers. Prints the id of the silence.
    #[command(after_help = EXAMPLES)]
    Add {
        /// Name of an alert, or a label with `=`, `!=`, `=~` or `!~` and a value.
        #[arg(required = true, value_name = "MATCHER", value_parser = matcher)]
        matchers: Vec<Matcher>,
        /// Length of the silence.
        #[arg(long, value_name = "TIME", default_value = "2h", value_parser = seconds)]
        duration: f64,
        /// Reason for the silence.
        #[arg(long, value_name = "TEXT")]
        comment: String,
    },
    /// List the active and pending silences.
    List {
        /// Print the silences as JSON.
        #[arg(long)]
        json: bool,
    },
    /// End silences now.
    Expire {
        /// Ids of the silences.
        #[arg(required = true, value_name = "ID")]
        ids: Vec<String>,
    },
}

pub fn run(flags: SilenceFlags) -> Result<(), Error> {
    let node = Node::new(&flags.node)?;
    match flags.command {
        SilenceCommand::Add { matchers, duration, comment } => {
            let created_by = std::env::var("USER").ok().filter(|name| !name.is_empty());
            let silence = NewSilence { matchers, duration_ms: (duration * 1000.0) as u64, comment, created_by };
            block_on(add(&node, &silence))
        }
        SilenceCommand::List { json } => block_on(list(&node, json)),
        SilenceCommand::Expire { ids } => block_on(expire(&node, &ids)),
    }
}

async fn add(node: &Node, silence: &NewSilence) -> Result<(), Error> {
    let CreatedSilence { id } = node.ask(node.request(Method::POST, SILENCES).json(silence)).await?;
    out::line(&id)?;
    // The silence exists, so a failure to read it back must not fail the command.
    let Alerting { alerts, silences, .. } = node.ask(node.get("/trine/v1/alerting")).await.unwrap_or_default();
    let Some(made) = silences.iter().find(|silence| silence.id == id) else { return Ok(()) };
    let end = utc(made.ends_ms, "%FT%TZ");
    match alerts.iter().filter(|alert| alert.silenced_by.contains(&id)).count() {
        0 => out::note(format_args!(
            "warning: the silence lasts until {end}, but matches no firing alert; check the matchers and --tenant"
        )),
        count => out::note(format_args!("silenced {} until {end}", counted(count, "alert[s]"))),
    }
}

async fn list(node: &Node, is_json: bool) -> Result<(), Error> {
    let alerting: Alerting = node.ask(node.get("/trine/v1/alerting")).await?;
    match &alerting.problem {
        // An empty list would claim that nothing is silenced.
        Some(problem) if alerting.silences.is_empty() => return Err(Error::Rules(problem.clone())),
        Some(problem) => out::note(format_args!("warning: {problem}"))?,
        None => {}
    }
    out::document(is_json, &alerting.silences, || table(&alerting))
}

async fn expire(node: &Node, ids: &[String]) -> Result<(), Error> {
    for id in ids {
        node.send(node.request(Method::DELETE, &format!("{SILENCES}{}", segment(id)?))).await?;
        out::line(format_args!("expired silence {id}"))?;
    }
    Ok(())
}

fn table(Alerting { silences, alerts, .. }: &Alerting) -> String {
    if silences.is_empty() {
        return "the tenant has no silences\n".to_owned();
    }
    let mut rows = vec![["ID", "MATCHERS", "START", "END", "ALERTS", "BY", "COMMENT"].map(str::to_owned).to_vec()];
    for Silence { id, matchers, starts_ms, ends_ms, created_by, comment } in silences.iter().cloned() {
        let matchers = matchers.iter().map(Matcher::to_string).collect::<Vec<_>>().join(" ");
        let [start, end] = [starts_ms, ends_ms].map(|ms| utc(ms, "%FT%RZ"));
        let count = alerts.iter().filter(|alert| alert.silenced_by.contains(&id)).count();
        rows.push(vec![id, matchers, start, end, count.to_string(), created_by, comment]);
    }
    listed(&rows)
}

/// Parses one matcher. Its value may be in double quotes.
fn matcher(text: &str) -> Result<Matcher, &'static str> {
    const EXPECTED: &str = "expected one matcher, such as DiskFull, job=api or 'pod=~db-.*'";
    let Some(position) = text.find(['=', '!']) else {
        return if text.is_empty() { Err(EXPECTED) } else { Ok(Matcher::equal("alertname", text)) };
    };
    let (name, rest) = (text[..position].trim(), &text[position..]);
    let operator = ["=~", "!~", "!=", "="].into_iter().find(|operator| rest.starts_with(operator)).ok_or(EXPECTED)?;
    let value = rest[operator.len()..].trim();
    if name.is_empty() || name.contains(['{', '"']) || value.starts_with('=') {
        return Err(EXPECTED);
    }
    let value =
        if value.starts_with('"') { serde_json::from_str(value).map_err(|_| EXPECTED)? } else { value.to_owned() };
    Ok(Matcher { name: name.to_owned(), value, is_regex: operator.ends_with('~'), is_equal: operator.starts_with('=') })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matchers_are_read_as_the_list_prints_them() {
        for (text, printed) in [
            ("DiskFull", r#"alertname="DiskFull""#),
            ("a = b=c", r#"a="b=c""#),
            ("a!=", r#"a!="""#),
            (r"a=~\d+", r#"a=~"\\d+""#),
            (r#"a!~"x\"y""#, r#"a!~"x\"y""#),
        ] {
            assert_eq!(matcher(text).unwrap().to_string(), printed);
            assert_eq!(matcher(printed), matcher(text));
        }
        for text in ["", "=b", "a!b", "a==b", r#"{a="b"}"#, r#"a="b",c="d""#] {
            assert!(matcher(text).is_err(), "{text}");
        }
    }
}
