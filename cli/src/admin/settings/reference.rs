//! Looks settings up: the filter of the list, its descriptions, and `get`.
use std::collections::BTreeMap;

use clap::Args;
use serde::Serialize;
use trine_protocol::admin::{AdminChangeState, AdminSettings, AdminSettingsChange};
use trine_protocol::text::columns::listed;
use trine_query::go::yaml::unknown;

use super::{ROUTE, outcome};
use crate::admin::Client;
use crate::admin::limits::short;
use crate::error::Error;
use crate::moment::now_ms;
use crate::out;

/// Start of the names that are so long that they get a table of their own.
const LONG_NAMES: &str = "metrics_generator.";
/// Names that an error lists.
const NAMES_MAX: usize = 5;

/// The description of a setting or limit.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SettingReference {
    pub name: &'static str,
    /// A few words without a full stop.
    pub meaning: &'static str,
    pub effect: &'static str,
    /// The values that it takes.
    pub form: String,
    /// The value in a new cluster.
    pub default: String,
    pub per_tenant: bool,
    /// Whether `trine admin limits` lists it. The list of settings has a limit only once it is set.
    #[serde(skip)]
    pub is_limit: bool,
}

#[derive(Debug, Args)]
pub(in crate::admin) struct GetFlags {
    /// Name of the setting or limit.
    name: String,
    /// Print the value that applies to this tenant [default: the cluster's value].
    #[arg(long)]
    tenant: Option<String>,
    /// Also print its meaning, effect, form and default.
    #[arg(long)]
    describe: bool,
}

pub(in crate::admin) async fn get(
    client: &Client,
    flags: &GetFlags,
    is_json: bool,
    known: &[SettingReference],
) -> Result<(), Error> {
    let name = flags.name.as_str();
    let mut settings: AdminSettings = client.get(ROUTE).await?;
    // A node of a later release may list a setting that this program does not know.
    let reference = known.iter().find(|one| one.name == name);
    let own = flags.tenant.as_ref().and_then(|tenant| settings.tenants.get(tenant)?.get(name));
    let value = match (own.or(settings.cluster.get(name)), reference) {
        (Some(value), _) => value.clone(),
        (None, Some(reference)) => {
            if !reference.is_limit {
                out::note(format_args!("the cluster does not use {name} yet, so this is the default"))?;
            }
            reference.default.clone()
        }
        (None, None) => return Err(not_found(name, known)),
    };
    settings.changes.retain(|change| change.state == AdminChangeState::Waiting && touches(change, |one| one == name));
    settings.changes.iter().try_for_each(|change| out::note(outcome(change, now_ms())))?;
    let document = serde_json::json!({"name": name, "tenant": flags.tenant, "value": value, "reference": reference});
    out::document(is_json, &document, || match reference {
        Some(SettingReference { meaning, effect, form, default, per_tenant, .. }) if flags.describe => {
            let scope = if *per_tenant { "the cluster, or one tenant with --tenant" } else { "the whole cluster" };
            format!("{value}\n\n{meaning}. {effect}\nForm: {form}\nDefault: {default}\nScope: {scope}\n")
        }
        _ => format!("{value}\n"),
    })
}

fn touches(change: &AdminSettingsChange, fits: impl Fn(&str) -> bool) -> bool {
    change.tenants.values().chain([&change.settings]).flat_map(BTreeMap::keys).any(|name| fits(name))
}

fn not_found(text: &str, known: &[SettingReference]) -> Error {
    let names = known.iter().map(|one| one.name);
    let part = text.to_lowercase();
    let similar = Vec::from_iter(names.clone().filter(|name| name.contains(&part)));
    Error::Usage(match similar.len() {
        0 => format!(
            "{}\n`trine admin settings` and `trine admin limits` list the names",
            unknown("setting", text, names)
        ),
        count => format!(
            "the cluster lists no setting {text:?}; try `trine admin settings get` with {}{}",
            similar[..count.min(NAMES_MAX)].join(", "),
            if count > NAMES_MAX { ", …" } else { "" }
        ),
    })
}

/// Keeps the settings whose name has the text of a filter, and their changes.
pub(super) fn narrow(settings: &mut AdminSettings, filter: &str, known: &[SettingReference]) -> Result<(), Error> {
    let part = filter.to_lowercase();
    let fits = |name: &str| name.contains(&part);
    for values in settings.tenants.values_mut().chain([&mut settings.cluster]) {
        values.retain(|name, _| fits(name));
    }
    settings.tenants.retain(|_, values| !values.is_empty());
    settings.changes.retain(|change| touches(change, fits));
    if settings.cluster.is_empty() && settings.tenants.is_empty() { Err(not_found(filter, known)) } else { Ok(()) }
}

/// Rows of tenant, name and value, as a table with their meanings.
pub(super) fn described(rows: &[Vec<String>], known: &[SettingReference]) -> String {
    let table = |has_long_names: bool| {
        let mut table = vec![["TENANT", "SETTING", "VALUE", "DESCRIPTION"].map(str::to_owned).to_vec()];
        for row in rows.iter().filter(|row| row[1].starts_with(LONG_NAMES) == has_long_names) {
            let meaning = known.iter().find(|one| one.name == row[1]).map_or("", |one| one.meaning);
            table.push(vec![row[0].clone(), row[1].clone(), short(&row[2]), meaning.to_owned()]);
        }
        (table.len() > 1).then(|| listed(&table))
    };
    Vec::from_iter([false, true].into_iter().filter_map(table)).join("\n")
}
