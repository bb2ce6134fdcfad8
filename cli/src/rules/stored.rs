//! `trine rules get` and `delete`: the groups that the APIs of the rulers keep.
use std::collections::BTreeMap;

use clap::Args;
use reqwest::Method;
use serde::Serialize;
use serde_json::Value;
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, read_stored_group};

use super::name_of;
use crate::client::connection::Connection;
use crate::client::node::Node;
use crate::client::url::segment;
use crate::error::Error;
use crate::out;

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Namespace of the groups.
    namespace: Option<String>,
    /// Name of one group [default: all].
    group: Option<String>,
    /// Language of the groups [default: both].
    #[arg(long, value_parser = ["promql", "logql"])]
    language: Option<String>,
    #[command(flatten)]
    node: Connection,
}

impl Selection {
    fn languages(&self) -> impl Iterator<Item = Language> {
        let is_chosen = |one: &Language| self.language.iter().all(|name| name.eq_ignore_ascii_case(name_of(*one)));
        [Language::PromQl, Language::LogQl].into_iter().filter(is_chosen)
    }

    fn describe(&self) -> String {
        let group = self.group.as_ref().map(|group| format!("group {group:?} of ")).unwrap_or_default();
        format!("{group}namespace {:?}", self.namespace.as_deref().unwrap_or_default())
    }

    fn not_found(&self) -> Error {
        Error::Rules(format!("the tenant has no {}; check --tenant, and see `trine rules get`", self.describe()))
    }
}

/// A namespace as a file of `mimirtool`.
#[derive(Serialize)]
struct Document {
    namespace: String,
    groups: Vec<Group>,
}

pub(super) async fn get(flags: &Selection) -> Result<(), Error> {
    let node = Node::new(&flags.node)?;
    let mut documents = Vec::new();
    for language in flags.languages() {
        for (namespace, mut groups) in fetch(&node, language, flags.namespace.as_ref()).await? {
            groups.retain(|group| flags.group.iter().all(|name| group["name"] == *name));
            if !groups.is_empty() {
                let groups = groups.iter().map(|group| read(&node, group, language)).collect::<Result<_, _>>()?;
                let text = yaml::write(&Document { namespace, groups }).map_err(|error| node.unexpected(error))?;
                documents.push(format!("{}\n{text}", mark(language)));
            }
        }
    }
    match (documents.is_empty(), &flags.namespace) {
        (false, _) => out::print(documents.join("---\n")),
        (true, None) => out::note("the tenant has no stored rules; `trine rules list` also shows those of files"),
        (true, Some(_)) => Err(flags.not_found()),
    }
}

/// The stored groups of one namespace or of all, by namespace.
pub(super) async fn fetch(
    node: &Node,
    language: Language,
    namespace: Option<&String>,
) -> Result<BTreeMap<String, Vec<Value>>, Error> {
    let request = node.get(&path(language, namespace)?).query(&[("format", "json")]);
    let Some(text) = node.find(request).await? else { return Ok(BTreeMap::new()) };
    // Release 0.2.0 always answers in YAML.
    serde_json::from_str(&text).or_else(|_| yaml::read(&text)).map_err(|error| node.unexpected(error))
}

/// Reads a group that [`fetch`] has returned.
pub(super) fn read(node: &Node, group: &Value, language: Language) -> Result<Group, Error> {
    let read = yaml::write(group).ok().and_then(|text| read_stored_group(&text, language).ok());
    read.ok_or_else(|| node.unexpected(format_args!("the group {} cannot be read", group["name"])))
}

pub(super) async fn delete(flags: &Selection) -> Result<(), Error> {
    let node = Node::new(&flags.node)?;
    let mut outcome = Err(flags.not_found());
    for language in flags.languages() {
        let path = path(language, flags.namespace.iter().chain(&flags.group))?;
        if node.find(node.request(Method::DELETE, &path)).await?.is_some() {
            outcome = out::line(format_args!("deleted {} ({})", flags.describe(), name_of(language)));
        }
    }
    outcome
}

/// Path of a ruler, of a namespace in it, or of a group.
pub(super) fn path<'a>(language: Language, names: impl IntoIterator<Item = &'a String>) -> Result<String, Error> {
    let base = if language == Language::PromQl { "/prometheus/config/v1/rules" } else { "/loki/api/v1/rules" };
    names.into_iter().try_fold(base.to_owned(), |path, name| Ok(path + &segment(name)?))
}

/// A comment that names the language of a file. Some expressions are right in both.
fn mark(language: Language) -> String {
    format!("# language: {}", name_of(language).to_lowercase())
}

pub(super) fn is_marked(text: &str, language: Language) -> bool {
    let mark = mark(language);
    text.lines().any(|line| line.trim_start_matches('\u{feff}').trim_end() == mark)
}
