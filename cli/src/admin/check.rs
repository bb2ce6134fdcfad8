//! `trine check cluster`.
use trine_protocol::admin::{AdminAccess, AdminCluster, AdminToken};
use trine_protocol::credentials::EXPIRY_NOTICE_MS;
use trine_protocol::text::columns::printable;

use super::super::out;
use super::Client;
use crate::error::Error;
use crate::moment::now_ms;

/// Age from which a token counts as unused: one day.
const UNUSED_MS: u64 = 86_400_000;

pub(super) async fn run(client: &Client) -> Result<(), Error> {
    let access: AdminAccess = client.get("/admin/v1/access").await?;
    let tokens: Vec<AdminToken> = client.get("/admin/v1/tokens").await?;
    let AdminCluster { failing_receivers, .. } = client.get("/admin/v1/cluster").await?;
    let mut found = findings(&access, &tokens, u64::try_from(now_ms()).unwrap_or(0));
    found.extend(failing_receivers.iter().map(|text| printable(text)));
    if found.is_empty() {
        return out::line("no weak points found");
    }
    out::print(found.iter().map(|finding| format!("- {finding}\n")).collect::<String>())?;
    // A weak point may be a choice, but a failing receiver never is.
    if failing_receivers.is_empty() {
        Ok(())
    } else {
        Err(Error::Admin("remote_write does not deliver all samples; see docs/operations/remote-write.md".to_owned()))
    }
}

fn findings(access: &AdminAccess, tokens: &[AdminToken], now_ms: u64) -> Vec<String> {
    let mut found = access.weak_points.clone();
    if access.mode != "required" {
        found.push(format!("access.mode is {}: requests need no token; create tokens with `trine admin token`, then set it to required", access.mode));
    }
    for AdminToken { name, expires_unix_ms, values, .. } in tokens {
        let revoke = format!("`trine admin token revoke {name}` removes it");
        if expires_unix_ms.is_some_and(|end| end <= now_ms) {
            found.push(format!("token {name} has expired; {revoke}"));
        } else if expires_unix_ms.is_some_and(|end| end < now_ms + EXPIRY_NOTICE_MS) {
            let rotate = format!("`trine admin token rotate {name} --expires 90d` renews it");
            found.push(format!("token {name} expires within two weeks; {rotate}"));
        } else if values.iter().all(|v| v.last_used_unix_ms.is_none() && v.made_unix_ms + UNUSED_MS < now_ms) {
            found.push(format!("token {name} was not used since the nodes started; {revoke}"));
        }
    }
    found.extend(access.silent.iter().map(|node| format!("node {node} does not answer, so it was not checked")));
    found
}

#[cfg(test)]
mod tests {
    use trine_protocol::admin::AdminTokenValue;

    use super::*;

    #[test]
    fn unused_and_expired_tokens_are_listed() {
        let token = |name: &str, expires_unix_ms, last_used_unix_ms| AdminToken {
            name: name.to_owned(),
            expires_unix_ms,
            values: vec![AdminTokenValue { last_used_unix_ms, ..AdminTokenValue::default() }],
            ..AdminToken::default()
        };
        let access =
            AdminAccess { mode: "required".to_owned(), silent: vec!["n3".to_owned()], ..AdminAccess::default() };
        let tokens = [token("used", None, Some(5)), token("old", Some(9), Some(5)), token("idle", None, None)];
        let found = findings(&access, &tokens, UNUSED_MS + 10);
        let parts = ["token old has expired", "token idle was not used", "node n3 does not answer"];
        assert!(found.len() == 3 && found.iter().zip(parts).all(|(text, part)| text.starts_with(part)), "{found:?}");
        assert!(findings(&access, &tokens, 8)[0].starts_with("token old expires within"));
        assert!(findings(&AdminAccess::default(), &[], 10)[0].contains("requests need no token"));
    }
}
