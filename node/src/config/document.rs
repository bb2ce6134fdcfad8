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
    let section = |(name, kind, _): (String, String, String)| {
        let (about, fields) = fields_of(source, &kind);
        Section { name, about, fields: fields.into_iter().map(|(field, _, said)| (field, said)).collect() }
    };
    sections.into_iter().map(section).collect()
}

/// The flag that sets a key, as `Config::override_with` says.
fn flag_of(source: &str, section: &str, field: &str) -> Option<String> {
    let (_, after) = source.split_once(&format!("set(&mut self.{section}.{field}, &flags."))?;
    let name: String = after.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '_').collect();
    Some(format!("--{}", name.replace('_', "-")))
}

fn render(source: &str) -> Page {
    let defaults = toml::Table::try_from(Config::default()).expect("the defaults are TOML");
    let mut page = Page::default();
    page.line(
        "# Configuration\n\n\
         This page is generated from `node/src/config/sections.rs` and `bucket/src/config.rs` by `.ci/fix`.\n\n\
         `trine node` reads its settings from four places: the defaults, a TOML file (`--config FILE` or `TRINE_CONFIG`), the\n\
         environment, and flags. A later place overrides an earlier one. The key `data_dir` of `[node]` is\n\
         `TRINE__NODE__DATA_DIR` in the environment and `--set node.data_dir=…` as a flag. Some keys also have a flag of their\n\
         own. An unknown key is an error, and the message names it.\n\n\
         Retention, replicas and the limits of tenants are [settings of the cluster](settings.md), which have their own reference.",
    );
    for Section { name, about, fields } in sections(source) {
        page.line(format_args!("\n## `[{name}]`\n\n{about}\n\n| key | default | flag | meaning |\n|---|---|---|---|"));
        let values = defaults[&name].as_table().expect("a section is a table");
        assert_eq!(values.len(), fields.len(), "fields of [{name}] that only the source or only the defaults have");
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
    let bucket = include_str!("../../../bucket/src/config.rs").replace("pub ", "pub(crate) ");
    render(&[include_str!("../config.rs"), include_str!("sections.rs"), &bucket].concat()).check("config.md");
}
