//! Checks of a new token or grant.
use trine_protocol::admin::GrantClaim;

use crate::backend::NotChanged;
use crate::credentials::{SCOPES, parse_only};
use crate::request::tenant::check_name;

const NAME_BYTES_MAX: usize = 100;
const CLAIMS_MAX: usize = 16;
const CLAIM_BYTES_MAX: usize = 1024;
const READ: u8 = SCOPES[0].1;
const ADMIN: u8 = SCOPES[2].1;

fn invalid<T>(reason: impl Into<String>) -> Result<T, NotChanged> {
    Err(NotChanged::Invalid(reason.into()))
}

/// `kind` is "token" or "grant".
pub fn check_own_name(kind: &str, name: &str) -> Result<(), NotChanged> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
    if name.trim_matches('.').is_empty() || name.len() > NAME_BYTES_MAX || !name.chars().all(is_plain) {
        return invalid(format!(
            "{name:?} is not a name of a {kind}: use up to {NAME_BYTES_MAX} letters, digits, `-`, `_`, `.` and `@`"
        ));
    }
    Ok(())
}

/// Returns the sum of the scopes' bits, if the tenants and selectors fit them.
pub fn scope_bits(scopes: &[String], tenants: &[String], only: &[String]) -> Result<u8, NotChanged> {
    let all = SCOPES.map(|(name, _)| name).join(", ");
    let mut bits = 0;
    for scope in scopes {
        let Some((_, bit)) = SCOPES.iter().find(|(name, _)| name == scope) else {
            return invalid(format!("{scope:?} is not a scope; the scopes are {all}"));
        };
        bits |= bit;
    }
    if bits == 0 {
        return invalid(format!("name at least one scope: {all}"));
    }
    if tenants.is_empty() && bits != ADMIN {
        return invalid("all scopes but admin need tenants: names, patterns such as team-*, or * for all");
    }
    if bits == ADMIN && tenants.iter().any(|tenant| tenant != "*") {
        return invalid("the scope admin holds for the whole cluster: leave out the tenants");
    }
    if !only.is_empty() && bits != READ {
        return invalid(
            "selectors go only with the scope read alone, because rules and writes concern the whole tenant",
        );
    }
    tenants.iter().try_for_each(|tenant| check_name(tenant).or_else(|error| invalid(error.to_string())))?;
    parse_only(only).map(|_| bits).map_err(NotChanged::Invalid)
}

pub fn checked_claims(claims: Vec<GrantClaim>) -> Result<Vec<(String, String)>, NotChanged> {
    if !(1..=CLAIMS_MAX).contains(&claims.len()) {
        return invalid(format!("a grant needs 1 to {CLAIMS_MAX} claims, such as groups=shop; all of them must match"));
    }
    let fits = |text: &String| (1..=CLAIM_BYTES_MAX).contains(&text.len());
    if !claims.iter().all(|claim| fits(&claim.name) && fits(&claim.value)) {
        return invalid(format!("the name and the value of a claim must have 1 to {CLAIM_BYTES_MAX} bytes"));
    }
    Ok(claims.into_iter().map(|claim| (claim.name, claim.value)).collect())
}
