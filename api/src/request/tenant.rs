//! Whose request it is: the `X-Scope-OrgID` header, or gRPC metadata of that name.
use std::sync::Arc;

use http::HeaderMap;
pub use trine_protocol::tenant::{TENANT_DEFAULT, TENANT_HEADER, TENANT_OWN};

use crate::error::ApiError;

/// The tenant of a request whose equal headers have been merged. Headers are the same for HTTP and gRPC.
pub fn tenant_of(headers: &HeaderMap, require_tenant: bool) -> Result<Arc<str>, ApiError> {
    let mut values = headers.get_all(TENANT_HEADER).iter();
    let (first, None) = (values.next(), values.next()) else {
        let reason = "multiple org IDs present: the header X-Scope-OrgID has different values; send one";
        return Err(ApiError::BadTenant(reason.to_owned()));
    };
    let Some(value) = first.filter(|value| !value.is_empty()) else {
        return if require_tenant { Err(ApiError::NoTenant) } else { Ok(Arc::from(TENANT_DEFAULT)) };
    };
    let name = value.to_str().map_err(|_| ApiError::BadTenant("tenant ID is not ASCII".to_owned()))?;
    check_name(name)?;
    Ok(Arc::from(name))
}

/// Most tenants that a request may name.
const TENANTS_MAX: usize = 64;
/// Operations that read data of several tenants at once.
const SEVERAL: [&str; 34] = [
    "links",
    "loki_detected_fields",
    "loki_detected_labels",
    "loki_index_shards",
    "loki_index_stats",
    "loki_label_values",
    "loki_labels",
    "loki_patterns",
    "loki_query",
    "loki_query_legacy",
    "loki_query_range",
    "loki_series",
    "loki_volume",
    "loki_volume_range",
    "mcp",
    "prom_exemplars",
    "prom_federate",
    "prom_label_values",
    "prom_labels",
    "prom_metadata",
    "prom_query",
    "prom_query_range",
    "prom_series",
    "remote_read",
    "prom_search",
    "tempo_metrics",
    "tempo_metrics_instant",
    "tempo_search",
    "tempo_tag_values",
    "tempo_tag_values_v2",
    "tempo_tags",
    "tempo_tags_v2",
    "tempo_trace",
    "tempo_trace_v2",
];

/// The tenant of a request, or several as `a|b` where an operation takes them.
pub(crate) fn tenants_of(headers: &HeaderMap, require_tenant: bool, operation: &str) -> Result<Arc<str>, ApiError> {
    let mut values = headers.get_all(TENANT_HEADER).iter();
    let (Some(value), None) = (values.next().and_then(|value| value.to_str().ok()), values.next()) else {
        return tenant_of(headers, require_tenant);
    };
    if !value.contains('|') || !SEVERAL.contains(&operation) {
        return tenant_of(headers, require_tenant);
    }
    let names: Vec<&str> = value.split('|').collect();
    if names.len() > TENANTS_MAX {
        let reason = format!("{} org IDs present: a request may name {TENANTS_MAX}", names.len());
        return Err(ApiError::BadTenant(reason));
    }
    for (at, name) in names.iter().enumerate() {
        if name.is_empty() {
            return Err(ApiError::BadTenant(format!("tenant ID '{value}' has an empty name between two |")));
        }
        check_name(name)?;
        if names[..at].contains(name) {
            return Err(ApiError::BadTenant(format!("tenant ID '{value}' names '{name}' twice")));
        }
    }
    Ok(Arc::from(value))
}

/// Refuses a text that is not the name of one tenant.
pub fn check_name(name: &str) -> Result<(), ApiError> {
    trine_store::model::tenant::check_name(name).map_err(|error| ApiError::BadTenant(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_header_names_the_tenant() {
        let of = |value: Option<&str>, required| {
            let mut headers = HeaderMap::new();
            if let Some(v) = value {
                headers.insert(TENANT_HEADER, v.parse().unwrap());
            }
            tenant_of(&headers, required).map(|t| t.to_string()).map_err(|e| e.to_string())
        };
        assert_eq!(of(None, false).unwrap(), "default");
        assert_eq!(of(None, true).unwrap_err(), "no org id: name the tenant in the header X-Scope-OrgID");
        assert_eq!(of(Some("team-a.x_(1)*'!"), true).unwrap(), "team-a.x_(1)*'!");
        for bad in ["a|b", "a/b", "..", "a b", &"x".repeat(151)] {
            assert!(of(Some(bad), false).is_err(), "{bad}");
        }
        let mut twice = HeaderMap::new();
        for name in ["", "a"] {
            twice.append(TENANT_HEADER, name.parse().unwrap());
        }
        for refused in [tenant_of(&twice, false), tenants_of(&twice, false, "prom_query")] {
            assert!(refused.unwrap_err().to_string().contains("multiple org IDs present"));
        }
    }

    #[test]
    fn reads_may_name_several_tenants() {
        let of = |value: &str, operation| {
            let headers =
                HeaderMap::from_iter([(http::HeaderName::from_static(TENANT_HEADER), value.parse().unwrap())]);
            tenants_of(&headers, false, operation).map(|tenants| tenants.to_string()).map_err(|e| e.to_string())
        };
        assert_eq!(of("a|b", "prom_query").unwrap(), "a|b");
        let many = (0..1000).map(|n| n.to_string()).collect::<Vec<_>>().join("|");
        for (value, operation, part) in [
            ("a||b", "prom_query", "empty name"),
            ("a|", "prom_query", "empty name"),
            ("a|b|a", "prom_query", "names 'a' twice"),
            ("a|b/c", "prom_query", "unsupported character"),
            (&many, "prom_query", "1000 org IDs"),
            ("a|b", "remote_write", "takes one tenant"),
        ] {
            let refusal = of(value, operation).unwrap_err();
            assert!(refusal.contains(part), "{refusal}");
        }
    }
}
