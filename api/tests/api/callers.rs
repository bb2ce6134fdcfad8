//! Every route with restricted tokens, label policies, JWTs and logins.
use std::sync::Arc;

use http::Method;
use serde_json::json;
use trine_api::access::{Restricts, Rule, restricts_of, rule_of};
use trine_api::backend::{Identity, Login};
use trine_api::credentials::{AccessMode, AccessTable, Holder, Right, hash_of, parse_only};

use crate::access::{asked_with, paths};
use crate::client::{Client, NOW_S};
use crate::issuer::{Key, grant, trusting, with_grants};

const POLICY: &str = "x-prom-label-policy";
const SHOP: &str = "a:%7Bteam%3D%22shop%22%7D";

fn bearer(value: &str) -> (&'static str, String) {
    ("authorization", format!("Bearer {value}"))
}

fn cookie(group: &str) -> (&'static str, String) {
    ("cookie", format!("trine_token=trine_login_1_{NOW_S}_{group}"))
}

/// Adds the token and the group `shop`, which are restricted, and a login for each group.
fn table() -> AccessTable {
    let (mut table, mut shop) = (with_grants(), grant(&[("groups", "shop")], 1));
    shop.right = Right { only: Some(parse_only(&[r#"{team="shop"}"#.to_owned()]).unwrap().into()), ..shop.right };
    table.holders.insert(hash_of("shop"), Holder::new("shop", shop.right.clone(), i64::MAX));
    table.grants = table.grants.iter().cloned().chain([shop]).collect();
    let login = |group: &str, ends_ms| {
        let claims = group.split('+').map(|group| ("groups".to_owned(), group.replace("ended", "read"))).collect();
        let issuer = "company".to_owned();
        let identity = Arc::new(Identity { issuer, subject: "u1".to_owned(), name: "user".to_owned(), claims });
        (hash_of(group), Login { hash: hash_of(group), identity, ends_ms })
    };
    let logins = ["read", "shop", "admin", "delete", "shop+delete"].map(|group| login(group, i64::MAX));
    AccessTable { logins: Arc::new(logins.into_iter().chain([login("ended", 1)]).collect()), login_changes: 1, ..table }
}

#[test]
fn each_route_has_a_decision_about_restricted_callers() {
    let undecided = Vec::from_iter(paths().into_iter().filter(|path| restricts_of(path) == Restricts::Undecided));
    assert!(undecided.is_empty(), "add a row to api/src/access/rules.rs for each of {undecided:?}");
}

#[tokio::test]
async fn each_route_gives_each_kind_of_caller_its_rights() {
    let key = Key::new("k");
    let (client, _) = trusting(&key);
    client.api.set_access(table());
    let jwt = |group: &str| key.jwt(json!({"groups": [group]}));
    let [reader, shop, agent, ruler] = ["read", "shop", "ingest", "rules"].map(jwt);
    let mixed = key.jwt(json!({"groups": ["shop", "write"]}));
    let too_strong = key.jwt(json!({"groups": ["admin", "delete", "ingest"]}));
    for path in paths().iter().filter(|path| !path.ends_with("/live")) {
        for method in [Method::GET, Method::POST, Method::DELETE, Method::PUT] {
            let rule = rule_of(path, &method);
            if matches!(rule, Rule::Open | Rule::AnyToken) {
                continue;
            }
            let reads = matches!(rule, Rule::Read | Rule::ReadRules);
            let reads_some = reads && matches!(restricts_of(path), Restricts::Filtered | Restricts::Allowed);
            let changes_views = rule == Rule::Rules && restricts_of(path) == Restricts::Allowed;
            let writes = matches!(rule, Rule::Write | Rule::Export);
            for (name, headers, is_right) in [
                ("restricted token", vec![bearer("shop")], reads_some),
                ("policy", vec![bearer("reader"), (POLICY, SHOP.to_owned())], reads_some),
                ("policy of another tenant", vec![bearer("reader"), (POLICY, format!("b{SHOP}"))], reads),
                ("agent with a policy", vec![bearer("agent"), (POLICY, SHOP.to_owned())], writes),
                ("JWT", vec![bearer(&reader)], reads),
                ("restricted JWT", vec![bearer(&shop)], reads_some),
                ("restricted ID token", vec![bearer("proxy"), ("x-id-token", shop.clone())], reads_some),
                ("restricted JWT that also writes", vec![bearer(&mixed)], reads_some || writes || changes_views),
                ("restricted login that also deletes", vec![cookie("shop+delete")], reads_some),
                ("agent's JWT", vec![bearer(&agent)], writes),
                ("ruler's JWT", vec![bearer(&ruler)], matches!(rule, Rule::Rules | Rule::ReadRules)),
                ("admin's JWT", vec![bearer(&too_strong)], writes),
                // Routes of OTLP never read cookies.
                ("login", vec![bearer(cookie("read").1.trim_start_matches("trine_token="))], reads),
                ("restricted login", vec![cookie("shop")], reads_some),
                ("admin's login", vec![cookie("admin")], matches!(rule, Rule::Admin | Rule::AllTenants | Rule::Delete)),
                ("deleter's login", vec![cookie("delete")], rule == Rule::Delete),
            ] {
                let status = asked_with(&client.router, &method, path, &headers).await;
                let what = format!("{method} {path} with {name}: {status}");
                match is_right {
                    // Some of these also need the right to read.
                    true if rule == Rule::Admin => assert_ne!(status, 401, "{what}"),
                    true => assert!(!matches!(status, 401 | 403), "{what}"),
                    false if writes && headers[0].0 == "cookie" => assert!(matches!(status, 401 | 403), "{what}"),
                    false => assert_eq!(status, 403, "{what}"),
                }
            }
            for ended in ["ended", "unknown"] {
                assert_eq!(asked_with(&client.router, &method, path, &[cookie(ended)]).await, 401, "{method} {path}");
            }
        }
    }
}

#[tokio::test]
async fn a_policy_counts_in_every_mode_and_a_malformed_one_is_refused() {
    let client = Client::new();
    for mode in [AccessMode::Off, AccessMode::Observe, AccessMode::Required] {
        client.api.set_access(AccessTable { mode, ..table() });
        for (path, policy, status) in [
            ("/api/v1/labels", SHOP, 200),
            ("/api/v1/rules", SHOP, 403),
            ("/admin/v1/cardinality?tenant=a", SHOP, 403),
            ("/api/v1/labels", "a:%7Bteam", 400),
            ("/loki/api/v1/labels", "%7Bteam%3D%22shop%22%7D", 400),
        ] {
            let headers = [bearer("proxy"), (POLICY, policy.to_owned())];
            assert_eq!(asked_with(&client.router, &Method::GET, path, &headers).await, status, "{mode:?} {path}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_that_lacks_a_new_login_waits_for_it_and_then_asks_to_retry() {
    let (client, _) = trusting(&Key::new("k"));
    let headers = [cookie("read")];
    let ask = || asked_with(&client.router, &Method::GET, "/api/v1/labels", &headers);
    assert_eq!(ask().await, 503);
    let (status, ()) = tokio::join!(biased; ask(), async { client.api.set_access(table()) });
    assert_eq!(status, 200);
}

#[tokio::test]
async fn a_page_of_another_site_cannot_end_a_login() {
    let (client, _) = trusting(&Key::new("k"));
    client.api.set_access(table());
    for (origin, status) in [("https://other.example.org", 403), ("https://trine.example.org", 204)] {
        let headers = [cookie("read"), ("host", "trine.example.org".to_owned()), ("origin", origin.to_owned())];
        assert_eq!(asked_with(&client.router, &Method::POST, "/logout", &headers).await, status);
    }
}
