//! `trine admin settings`.
mod reference;

use std::collections::BTreeMap;
use std::io::{IsTerminal, stdout};

use clap::{Args, Subcommand};
use reqwest::Method;
use serde_json::Value;
use trine_protocol::admin::{AdminChangeState, AdminSettings, AdminSettingsChange, SettingsRequest};
use trine_protocol::text::columns::{listed, printable};
use trine_protocol::text::plural::counted;
use trine_query::promql::parse_duration_ms;

pub use self::reference::SettingReference;
pub(super) use self::reference::{GetFlags, get};
use super::super::out;
use super::{Client, bytes};
use crate::error::Error;
use crate::moment::now_ms;

const ROUTE: &str = "/admin/v1/settings";

const SETTINGS_EXAMPLES: &str = "Examples:
  trine admin settings          # with the changes that wait
  trine admin settings retention --describe
  trine admin settings get retention.logs --tenant team-a
  trine admin settings set retention.logs=14d --tenant team-a
  trine admin settings set retention.logs=default --tenant team-a
  trine admin settings set retention.metrics=forever replication_factor=5
  trine admin settings undo 31  # before it deletes data";

#[derive(Debug, Subcommand)]
enum SettingsCommand {
    /// Print the value of one setting or limit.
    Get(GetFlags),
    /// Change settings on all nodes. A change that deletes data waits for `retention.delay`, one hour by default.
    #[command(after_help = SETTINGS_EXAMPLES)]
    Set {
        /// Settings with their new values.
        #[arg(required = true, value_name = "SETTING=VALUE")]
        values: Vec<String>,
        /// Tenant whose settings change [default: the whole cluster].
        #[arg(long)]
        tenant: Option<String>,
    },
    /// Take back a change that does not apply yet.
    Undo {
        /// Id of the change.
        id: u64,
    },
}

#[derive(Debug, Args)]
#[command(after_help = SETTINGS_EXAMPLES)]
pub(super) struct SettingsFlags {
    #[command(subcommand)]
    command: Option<SettingsCommand>,
    /// List only the settings whose name has this text, such as `retention`.
    filter: Option<String>,
    /// Add a column with the meaning of each setting [default: only at a terminal].
    #[arg(long)]
    describe: bool,
    /// Print the JSON document of the admin API.
    #[arg(long, global = true)]
    json: bool,
}

pub(super) async fn run(client: &Client, flags: SettingsFlags, known: &[SettingReference]) -> Result<(), Error> {
    let SettingsFlags { command, filter, describe, json } = flags;
    if let (Some(filter), Some(_)) = (&filter, &command) {
        return Err(Error::Usage(format!("the filter {filter:?} applies only to the list; leave it out")));
    }
    let changed: AdminSettingsChange = match command {
        None => {
            let mut settings: AdminSettings = client.get(ROUTE).await?;
            if let Some(filter) = &filter {
                reference::narrow(&mut settings, filter, known)?;
            }
            // Scripts read the value as the rest of a line.
            let known = (describe || stdout().is_terminal()).then_some(known);
            return out::document(json, &settings, || table(&settings, known, now_ms()));
        }
        Some(SettingsCommand::Get(flags)) => return get(client, &flags, json, known).await,
        Some(SettingsCommand::Set { values, tenant }) => {
            let request = SettingsRequest { tenant, settings: pairs(&values)?, ..SettingsRequest::default() };
            patched(client, &request).await?
        }
        Some(SettingsCommand::Undo { id }) => {
            client.call(client.post(&format!("/admin/v1/settings/changes/{id}/undo"))).await?
        }
    };
    match json {
        true => out::json(&changed),
        false => tell(&changed),
    }
}

/// Changes settings and prints the outcome.
pub(super) async fn change(client: &Client, request: &SettingsRequest) -> Result<(), Error> {
    let changed = patched(client, request).await?;
    tell(&changed)
}

/// Prints the outcome. A small estimate must not make a change look harmless.
fn tell(change: &AdminSettingsChange) -> Result<(), Error> {
    out::line(format_args!("{}", outcome(change, now_ms())))?;
    warn(&change.warnings)?;
    if change.state != AdminChangeState::Undone {
        deletions(change).iter().try_for_each(out::note)?;
    }
    if change.state == AdminChangeState::Waiting {
        out::note(format_args!(
            "This change deletes data for good. The estimate leaves out newly received data and rules for streams."
        ))?;
        if change.tenant.is_none() && !change.settings.is_empty() {
            out::note(
                "It applies to all tenants without a value of their own. Only --tenant narrows it, and TRINE_TENANT does not.",
            )?;
        }
    }
    Ok(())
}

/// A sentence for each new retention. It spells the unit out, because `13m` is easily meant as months.
fn deletions(change: &AdminSettingsChange) -> Vec<String> {
    let of_others = change.tenants.iter().map(|(tenant, settings)| (Some(tenant), settings));
    let mut sentences = Vec::new();
    for (tenant, settings) in [(change.tenant.as_ref(), &change.settings)].into_iter().chain(of_others) {
        let whose = tenant.map(|tenant| format!("For tenant {tenant}, ")).unwrap_or_default();
        for (data, period) in settings.iter().flat_map(|(name, value)| retentions(name, value)) {
            let Some(age) = age_in_words(&period) else { continue };
            let hint = if period.ends_with('m') { " The unit m is minutes; write a month as 30d." } else { "" };
            sentences.push(format!("{whose}Trine deletes {data} older than {age}.{hint}"));
        }
    }
    sentences
}

/// The kinds of data to which a setting gives a period, each with that period.
fn retentions(name: &str, value: &str) -> Vec<(String, String)> {
    let data = match name {
        "retention.metrics" => "metrics",
        "retention.logs" => "logs",
        "retention.traces" => "traces",
        "retention.kept" => "kept traces",
        "logs.retention_stream" => {
            let rules: Vec<Value> = serde_json::from_str(value).unwrap_or_default();
            let of_rule = |rule: &Value| {
                Some((format!("logs of {}", rule["selector"].as_str()?), rule["period"].as_str()?.to_owned()))
            };
            return rules.iter().filter_map(of_rule).collect();
        }
        _ => return Vec::new(),
    };
    vec![(data.to_owned(), value.to_owned())]
}

/// A period in the largest unit that divides it. `None` for one without an end.
fn age_in_words(period: &str) -> Option<String> {
    const UNITS: [(u64, &str); 5] =
        [(86_400_000, "day[s]"), (3_600_000, "hour[s]"), (60_000, "minute[s]"), (1000, "second[s]"), (1, "ms")];
    if period == "default" {
        return Some("the default retention".to_owned());
    }
    let ms = parse_duration_ms(period).ok().filter(|ms| *ms > 0)?;
    let (unit_ms, unit) = UNITS.into_iter().find(|(unit_ms, _)| ms.is_multiple_of(*unit_ms))?;
    Some(counted(ms / unit_ms, unit))
}

pub(super) fn warn(warnings: &[String]) -> Result<(), Error> {
    warnings.iter().try_for_each(|warning| out::note(format_args!("warning: {}", printable(warning))))
}

async fn patched(client: &Client, request: &SettingsRequest) -> Result<AdminSettingsChange, Error> {
    let patch = client.request(Method::PATCH, ROUTE);
    client.call(patch.json(request)).await
}

pub(super) fn pairs(values: &[String]) -> Result<BTreeMap<String, String>, Error> {
    let pair = |text: &String| {
        let (name, value) = text.split_once('=')?;
        Some((name.to_owned(), value.to_owned()))
    };
    let wrong = |text: &String| Error::Admin(format!("{text:?} is not SETTING=VALUE, such as retention.logs=14d"));
    values.iter().map(|text| pair(text).ok_or_else(|| wrong(text))).collect()
}

/// A change and its effect in one sentence.
fn outcome(change: &AdminSettingsChange, now_ms: i64) -> String {
    let AdminSettingsChange { id, frees_bytes, not_counted, .. } = change;
    let what = format!("change {id}: {}", described(change));
    match change.state {
        AdminChangeState::InForce => {
            let note = change
                .settings
                .get("retention.delay")
                .map(|delay| format!("; changes that delete data now wait {delay}"))
                .unwrap_or_default();
            format!("{what}, applied{note}")
        }
        AdminChangeState::Undone => format!("{what}, undone"),
        AdminChangeState::Waiting => {
            let silent = match not_counted.is_empty() {
                true => String::new(),
                false => format!(" (without {}, which did not answer)", not_counted.join(", ")),
            };
            format!(
                "{what}, frees {} in {}{silent}; `trine admin settings undo {id}` takes it back until then",
                bytes(*frees_bytes),
                left(change, now_ms)
            )
        }
    }
}

fn described(change: &AdminSettingsChange) -> String {
    let values: Vec<String> = change.settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let tenant = change.tenant.as_ref().map(|tenant| format!(" for tenant {tenant}")).unwrap_or_default();
    let of_others: usize = change.tenants.values().map(BTreeMap::len).sum();
    let others = (of_others > 0)
        .then(|| format!("{} of {}", counted(of_others, "value[s]"), counted(change.tenants.len(), "tenant[s]")));
    let own = (!values.is_empty()).then(|| format!("{}{tenant}", values.join(" ")));
    [own, others].into_iter().flatten().collect::<Vec<_>>().join(" and ")
}

/// Time until a change is in force, rounded up.
fn left(change: &AdminSettingsChange, now_ms: i64) -> String {
    let at_ms = i64::try_from(change.in_force_unix_ms).unwrap_or(i64::MAX);
    let seconds = at_ms.saturating_sub(now_ms).max(1).unsigned_abs().div_ceil(1000);
    let minutes = seconds.div_ceil(60);
    if seconds < 120 {
        format!("{seconds} s")
    } else if minutes.is_multiple_of(60) || minutes > 180 {
        format!("{} h", minutes.div_ceil(60))
    } else {
        format!("{minutes} min")
    }
}

/// The settings as a person reads them, with their meanings if these are given.
fn table(settings: &AdminSettings, known: Option<&[SettingReference]>, now_ms: i64) -> String {
    let row = |tenant: &str, name: &str, value: &str| vec![tenant.to_owned(), name.to_owned(), value.to_owned()];
    let mut rows = vec![row("TENANT", "SETTING", "VALUE")];
    rows.extend(settings.cluster.iter().map(|(name, value)| row("(all)", name, value)));
    for (tenant, values) in &settings.tenants {
        rows.extend(values.iter().map(|(name, value)| row(tenant, name, value)));
    }
    let mut text = known.map_or_else(|| listed(&rows), |known| reference::described(&rows[1..], known));
    let waiting = settings.changes.iter().filter(|change| change.state == AdminChangeState::Waiting);
    for (n, change) in waiting.enumerate() {
        let gap = if n == 0 { "\n" } else { "" };
        text.push_str(&format!("{gap}{}\n", outcome(change, now_ms)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(state: AdminChangeState) -> AdminSettingsChange {
        AdminSettingsChange {
            id: 31,
            tenant: Some("team-a".to_owned()),
            settings: [("retention.logs".to_owned(), "14d".to_owned())].into(),
            state,
            in_force_unix_ms: 3_600_000,
            frees_bytes: 212 << 30,
            ..AdminSettingsChange::default()
        }
    }

    #[test]
    fn a_change_that_deletes_data_is_announced() {
        let waiting = change(AdminChangeState::Waiting);
        let text = outcome(&waiting, 0);
        let expected = "change 31: retention.logs=14d for tenant team-a, frees 212.0 GiB in 1 h; `trine admin settings undo 31` \
                        takes it back until then";
        assert_eq!(text, expected);
        for (now_ms, text) in [(3_600_001, " in 1 s;"), (3_300_000, " in 5 min;"), (-3_000_000, " in 110 min;")] {
            assert!(outcome(&waiting, now_ms).contains(text), "{text}");
        }
        let silent = AdminSettingsChange { not_counted: vec!["n2".to_owned()], ..waiting.clone() };
        assert!(outcome(&silent, 0).contains("212.0 GiB in 1 h (without n2, which did not answer);"));
        assert!(outcome(&change(AdminChangeState::Undone), 0).ends_with("team-a, undone"));
        let settings = AdminSettings {
            cluster: [("retention.logs".to_owned(), "30d".to_owned())].into(),
            changes: vec![change(AdminChangeState::InForce), waiting],
            ..AdminSettings::default()
        };
        let text = table(&settings, None, 0);
        assert!(text.contains("(all)") && text.matches("change 31").count() == 1, "{text}");
    }

    #[test]
    fn a_value_without_a_name_is_refused() {
        assert!(pairs(&["14d".to_owned()]).unwrap_err().to_string().contains("SETTING=VALUE"));
        assert_eq!(pairs(&["a=b=c".to_owned()]).unwrap(), [("a".to_owned(), "b=c".to_owned())].into());
    }
}
