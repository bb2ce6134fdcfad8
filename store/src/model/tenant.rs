//! Names of tenants and of their companions.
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

/// A tenant that the cluster fills on behalf of another one, its owner. [`check_name`] refuses its name, so no client reaches it (P8).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Companion {
    /// Copies of kept traces, and of their log lines.
    Kept,
    /// Selectors that queries and rules have read.
    Usage,
}

impl Companion {
    pub(crate) const ALL: [Self; 2] = [Self::Kept, Self::Usage];

    /// End of the name. In tables of retention, it alone stands for all companions of this kind that are not named.
    pub const fn suffix(self) -> &'static str {
        match self {
            Self::Kept => "~kept",
            Self::Usage => "~usage",
        }
    }

    /// Returns the name of this companion of a tenant.
    pub fn of(self, tenant: &str) -> String {
        [tenant, self.suffix()].concat()
    }

    /// Returns the owner and the kind of a companion; `None` for any other name.
    pub fn split(name: &str) -> Option<(&str, Self)> {
        Self::ALL.into_iter().find_map(|kind| Some((name.strip_suffix(kind.suffix())?, kind)))
    }
}

pub fn is_companion(name: &str) -> bool {
    Companion::split(name).is_some()
}

/// Returns the owner of a companion, and any other name as it is.
pub fn owner_of(name: &str) -> &str {
    Companion::split(name).map_or(name, |(owner, _)| owner)
}

/// Returns the name whose retention a companion has unless it has its own.
pub fn kind_of(name: &str) -> Option<&'static str> {
    Companion::split(name).filter(|(owner, _)| !owner.is_empty()).map(|(_, kind)| kind.suffix())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::STORED_TENANT_BYTES_MAX;

    #[test]
    fn every_tenant_has_companions_that_no_client_can_name() {
        for owner in ["a", "kept", &"t".repeat(TENANT_BYTES_MAX)] {
            assert!(!is_companion(owner) && owner_of(owner) == owner);
            for kind in [Companion::Kept, Companion::Usage] {
                let name = kind.of(owner);
                assert_eq!(Companion::split(&name), Some((owner, kind)));
                assert!(check_name(&name).is_err() && name.len() <= STORED_TENANT_BYTES_MAX);
            }
        }
    }
}
