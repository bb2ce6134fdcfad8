//! Grafana's provisioning files, in a folder or in ConfigMaps.
use std::path::Path;

use serde_json::{Value as Json, json};
use trine_protocol::tenant::TENANT_DEFAULT;

use super::dashboards::Dashboard;
use super::sources::{self, Connection, Tenant};
use crate::error::{Error, io};
use crate::out;

const HEADING: &str = "# Written by `trine grafana`. A new run replaces this file.\n";

/// Writes the files below `dir`, which Grafana sees at `mounted_at`.
pub(super) fn write_folder(
    dir: &Path,
    mounted_at: Option<&Path>,
    tenants: &[Tenant],
    connection: &Connection<'_>,
    dashboards: &[Dashboard],
) -> Result<(), Error> {
    let mut sources = data_sources(tenants, connection);
    if !has_other_default(&dir.join("datasources")) {
        sources["datasources"][0]["isDefault"] = true.into();
    }
    let seen_at = std::path::absolute(mounted_at.unwrap_or(dir)).map_err(io(format!("find {}", dir.display())))?;
    let path = seen_at.join("dashboards/trine").to_string_lossy().replace('$', "$$");
    let provider = json!({"name": "trine", "folder": "Trine", "type": "file", "options": {"path": path}});
    write(&dir.join("datasources/trine.yaml"), &yaml(&sources)?)?;
    write(&dir.join("dashboards/trine.yaml"), &yaml(&json!({"apiVersion": 1, "providers": [provider]}))?)?;
    for Dashboard { name, document } in dashboards {
        write(&dir.join(format!("dashboards/trine/{name}.json")), &format!("{document:#}\n"))?;
    }
    let (sources, dashboards, dir) = (3 * tenants.len(), dashboards.len(), dir.display());
    out::line(format_args!(
        "Wrote {sources} data sources and {dashboards} dashboards to {dir}. Restart Grafana to load them."
    ))
}

/// Whether another file may name a default data source. Grafana refuses to start with two.
fn has_other_default(dir: &Path) -> bool {
    let others = std::fs::read_dir(dir).into_iter().flatten().flatten().filter(|file| file.file_name() != "trine.yaml");
    let is_default = |line: &str| line.contains("isDefault") && !line.trim_start().starts_with('#');
    others.filter_map(|file| std::fs::read_to_string(file.path()).ok()).any(|text| text.lines().any(is_default))
}

/// Replaces a file at once, because Grafana reads the dashboards again every few seconds.
fn write(path: &Path, text: &str) -> Result<(), Error> {
    let partial = path.with_extension("partial");
    let written = path.parent().map_or(Ok(()), std::fs::create_dir_all).and_then(|()| std::fs::write(&partial, text));
    written.and_then(|()| std::fs::rename(&partial, path)).map_err(io(format!("write {}", path.display())))
}

/// Two ConfigMaps for `kubectl apply`. No data source is the default, because a Grafana with a sidecar usually has one.
pub(super) fn config_maps(
    namespace: Option<&str>,
    tenants: &[Tenant],
    connection: &Connection<'_>,
    dashboards: &[Dashboard],
) -> Result<String, Error> {
    let config_map = |name: &str, label: &str, data: Json| {
        let mut metadata = json!({"name": name, "labels": {label: "1"}});
        if let Some(namespace) = namespace {
            metadata["namespace"] = namespace.into();
        }
        yaml(&json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}))
    };
    let sources = json!({"trine.yaml": yaml(&data_sources(tenants, connection))?});
    let file = |Dashboard { name, document }: &Dashboard| (format!("trine-{name}.json"), format!("{document:#}\n"));
    let sources = config_map("trine-datasources", "grafana_datasource", sources)?;
    let dashboards = config_map("trine-dashboards", "grafana_dashboard", dashboards.iter().map(file).collect())?;
    Ok(format!("{sources}---\n{dashboards}"))
}

fn data_sources(tenants: &[Tenant], connection: &Connection<'_>) -> Json {
    let mut all = Vec::new();
    for tenant in tenants {
        for mut source in sources::of_tenant(tenant, connection) {
            // Grafana puts its environment in place of each `$` that is not doubled. Only the references below want that.
            double_dollars(&mut source);
            source["url"] = connection.url.into();
            if let Some(variable) = connection.token_variable {
                sources::refer_to_token(&mut source, variable);
            }
            if let Some(variable) = connection.tenant_variable.filter(|_| tenant.name == TENANT_DEFAULT) {
                source["secureJsonData"]["httpHeaderValue1"] = format!("${variable}").into();
            }
            all.push(source);
        }
    }
    // With `prune`, Grafana removes the data sources that a later run leaves out.
    json!({"apiVersion": 1, "prune": true, "datasources": all})
}

fn double_dollars(value: &mut Json) {
    match value {
        Json::String(text) => *text = text.replace('$', "$$"),
        Json::Array(items) => items.iter_mut().for_each(double_dollars),
        Json::Object(fields) => fields.values_mut().for_each(double_dollars),
        Json::Null | Json::Bool(_) | Json::Number(_) => {}
    }
}

fn yaml(document: &Json) -> Result<String, Error> {
    let text = serde_saphyr::to_string(document).map_err(|error| Error::Grafana(format!("write YAML: {error}")))?;
    Ok(format!("{HEADING}{text}"))
}

#[cfg(test)]
mod tests {
    use super::super::link;
    use super::*;

    const CONNECTION: Connection<'static> =
        Connection { url: "$URL", token_variable: None, tenant_variable: None, forwards_identity: false };

    #[test]
    fn names_of_tenants_stay_text_in_yaml() {
        let names = ["007", "true", "no", "null", "1e3", "*a", "!a", "'a'", "-"];
        let tenants = names.map(|name| Tenant { name: name.to_owned(), ways: link::usual(), scrape_s: 15 });
        let document = data_sources(&tenants, &CONNECTION);
        assert_eq!(serde_saphyr::from_str::<Json>(&yaml(&document).unwrap()).unwrap(), document);
    }

    #[test]
    fn a_grafana_keeps_its_default_data_source() {
        let dir = tempfile::tempdir().unwrap();
        let is_default = || {
            let tenants = [Tenant { name: TENANT_DEFAULT.to_owned(), ways: Vec::new(), scrape_s: 15 }];
            write_folder(dir.path(), None, &tenants, &CONNECTION, &[]).unwrap();
            std::fs::read_to_string(dir.path().join("datasources/trine.yaml")).unwrap().contains("isDefault")
        };
        assert!(is_default() && is_default());
        std::fs::write(dir.path().join("datasources/own.yaml"), "datasources:\n  - isDefault: true\n").unwrap();
        assert!(!is_default());
    }
}
