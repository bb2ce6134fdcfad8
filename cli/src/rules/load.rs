//! `trine rules load`: stores the groups of rule files. An error in any file stores nothing.
mod change;
mod warnings;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::Args;
use reqwest::Method;
use serde::Deserialize;
use trine_protocol::text::plural::counted;
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, ReadOptions, read_file};

use self::change::Change;
use super::{Part, RulesLanguage, located, read_each, stored};
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::error::Error;
use crate::{folders, out};

#[derive(Debug, Args)]
pub(crate) struct LoadFlags {
    /// Files in any form that `trine check rules` reads, or folders with such files.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Namespace of all groups [default: the file's `namespace`, or else the name of the Kubernetes object or the file].
    #[arg(long)]
    namespace: Option<String>,
    /// Language of the expressions.
    #[arg(long, value_enum, default_value_t = RulesLanguage::Auto)]
    language: RulesLanguage,
    /// Only show the groups and rules that would change, and the warnings.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    node: Connection,
}

const OPTIONS: ReadOptions = ReadOptions { ignore_unknown_fields: false, ignore_filters: true };

/// Groups by language, namespace and name.
type Groups = BTreeMap<(Language, String, String), Group>;

pub(super) async fn run(flags: &LoadFlags) -> Result<(), Error> {
    let mut groups = Groups::new();
    for file in &folders::expanded(&flags.files)? {
        add(&mut groups, file, flags.namespace.as_deref(), flags.language)?;
    }
    if groups.is_empty() {
        return Err(Error::Rules("found no groups of rules to load".into()));
    }
    let node = Node::new(&flags.node)?;
    let mut changes = Vec::new();
    for ((language, namespace, _), new) in &groups {
        changes.push(Change { language: *language, namespace, new, old: None });
    }
    match find_stored(&node, &mut changes).await {
        Ok(()) => {}
        Err(error) if flags.dry_run => return Err(error),
        // A token with the scope `write` may store rules, but not read them.
        Err(error) => out::note(format_args!("warning: cannot tell which stored groups are replaced: {error}"))?,
    }
    let warnings = warnings::find(&node, &changes).await;
    for (done, change) in changes.iter().enumerate() {
        if !flags.dry_run {
            store(&node, change).await.map_err(|error| {
                let all = counted(changes.len(), "group[s]");
                Error::Rules(format!("loaded {done} of {all}, and stopped at {}: {error}", change.subject()))
            })?;
        }
        // A reader that leaves must not end the work halfway.
        drop(out::print(change.text(flags.dry_run)));
    }
    warnings.iter().try_for_each(|warning| out::note(format_args!("warning: {warning}")))
}

/// Gives each change its stored group. The changes of a namespace are neighbours.
async fn find_stored(node: &Node, changes: &mut [Change<'_>]) -> Result<(), Error> {
    for some in changes.chunk_by_mut(|a, b| (a.language, a.namespace) == (b.language, b.namespace)) {
        let (language, namespace) = (some[0].language, some[0].namespace);
        let groups = stored::fetch(node, language, Some(namespace)).await?.remove(namespace).unwrap_or_default();
        for change in some {
            let old = groups.iter().find(|group| group["name"] == change.new.name);
            change.old = old.map(|group| stored::read(node, group, language)).transpose()?;
        }
    }
    Ok(())
}

async fn store(node: &Node, change: &Change<'_>) -> Result<(), Error> {
    let text = change.new.to_yaml().map_err(|error| Error::Rules(error.to_string()))?;
    let request = node.request(Method::POST, &stored::path(change.language, [change.namespace])?);
    node.send(request.body(text)).await.map(drop)
}

fn add(all: &mut Groups, file: &Path, namespace: Option<&str>, chosen: RulesLanguage) -> Result<(), Error> {
    let refused = |text: &str| Err(Error::Rules(format!("{}: {text}", file.display())));
    for (part, read) in read_each(file, chosen, OPTIONS)? {
        let (language, groups) = read.map_err(|errors| located(file, &errors))?;
        if chosen == RulesLanguage::Auto && language == Language::PromQl && may_read_logs(&part, &groups) {
            return refused("the rules are right in PromQL and in LogQL; choose one with --language");
        }
        let namespace = namespace.map_or_else(|| namespace_of(&part, file), str::to_owned);
        for group in groups {
            if let Some(Group { name, .. }) = all.insert((language, namespace.clone(), group.name.clone()), group) {
                return refused(&format!("namespace {namespace:?} would get two groups {name:?}; rename one"));
            }
        }
    }
    Ok(())
}

/// Whether rules in PromQL could be meant as LogQL, as `rate({app="shop"}[5m])` is. A wrong guess would never fire.
fn may_read_logs(part: &Part, groups: &[Group]) -> bool {
    groups.iter().flat_map(|group| &group.rules).any(|rule| rule.expr.contains('{'))
        && !stored::is_marked(&part.text, Language::PromQl)
        && read_file(&part.text, Language::LogQl, OPTIONS).is_ok()
}

fn namespace_of(part: &Part, file: &Path) -> String {
    #[derive(Deserialize)]
    struct Head {
        namespace: String,
    }
    let own = yaml::read::<Head>(&part.text).ok().map(|head| head.namespace).filter(|name| !name.is_empty());
    let of_object = || match part.name.split_once('/')? {
        ("PrometheusRule", place) => place.strip_suffix(".spec"),
        ("ConfigMap", place) => Some(place.split_once(".data.")?.0),
        _ => None,
    };
    let of_file = file.file_stem().unwrap_or_default().to_string_lossy();
    own.unwrap_or_else(|| of_object().unwrap_or(&of_file).to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rules::name_of;

    const GROUPS: &str = "groups: [{name: g, rules: [{alert: A, expr: 'up'}]}]";

    fn places(text: &str, namespace: Option<&str>) -> Result<Vec<String>, String> {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("shop.yml");
        std::fs::write(&file, text).unwrap();
        let mut groups = Groups::new();
        add(&mut groups, &file, namespace, RulesLanguage::Auto).map_err(|error| error.to_string())?;
        Ok(groups.keys().map(|(language, namespace, _)| format!("{} {namespace}", name_of(*language))).collect())
    }

    #[test]
    fn each_form_of_a_file_gives_a_namespace() {
        let text = format!(
            "{GROUPS}\n---\nnamespace: a\n{GROUPS}\n---\nkind: PrometheusRule\nmetadata: {{name: b.rules}}\nspec:\n  {GROUPS}\n\
             ---\nkind: ConfigMap\nmetadata: {{name: c}}\ndata:\n  x.yml: |\n    {GROUPS}\n"
        );
        assert_eq!(places(&text, None).unwrap(), ["PromQL a", "PromQL b.rules", "PromQL c", "PromQL shop"]);
        assert!(places(&text, Some("one")).unwrap_err().contains("namespace \"one\" would get two groups \"g\""));
    }

    #[test]
    fn the_language_of_a_selector_is_not_guessed() {
        let text = GROUPS.replace("'up'", "'rate({app=\"a\"}[5m]) > 1'");
        assert!(places(&text, None).unwrap_err().contains("--language"));
        let marked = format!("# language: promql\n{text}\n---\n# language: logql\n{text}");
        assert_eq!(places(&marked, None).unwrap(), ["PromQL shop", "LogQL shop"]);
        assert_eq!(places(&format!("\u{feff}# language: logql\n{text}"), None).unwrap(), ["LogQL shop"]);
    }
}
