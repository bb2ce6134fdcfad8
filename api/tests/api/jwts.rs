//! JWTs of clients: refusals, keys that change or are not available, claims, and Grafana's forwarded identity.
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde_json::json;
use tokio::time::advance;
use trine_api::credentials::AccessTable;

use crate::client::Client;
use crate::issuer::{Key, grant, now_s, trusting, with_grants};

const LABELS: &str = "/api/v1/labels";

async fn read(client: &Client, jwt: &str) -> (u16, String) {
    let answer = client.get_with(LABELS, &[("authorization", &format!("Bearer {jwt}"))]).await;
    let text = answer.text();
    assert!(jwt.split('.').all(|part| part.len() < 10 || !text.contains(part)), "{text}");
    (answer.status.as_u16(), text)
}

#[tokio::test]
async fn a_refusal_has_its_reason_but_never_the_jwt() {
    let key = Key::new("k1");
    let (client, _) = trusting(&key);
    let mut records = client.api.audit().unwrap();
    let with_algorithm = |name: &str| key.jwt_with(&json!({"alg": name, "kid": "k1"}), json!({}));
    let stranger = Key::new("k1");
    let groups = Vec::from_iter((0..200).map(|n| format!("{n:036}")).chain(["read".to_owned()]));
    for (jwt, status, reason) in [
        (key.jwt(json!({})), 200, ""),
        (key.jwt(json!({"aud": ["other", "trine"], "groups": groups})), 200, ""),
        (key.jwt(json!({"exp": now_s() - 30, "nbf": now_s() + 30})), 200, ""),
        (key.jwt_with(&json!({"alg": "ES256"}), json!({})), 200, ""),
        (key.jwt(json!({"exp": now_s() - 90})), 401, "has expired"),
        (key.jwt(json!({"nbf": now_s() + 600})), 401, "not valid yet"),
        (key.jwt(json!({"aud": "other"})), 401, "another audience"),
        (key.jwt(json!({"iss": "https://other.example.org"})), 401, "not the url of an issuer"),
        (key.jwt(json!({"iss": null})), 401, "lacks the claim iss"),
        (key.jwt(json!({"aud": null})), 401, "lacks the claim aud"),
        (key.jwt(json!({"sub": null})), 401, "lacks the claim sub"),
        (key.jwt(json!({"exp": null})), 401, "lacks the claim exp"),
        (key.jwt(json!({"sub": "s".repeat(300)})), 401, "1 to 255 bytes"),
        (key.jwt(json!({"long": "l".repeat(20_000)})), 401, "longer than any token"),
        (with_algorithm("none"), 401, "has the algorithm"),
        (with_algorithm("HS256"), 401, "has the algorithm"),
        (with_algorithm("RS256"), 401, "the JWT"),
        (stranger.jwt(json!({})), 401, "wrong signature"),
        (stranger.jwt_with(&json!({"alg": "ES256", "kid": "k1", "jwk": stranger.public()}), json!({})), 401, "wrong"),
        ("eyJhbGciOiJFUzI1NiJ9.nothing".to_owned(), 401, "malformed"),
        (key.jwt(json!({"groups": ["sales"]})), 403, "sales"),
        (key.jwt(json!({"groups": null, "_claim_names": {"groups": "src1"}})), 403, "Entra ID"),
        (key.jwt(json!({"groups": ["admin", "delete"]})), 403, "no grant"),
    ] {
        let (seen, text) = read(&client, &jwt).await;
        assert!(seen == status && text.contains(reason), "{reason}: {seen} {text}");
    }
    while let Ok(record) = records.try_recv() {
        assert!(!format!("{record:?}").contains("eyJ"), "{record:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_unknown_key_is_fetched_at_most_every_ten_seconds_and_known_keys_last_a_day() {
    let (old, new, stranger) = (Key::new("old"), Key::new("new"), Key::new("stranger"));
    let (client, issuer) = trusting(&old);
    // Each signature differs, so no JWT is in the cache.
    let status = async |key: &Key| read(&client, &key.jwt(json!({}))).await.0;
    issuer.is_down.store(true, Ordering::SeqCst);
    assert_eq!((status(&old).await, read(&client, "reader").await.0), (503, 200));
    issuer.is_down.store(false, Ordering::SeqCst);
    advance(Duration::from_secs(10)).await;
    assert_eq!(status(&old).await, 200);

    issuer.keys.lock().unwrap().push(new.public());
    advance(Duration::from_secs(9)).await;
    assert_eq!([status(&new).await, status(&stranger).await], [503, 503]);
    advance(Duration::from_secs(1)).await;
    assert_eq!([status(&stranger).await, status(&new).await], [401, 200]);
    assert_eq!(issuer.key_fetches.load(Ordering::SeqCst), 2);

    issuer.is_down.store(true, Ordering::SeqCst);
    advance(Duration::from_secs(86_000)).await;
    assert_eq!([status(&stranger).await, status(&old).await], [503, 200]);
    advance(Duration::from_secs(401)).await;
    let (status, text) = read(&client, &old.jwt(json!({}))).await;
    assert!(status == 503 && text.contains("connection refused"), "{status} {text}");
}

#[tokio::test]
async fn a_grant_needs_all_its_claims_and_a_change_applies_to_known_jwts() {
    let key = Key::new("k");
    let (client, _) = trusting(&key);
    let known = key.jwt(json!({}));
    assert_eq!(read(&client, &known).await.0, 200);
    let grants = [
        grant(&[("email", "user@example.org")], 1),
        grant(&[("/realm_access/roles", "ops"), ("level", "3")], 1),
        grant(&[("https://example.org/team", "shop")], 1),
    ];
    client.api.set_access(AccessTable { grants: grants.into(), changes: 1, ..with_grants() });
    assert_eq!(read(&client, &known).await.0, 403);
    for (claims, status) in [
        (json!({"email": "user@example.org", "email_verified": true}), 200),
        (json!({"email": "user@example.org", "email_verified": false}), 403),
        (json!({"email": "user@example.org"}), 403),
        (json!({"realm_access": {"roles": ["dev", "ops"]}, "level": 3}), 200),
        (json!({"realm_access": {"roles": ["ops"]}}), 403),
        (json!({"https://example.org/team": "shop"}), 200),
        (json!({"https://example.org/team": "shopping"}), 403),
    ] {
        assert_eq!(read(&client, &key.jwt(claims.clone())).await.0, status, "{claims}");
    }
}

#[tokio::test]
async fn the_id_token_of_grafana_alone_decides() {
    let key = Key::new("k");
    let (client, _) = trusting(&key);
    for (id_token, access_token, status) in [
        (key.jwt(json!({})), "Bearer opaque", 200),
        (key.jwt(json!({"groups": ["sales"]})), "Bearer reader", 403),
        (key.jwt(json!({"exp": now_s() - 90})), "Bearer reader", 401),
        ("nonsense".to_owned(), "Bearer reader", 401),
    ] {
        let answer = client.get_with(LABELS, &[("x-id-token", &id_token), ("authorization", access_token)]).await;
        assert_eq!(answer.status, status, "{}", answer.text());
    }
    let without_issuer = Client::new();
    without_issuer.api.set_access(with_grants());
    let headers = [("x-id-token", "nonsense"), ("authorization", "Bearer reader"), ("x-scope-orgid", "a")];
    assert_eq!(without_issuer.get_with(LABELS, &headers).await.status, 200);
}
