//! `docs/config.md`, made from the doc comments, defaults and flags of the configuration's structs.
use super::Config;
use crate::document::{Page, cell};

/// One section: its name, what its struct says, its fields with what they say.
struct Section {
    name: String,
    about: String,
    fields: Vec<(String, String)>,
}

/// The documented fields of `struct name` in the source, in order, and the struct's own document.
fn fields_of(source: &str, name: &str) -> (String, Vec<(String, String, String)>) {
    let head = format!("pub(crate) struct {name} {{");
    let (before, after) = source.split_once(&head).unwrap_or_else(|| panic!("no section {name}"));
    let lines: Vec<&str> = before.lines().collect();
    let about = lines
        .iter()
        .rev()
        .take_while(|l| l.starts_with("///") || l.starts_with("#["))
        .filter_map(|l| l.strip_prefix("///"));
    let mut about: Vec<&str> = about.map(str::trim).collect();
    about.reverse();
    let (body, _) = after.split_once("\n}").expect("a struct ends");
    let (mut fields, mut said) = (Vec::new(), Vec::new());
    for line in body.lines().map(str::trim) {
        if let Some(text) = line.strip_prefix("///") {
            said.push(text.trim());
        } else if let Some(field) = line.strip_prefix("pub(crate) ") {
            let (field, kind) = field.trim_end_matches(',').split_once(": ").expect("a field has a type");
            fields.push((field.to_owned(), kind.to_owned(), said.join(" ")));
            said.clear();
        }
    }
    (about.join(" "), fields)
}

fn sections(source: &str) -> Vec<Section> {
    let (_, sections) = fields_of(source, "Config");
    sections.into_iter().flat_map(|(name, kind, _)| with_inner(source, name, &kind)).collect()
}

/// A section, followed by those in it.
fn with_inner(source: &str, name: String, kind: &str) -> Vec<Section> {
    let (about, fields) = fields_of(source, kind);
    let (inner, own): (Vec<_>, Vec<_>) = fields.into_iter().partition(|(_, kind, _)| kind.contains("Section"));
    let inner = inner.iter().flat_map(|(field, kind, _)| match kind.strip_prefix("BTreeMap<String, ") {
        Some(kind) => with_inner(source, format!("{name}.{field}.NAME"), kind.trim_end_matches('>')),
        None => with_inner(source, format!("{name}.{field}"), kind),
    });
    let fields = own.into_iter().map(|(field, _, said)| (field, said)).collect();
    std::iter::once(Section { name: name.clone(), about, fields }).chain(inner).collect()
}

/// The flag that sets a key, as `Config::override_with` says.
fn flag_of(source: &str, section: &str, field: &str) -> Option<String> {
    let (_, after) = source.split_once(&format!("set(&mut self.{section}.{field}, &flags."))?;
    let name: String = after.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect();
    Some(format!("--{}", name.replace('_', "-")))
}

fn render(source: &str) -> Page {
    let mut defaults = Config::default();
    defaults.access.issuers.insert("NAME".to_owned(), Default::default());
    let defaults = toml::Value::try_from(defaults).expect("the defaults are TOML");
    let mut page = Page::default();
    page.line(
        "# Configuration\n\n\
         This page is generated from the doc comments of each section in the sources by `.ci/fix`.\n\n\
         `trine node` reads its settings from four places: the defaults, a TOML file (`--config FILE` or `TRINE_CONFIG`), the\n\
         environment, and flags. A later place overrides an earlier one. The key `data_dir` of `[node]` is\n\
         `TRINE__NODE__DATA_DIR` in the environment and `--set node.data_dir=…` as a flag. Some keys also have a flag of their\n\
         own. An unknown key is an error, and the message names it.\n\n\
         Retention, replicas and the limits of tenants are [settings of the cluster](settings.md), which have their own reference.",
    );
    for Section { name, about, fields } in sections(source) {
        page.line(format_args!("\n## `[{name}]`\n\n{about}\n\n| key | default | flag | meaning |\n|---|---|---|---|"));
        let values =
            name.split('.').fold(&defaults, |table, key| &table[key]).as_table().expect("a section is a table");
        let is_section = |value: &&toml::Value| value.as_table().is_some_and(|table| !table.is_empty());
        let own = values.iter().filter(|(_, value)| !is_section(value));
        assert_eq!(own.count(), fields.len(), "fields of [{name}] that only the source or only the defaults have");
        for (field, said) in fields {
            assert!(!said.is_empty(), "{name}.{field} does not say what it means");
            let flag = flag_of(source, &name, &field).map_or(String::new(), |f| format!("`{f}`"));
            page.line(format_args!("| `{field}` | `{}` | {flag} | {} |", values[&field], cell(&said)));
        }
    }
    page
}

#[test]
fn the_document_says_what_the_structs_say() {
    let others = [include_str!("../../../bucket/src/config.rs"), include_str!("../../../api/src/identity/sections.rs")];
    let others = others.concat().replace("pub ", "pub(crate) ");
    render(&[include_str!("../config.rs"), include_str!("sections.rs"), include_str!("access.rs"), &others].concat())
        .check("config.md");
}
