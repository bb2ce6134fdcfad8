//! Credentials, TLS and proxy of an object, as the settings of an HTTP client.
use serde_json::{Value, json};

use super::context::Context;
use super::spec::{copy, is_set, list, text};
use crate::config::Invalid;

/// Adds all settings of a client that `from` has to the section `to`.
pub(super) fn add_client(context: Context<'_>, from: &Value, to: &mut Value) -> Result<(), Invalid> {
    let switches = [("followRedirects", "follow_redirects"), ("enableHttp2", "enable_http2")];
    copy(from, to, &switches);
    copy(from, to, &[("enableHTTP2", "enable_http2")]);
    add_file(context, &from["bearerTokenFile"], to, "bearer_token_file")?;
    // Charts write this selector with an empty name when they mean none.
    if is_set(&from["bearerTokenSecret"]["name"]) {
        to["bearer_token"] = context.secret(&from["bearerTokenSecret"])?.trim().into();
    }
    for part in ["username", "password"].into_iter().filter(|part| is_set(&from["basicAuth"][part])) {
        to["basic_auth"][part] = context.secret(&from["basicAuth"][part])?.into();
    }
    add_authorization(context, &from["authorization"], to)?;
    if is_set(&from["oauth2"]) {
        to["oauth2"] = oauth2(context, &from["oauth2"])?;
    }
    add_tls(context, &from["tlsConfig"], to)?;
    add_proxy(context, from, to)
}

pub(super) fn add_authorization(context: Context<'_>, from: &Value, to: &mut Value) -> Result<(), Invalid> {
    if !is_set(from) {
        return Ok(());
    }
    let mut authorization = json!({"type": text(&from["type"])});
    if is_set(&from["credentials"]) {
        authorization["credentials"] = context.secret(&from["credentials"])?.trim().into();
    }
    add_file(context, &from["credentialsFile"], &mut authorization, "credentials_file")?;
    to["authorization"] = authorization;
    Ok(())
}

pub(super) fn add_tls(context: Context<'_>, from: &Value, to: &mut Value) -> Result<(), Invalid> {
    if !is_set(from) {
        return Ok(());
    }
    let mut tls = json!({});
    copy(from, &mut tls, &[("serverName", "server_name"), ("insecureSkipVerify", "insecure_skip_verify")]);
    copy(from, &mut tls, &[("minVersion", "min_version"), ("maxVersion", "max_version")]);
    for part in ["ca", "cert"] {
        if let Some(pem) = context.secret_or_config_map(&from[part])? {
            tls[part] = pem.into();
        }
    }
    if is_set(&from["keySecret"]) {
        tls["key"] = context.secret(&from["keySecret"])?.into();
    }
    for (source, target) in [("caFile", "ca_file"), ("certFile", "cert_file"), ("keyFile", "key_file")] {
        add_file(context, &from[source], &mut tls, target)?;
    }
    to["tls_config"] = tls;
    Ok(())
}

pub(super) fn add_proxy(context: Context<'_>, from: &Value, to: &mut Value) -> Result<(), Invalid> {
    copy(from, to, &[("proxyUrl", "proxy_url"), ("noProxy", "no_proxy")]);
    copy(from, to, &[("proxyFromEnvironment", "proxy_from_environment")]);
    for (header, selectors) in from["proxyConnectHeader"].as_object().into_iter().flatten() {
        let values = list(selectors).iter().map(|selector| context.secret(selector));
        to["proxy_connect_header"][header] = values.collect::<Result<_, _>>()?;
    }
    Ok(())
}

fn oauth2(context: Context<'_>, from: &Value) -> Result<Value, Invalid> {
    let mut oauth2 = json!({
        "client_id": context.secret_or_config_map(&from["clientId"])?.unwrap_or_default(),
        "client_secret": context.secret(&from["clientSecret"])?,
    });
    copy(from, &mut oauth2, &[("tokenUrl", "token_url"), ("scopes", "scopes"), ("endpointParams", "endpoint_params")]);
    add_tls(context, &from["tlsConfig"], &mut oauth2)?;
    add_proxy(context, from, &mut oauth2)?;
    Ok(oauth2)
}

fn add_file(context: Context<'_>, path: &Value, to: &mut Value, name: &str) -> Result<(), Invalid> {
    if is_set(path) {
        context.check_file(text(path))?;
        to[name] = text(path).into();
    }
    Ok(())
}
