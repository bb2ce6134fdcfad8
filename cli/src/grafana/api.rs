//! Stores data sources, correlations and dashboards through Grafana's HTTP API. A second run replaces those of the first.
use reqwest::{Method, StatusCode};
use serde_json::{Value as Json, json};

use super::PATIENCE;
use super::dashboards::Dashboard;
use super::sources::{self, Connection, OUR_CORRELATION, Tenant};
use crate::client::{Client, Failure};
use crate::error::{Error, io};
use crate::grafana::GrafanaFlags;
use crate::out;

/// Environment variable with Grafana's token itself.
const TOKEN: &str = "GRAFANA_TOKEN";
const FOLDER_UID: &str = "trine";
const PERMISSIONS: &str = "datasources:read, datasources:create, datasources:write, folders:create, dashboards:create and \
                           dashboards:write";

pub(super) struct Grafana {
    client: Client,
    token: Option<String>,
}

impl Grafana {
    /// Checks that Grafana answers and takes the token, before the links are tried.
    pub(super) async fn connect(url: &str, flags: &GrafanaFlags) -> Result<Self, Error> {
        let token = match &flags.grafana_token_file {
            Some(file) => Some(std::fs::read_to_string(file).map_err(io(format!("read {}", file.display())))?),
            None => std::env::var(TOKEN).ok(),
        };
        let token = token.map(|token| token.trim().to_owned()).filter(|token| !token.is_empty());
        let client = Client::of_other_server("--grafana-url", url, PATIENCE)?;
        let grafana = Self { client, token };
        grafana.call(Method::GET, "/api/datasources", None, "datasources:read", &[]).await?;
        Ok(grafana)
    }

    pub(super) async fn store(
        &self,
        tenants: &[Tenant],
        connection: &Connection<'_>,
        dashboards: &[Dashboard],
    ) -> Result<(), Error> {
        let mut all: Vec<Json> = tenants.iter().flat_map(|tenant| sources::of_tenant(tenant, connection)).collect();
        let take = |source: &mut Json| source.as_object_mut().and_then(|fields| fields.remove("correlations"));
        let correlations: Vec<Json> = all.iter_mut().map(|source| take(source).unwrap_or_default()).collect();
        for source in &all {
            self.store_source(source).await?;
        }
        // Correlations come second, because Grafana refuses one whose target does not exist.
        for (source, correlations) in all.iter().zip(correlations) {
            self.replace_correlations(source, &correlations).await?;
        }
        // Releases of Grafana differ in their status for a folder that exists.
        let folder = json!({"uid": FOLDER_UID, "title": "Trine"});
        let exists = [StatusCode::CONFLICT, StatusCode::PRECONDITION_FAILED];
        self.call(Method::POST, "/api/folders", Some(&folder), "folders:create", &exists).await?;
        for dashboard in dashboards {
            let body = json!({"dashboard": dashboard.document, "folderUid": FOLDER_UID, "overwrite": true});
            self.call(Method::POST, "/api/dashboards/db", Some(&body), "dashboards:create and dashboards:write", &[])
                .await?;
        }
        if connection.token_variable.is_some() {
            out::note(
                "The cluster requires tokens, and Grafana's API takes no reference to one. Enter a token of the scope `read` \
                 as the password of each new data source. Later runs keep it.",
            )?;
        }
        if connection.has_bearer() {
            out::note(
                "The data sources of traces use no password without TLS, also if they had one before. Enter `Bearer TOKEN` as \
                 the value of their HTTP header Authorization.",
            )?;
        }
        out::line(format_args!(
            "Stored {} data sources and {} dashboards in {}",
            all.len(),
            dashboards.len(),
            self.client.url
        ))
    }

    async fn store_source(&self, source: &Json) -> Result<(), Error> {
        let path = path_of(source);
        match self.call(Method::GET, &path, None, "datasources:read", &[StatusCode::NOT_FOUND]).await? {
            None => {
                self.call(Method::POST, "/api/datasources", Some(source), "datasources:create", &[]).await.map(drop)
            }
            Some(stored) if stored["readOnly"] == true => Err(Error::Grafana(format!(
                "Grafana has the data source {} from a provisioning file, so its API cannot change it; use --dir or \
                 --configmaps, or remove that file",
                source["name"]
            ))),
            Some(stored) => {
                let mut source = source.clone();
                source["isDefault"] = (stored["isDefault"] == true).into();
                self.call(Method::PUT, &path, Some(&source), "datasources:write", &[]).await.map(drop)
            }
        }
    }

    async fn replace_correlations(&self, source: &Json, wanted: &Json) -> Result<(), Error> {
        let path = format!("{}/correlations", path_of(source));
        let stored = self.call(Method::GET, &path, None, "datasources:read", &[StatusCode::NOT_FOUND]).await?;
        let stored = stored.iter().filter_map(Json::as_array).flatten();
        let is_uid = |uid: &&str| uid.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        let ours = stored.filter(|correlation| correlation["description"] == OUR_CORRELATION);
        for uid in ours.filter_map(|correlation| correlation["uid"].as_str()).filter(is_uid) {
            self.call(Method::DELETE, &format!("{path}/{uid}"), None, "datasources:write", &[]).await?;
        }
        for correlation in wanted.as_array().into_iter().flatten() {
            // The API wants the type here, too. Provisioning files must not have it here.
            let mut correlation = correlation.clone();
            correlation["type"] = "query".into();
            self.call(Method::POST, &path, Some(&correlation), "datasources:write", &[]).await?;
        }
        Ok(())
    }

    /// Sends a request that needs `permission`. Returns `None` for an `expected` status.
    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Json>,
        permission: &str,
        expected: &[StatusCode],
    ) -> Result<Option<Json>, Error> {
        let mut request = self.client.request(method.clone(), path);
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        match self.client.send(request).await.and_then(|answer| answer.json()) {
            Ok(answer) => Ok(Some(answer)),
            Err(failure) if expected.iter().any(|status| failure.has_status(*status)) => Ok(None),
            Err(failure) => Err(Error::Grafana(format!("{}{method} {path}: {failure}", advice(&failure, permission)))),
        }
    }
}

fn path_of(source: &Json) -> String {
    format!("/api/datasources/uid/{}", source["uid"].as_str().unwrap_or_default())
}

/// The way out of a refusal. Empty for other failures.
fn advice(failure: &Failure, permission: &str) -> String {
    if failure.has_status(StatusCode::FORBIDDEN) {
        format!("the token for Grafana lacks the permission {permission}; give its service account the role Admin.\n")
    } else if failure.has_status(StatusCode::UNAUTHORIZED) {
        format!(
            "Grafana does not accept the token. Give a valid one with --grafana-token-file or {TOKEN}. Its service account \
             needs {PERMISSIONS}, as the role Admin has them.\n"
        )
    } else {
        String::new()
    }
}
