//! Credentials in all their forms, and the rules of routes.
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use futures::FutureExt;
use http::header::{AUTHORIZATION, COOKIE};

use super::identify::Lookup;
use super::*;
use crate::credentials::{Right, hash_of, new_token};
use crate::identity::Issuers;

fn table() -> AccessTable {
    let holder = |name: &str, scopes, tenants: &[&str], ends_ms| {
        let tenants = tenants.iter().map(|tenant| (*tenant).to_owned()).collect();
        Holder::new(name, Right { scopes, tenants, only: None }, ends_ms)
    };
    let holders = [
        ("one", holder("one", 3, &["a"], i64::MAX)),
        ("team", holder("team", 1, &["team-*", "b"], i64::MAX)),
        ("all", holder("all", 3, &["*"], i64::MAX)),
        ("admin", holder("admin", 4, &[], i64::MAX)),
        ("old", holder("old", 7, &["*"], 50)),
    ];
    let holders = holders.into_iter().map(|(value, holder)| (hash_of(value), holder)).collect();
    let certified = [("host.example".to_owned(), holder("host.example", 1, &["c"], i64::MAX))].into();
    AccessTable { mode: AccessMode::Required, holders, certified, ..AccessTable::default() }
}

fn admit(rule: Rule, headers: &mut HeaderMap, certified: Option<&CertifiedNames>) -> Result<Holder, ApiError> {
    let lookup = Lookup { table: &table(), issuers: &Issuers::default(), now_ms: 100 };
    let holder = lookup.find(headers, certified).now_or_never().unwrap()?;
    check::admit(&holder, rule, headers, 100, false).map(|()| holder)
}

/// The tenant's header afterwards, or the refusal.
fn asked(rule: Rule, headers: &[(&str, &str)]) -> Result<String, String> {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        map.append(http::HeaderName::try_from(*name).unwrap(), value.parse().unwrap());
    }
    match admit(rule, &mut map, None) {
        Ok(_) => Ok(map.get(TENANT_HEADER).map_or("", |value| value.to_str().unwrap()).to_owned()),
        Err(refusal) => Err(format!("{} {refusal}", refusal.status(Family::Loki).as_u16())),
    }
}

#[test]
fn credentials_come_in_several_forms() {
    let basic = |text: &str| format!("Basic {}", BASE64_STANDARD.encode(text));
    let authorization = AUTHORIZATION.as_str();
    for value in ["Bearer one", "bearer  one ", &basic("any:one"), &basic(":one")] {
        assert_eq!(asked(Rule::Read, &[(authorization, value)]).unwrap(), "a", "{value}");
    }
    assert_eq!(asked(Rule::Read, &[(COOKIE.as_str(), "x=y; trine_token=one")]).unwrap(), "a");
    let long = format!("Bearer {}", "x".repeat(1 << 20));
    for (values, part) in [
        (&[][..], "no credentials"),
        (&["Bearer one", "Bearer all"], "several Authorization headers"),
        (&["Basic !"], "not base64"),
        (&[&basic("one")], "no colon"),
        (&["Bearer"], "neither a Bearer token"),
        (&["Digest x"], "neither a Bearer token"),
        (&[&long], "longer than any token"),
        (&["Bearer none"], "not known"),
        (&["Bearer old"], "has expired"),
    ] {
        let headers: Vec<_> = values.iter().map(|value| (authorization, *value)).collect();
        let refusal = asked(Rule::Read, &headers).unwrap_err();
        assert!(refusal.starts_with("401 ") && refusal.contains(part), "{refusal}");
    }
}

#[test]
fn the_cookie_counts_beside_credentials_that_are_for_a_proxy() {
    let with = |authorization: &str, cookie: &str| {
        asked(
            Rule::Read,
            &[(AUTHORIZATION.as_str(), authorization), (COOKIE.as_str(), &format!("trine_token={cookie}"))],
        )
    };
    let basic = format!("Basic {}", BASE64_STANDARD.encode("ada:trine_password"));
    for value in [basic.as_str(), "Bearer of-a-proxy", &format!("Bearer {}", "x".repeat(4000)), "Negotiate x", ""] {
        assert_eq!(with(value, "one").as_deref(), Ok("a"), "{value}");
        assert!(with(value, "none").unwrap_err().contains("not known"), "{value}");
        assert!(with(value, "old").unwrap_err().contains("has expired"), "{value}");
    }
    // A token comes first, even one that has expired or been revoked.
    for (token, part) in [("admin", "scope read"), ("old", "has expired"), (new_token().as_str(), "not known")] {
        assert!(with(&format!("Bearer {token}"), "one").unwrap_err().contains(part), "{token}");
    }
}

#[test]
fn scopes_and_tenants_bound_a_token() {
    let with = |token: &str, rule, tenant: &str| {
        let bearer = format!("Bearer {token}");
        let mut headers = vec![(AUTHORIZATION.as_str(), bearer.as_str())];
        headers.extend((!tenant.is_empty()).then_some((TENANT_HEADER, tenant)));
        asked(rule, &headers)
    };
    for (token, rule, tenant) in [
        ("one", Rule::Write, "a"),
        ("team", Rule::Read, "team-x"),
        ("team", Rule::Read, "team-x|b"),
        ("all", Rule::Write, ""),
        ("all", Rule::AllTenants, ""),
        ("admin", Rule::AllTenants, ""),
        ("admin", Rule::Admin, ""),
    ] {
        assert_eq!(with(token, rule, tenant).as_deref(), Ok(tenant), "{token}");
    }
    for (token, rule, tenant, refusal) in [
        ("one", Rule::Read, "b", "403 the token \"one\" is not for the tenant \"b\""),
        ("one", Rule::Read, "a|b", "403 the token \"one\" is not for the tenant \"b\""),
        ("team", Rule::Write, "b", "403 the token \"team\" does not have the scope write"),
        ("team", Rule::Read, "", "401 no org id"),
        ("one", Rule::Admin, "", "403"),
        ("one", Rule::AllTenants, "", "403"),
        ("admin", Rule::Read, "a", "403"),
    ] {
        let found = with(token, rule, tenant).unwrap_err();
        assert!(found.starts_with(refusal), "{found}");
    }
}

#[test]
fn a_path_without_a_rule_is_for_admins() {
    let rule = |path| rule_of(path, &Method::POST);
    assert_eq!(rule("/of/later"), Rule::Admin);
    assert_eq!(rule("/prometheus/api/v1/query"), Rule::Read);
    assert_eq!(rule("/prometheus/api/v1/admin/tsdb/snapshot"), Rule::Admin);
    assert_eq!(rule("/prometheusapi"), Rule::Admin);
    assert_eq!([rule("/api/prom/api/v1/query"), rule("/api/prom/query")], [Rule::Read; 2]);
    assert_eq!([rule("/api/prom/api/v1/admin/tsdb/snapshot"), rule("/api/prom/of/later")], [Rule::Admin; 2]);
    assert_eq!((rule("/loki/api/v1/rules/n"), rule_of("/rules", &Method::GET)), (Rule::Rules, Rule::ReadRules));
    assert_eq!([rule("/loki/api/v1/delete"), rule("/prometheus/api/v1/admin/tsdb/delete_series")], [Rule::Delete; 2]);
    assert_eq!(rule_of("/api/v1/write", &Method::OPTIONS), Rule::Open);
    assert_eq!(rule_of("/tempopb.StreamingQuerier/Search", &Method::OPTIONS), Rule::Read);
}

#[test]
fn other_sites_change_nothing() {
    let is_of_other_site = |request: &Request| {
        is_change(request.uri().path(), request.method()) && has_other_origin(request.headers(), request.uri())
    };
    let is_refused = |method: Method, path: &str, site: &str| {
        let request = Request::builder().method(method).uri(path).header("sec-fetch-site", site);
        is_of_other_site(&request.body(axum::body::Body::empty()).unwrap())
    };
    assert!(is_refused(Method::POST, "/admin/v1/flush", "cross-site"));
    assert!(is_refused(Method::DELETE, "/loki/api/v1/rules/a", "cross-site"));
    assert!(!is_refused(Method::POST, "/admin/v1/flush", "same-origin"));
    assert!(is_refused(Method::POST, "/admin/v1/flush", "same-site"));
    for (origin, expected) in [("http://trine:9090", false), ("http://other:9090", true), ("null", true)] {
        let request = Request::post("/admin/v1/flush").header("host", "trine:9090").header("origin", origin);
        assert_eq!(is_of_other_site(&request.body(axum::body::Body::empty()).unwrap()), expected, "{origin}");
    }
    // Exporters of browsers are on other sites, and queries change nothing.
    for path in ["/v1/traces", "/loki/api/v1/push", "/api/v1/query"] {
        assert!(!is_refused(Method::POST, path, "cross-site"), "{path}");
    }
}

#[test]
fn a_certificate_stands_for_the_token_of_its_name() {
    let names = CertifiedNames(["other".to_owned(), "host.example".to_owned()].into());
    let mut headers = HeaderMap::new();
    let holder = admit(Rule::Read, &mut headers, Some(&names)).unwrap();
    assert_eq!((&*holder.name, headers[TENANT_HEADER].to_str().unwrap()), ("host.example", "c"));
    headers.insert(AUTHORIZATION, "Bearer none".parse().unwrap());
    assert!(admit(Rule::Read, &mut headers, Some(&names)).is_err(), "a token comes first");
}

#[test]
fn records_keep_the_beginning_of_long_texts() {
    let long = "a".repeat(60_000);
    let request = Request::builder().uri(format!("/{long}")).header(TENANT_HEADER, &long);
    let (parts, ()) = request.body(()).unwrap().into_parts();
    let record = recorded(None, &parts, 0);
    assert!(record.action.len() + record.tenant.len() < 1000);
    let refused = described(&parts, &ApiError::Forbidden(long));
    assert!(refused.path.len() + refused.tenant.len() + refused.reason.len() < 1000);
}
