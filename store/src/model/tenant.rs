//! Names of tenants.
use super::TENANT_BYTES_MAX;

/// Reason why a text is not the name of a tenant, in Mimir's words.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BadTenant {
    #[error("multiple org IDs present: this request takes one tenant")]
    Several,
    #[error("tenant ID is too long: max 150 characters")]
    TooLong,
    #[error("tenant ID '{name}' contains unsupported character {character:?} at {at}")]
    Character { name: String, character: char, at: usize },
    #[error("tenant ID is '.' or '..'")]
    Dots,
}

/// Mimir's rules: at most 150 of `[A-Za-z0-9!_.*'()-]`, and neither `.` nor `..`.
pub fn check_name(name: &str) -> Result<(), BadTenant> {
    if name.contains('|') {
        return Err(BadTenant::Several);
    }
    if name.len() > TENANT_BYTES_MAX {
        return Err(BadTenant::TooLong);
    }
    let is_bad = |(_, c): &(usize, char)| !c.is_ascii_alphanumeric() && !"!-_.*'()".contains(*c);
    if let Some((at, character)) = name.char_indices().find(is_bad) {
        return Err(BadTenant::Character { name: name.to_owned(), character, at });
    }
    if name == "." || name == ".." { Err(BadTenant::Dots) } else { Ok(()) }
}
