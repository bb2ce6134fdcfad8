//! Functions of the library Sprig that Promtail's templates have and LogQL's lack.
//!
//! Only [`super::StageTemplate`] knows these names. Those of [`host`] and [`time`] reach the machine through the caller's scope.
pub(super) mod address;
mod case;
pub(super) mod host;
pub(super) mod list;
pub(super) mod map;
pub(super) mod text;
pub(super) mod time;
pub(super) mod value;

use std::sync::Arc;

use crate::go::template::{Called, Value};

/// Longest list that a function makes.
const ITEMS_MAX: usize = 1 << 16;

/// Advice for a function of Sprig that is missing on purpose.
pub(super) fn advice(name: &str) -> Option<&'static str> {
    Some(match name {
        "bcrypt" | "htpasswd" | "derivePassword" | "encryptAES" | "decryptAES" => {
            "the agent lacks Sprig's functions of passwords and ciphers; hide a value with Hash or Sha2Hash"
        }
        "genPrivateKey"
        | "buildCustomCert"
        | "genCA"
        | "genCAWithKey"
        | "genSelfSignedCert"
        | "genSelfSignedCertWithKey"
        | "genSignedCert"
        | "genSignedCertWithKey" => {
            "the agent lacks Sprig's functions that make keys and certificates; remove the call"
        }
        "getHostByName" => "the agent lacks this function of Sprig, because lines would wait for DNS; remove the call",
        "semver" | "semverCompare" => "the agent lacks Sprig's functions of versions; use regexFind or splitList",
        "urlJoin" => "the agent lacks this function of Sprig; use printf",
        _ => return None,
    })
}

fn items(value: &Value) -> Called<&[Value]> {
    match value {
        Value::List(items) => Ok(items),
        other => Err(format!("wrong type for value; expected a list; got {}", other.kind())),
    }
}

/// The texts of a list's items that are not nil. Any other value is a list of one.
fn words(value: &Value) -> Vec<String> {
    let items = items(value).unwrap_or(std::slice::from_ref(value));
    items.iter().filter(|item| **item != Value::Nil).map(Value::to_string).collect()
}

fn list_of(items: &mut dyn Iterator<Item = Value>) -> Called<Value> {
    let items: Vec<Value> = items.take(ITEMS_MAX + 1).collect();
    if items.len() > ITEMS_MAX {
        return Err(format!("a list has more than {ITEMS_MAX} items"));
    }
    Ok(Value::List(Arc::new(items)))
}
