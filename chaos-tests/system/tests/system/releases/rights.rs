//! Restrictions need feature level 4, so that no node of 0.3.0 serves a restricted reader in full.
use serde_json::json;
use trine_test_kit::{binary, until};

use super::TIMEOUT;
use super::kept::{Kept, Nodes};
use super::refused::write_sample;

const CREATE: &str = r#"admin token create shop --scope read --tenant default --only {team="shop"}"#;
const POLICY: [(&str, &str); 1] = [("x-prom-label-policy", "default:%7Bteam%3D%22shop%22%7D")];

#[tokio::test]
async fn restrictions_begin_with_finalising_and_old_tokens_keep_their_rights() {
    let Some(kept) = Kept::of_third_release() else { return };
    let (old, today) = (kept.binary(), binary());
    let mut nodes = Nodes::found(&[&old, &today, &today]);
    nodes.wait_level(kept.level).await;
    let make = async |node: usize, request: serde_json::Value| {
        nodes.http(node).post("/admin/v1/tokens", &[], request.to_string().into()).await
    };
    let reader = until("a token of the old release", TIMEOUT, || async {
        make(1, json!({"name": "all", "scopes": ["read"], "tenants": ["default"]})).await.success()
    });
    let reader = format!("Bearer {}", reader.await.json()["token"].as_str().unwrap());
    for team in ["shop", "hr"] {
        assert_eq!(write_sample(&nodes.http(1), &[], &[("__name__", "m"), ("team", team)]).await, 200);
    }
    let restricted = json!({"name": "shop", "scopes": ["read"], "tenants": ["default"], "only": ["{team=\"shop\"}"]});
    assert_eq!(make(1, restricted.clone()).await.status, 400);
    let refused = make(2, restricted).await;
    assert!(refused.status == 409 && refused.text().contains("upgrade"), "{}", refused.text());

    let new = nodes.http(2);
    let teams = async |headers: &[(&str, &str)]| {
        new.get_with("/api/v1/label/team/values", &[], headers).await.json()["data"].take()
    };
    assert_eq!(teams(&POLICY).await, json!(["hr", "shop"]));
    let notifications = new.get("/api/v1/notifications", &[]).await.text();
    assert!(notifications.contains("X-Prom-Label-Policy"), "{notifications}");

    nodes.replace(1, &today).await;
    nodes.finalize(2).await;
    until("the header in force", TIMEOUT, || async {
        let seen = teams(&POLICY).await;
        if seen == json!(["shop"]) { Ok(()) } else { Err(seen.to_string()) }
    })
    .await;
    nodes.run(CREATE).unwrap();
    assert_eq!(teams(&[("authorization", &reader)]).await, json!(["hr", "shop"]));
}
