//! Secrets and ConfigMaps that objects name. Each one is read by its name, so Trine needs no right to list them.
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use futures::StreamExt;
use serde_json::Value;
use trine_store::error_chain;

use super::spec::text;
use crate::config::Invalid;
use crate::kubernetes::object::Data;
use crate::kubernetes::{Access, Api, Error, Kind};

/// Requests that run at the same time.
const AT_ONCE: usize = 8;

/// Kind, namespace and name of a Secret or a ConfigMap.
pub(super) type Name = (Kind, String, String);

/// Content of the objects that were asked for, or the reason why it is not known. The type has no `Debug`, because it
/// holds secrets.
#[derive(Default)]
pub(super) struct References {
    known: BTreeMap<Name, Result<Data, Invalid>>,
    /// Objects that the present translation has asked for.
    used: RefCell<BTreeSet<Name>>,
}

impl References {
    /// Returns the value that a selector with `name` and `key` refers to.
    ///
    /// An object that was not read yet gives an empty text, so that one translation finds all such objects. The caller
    /// drops that translation.
    pub(super) fn value(&self, kind: Kind, namespace: &str, selector: &Value) -> Result<String, Invalid> {
        let (name, key) = (text(&selector["name"]), text(&selector["key"]));
        if name.is_empty() || name.contains('/') || name.starts_with('.') {
            return Err(format!("{name:?} is not the name of a {kind:?}").into());
        }
        let id = (kind, namespace.to_owned(), name.to_owned());
        let known = self.known.get(&id);
        self.used.borrow_mut().insert(id);
        let Some(known) = known else { return Ok(String::new()) };
        let invalid = |why: &str| Invalid(format!("the {kind:?} {namespace}/{name} {why}"));
        let data = &known.as_ref().map_err(|why| invalid(&why.0))?.data;
        let value = data.get(key).ok_or_else(|| invalid(&format!("has no key {key:?}")))?;
        if kind == Kind::ConfigMap {
            return Ok(value.clone());
        }
        let decoded = BASE64_STANDARD.decode(value).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        decoded.ok_or_else(|| invalid(&format!("has no text under the key {key:?}")))
    }

    /// Ends a translation. Returns the objects that it needed and that are not read yet.
    pub(super) fn finish(&mut self) -> Vec<Name> {
        let used = self.used.take();
        let unread: Vec<_> = used.iter().filter(|name| !self.known.contains_key(name)).cloned().collect();
        // An incomplete translation may have stopped before objects that the complete one needs.
        if unread.is_empty() {
            self.known.retain(|name, _| used.contains(name));
        }
        unread
    }

    #[cfg(test)]
    pub(super) fn insert(&mut self, name: Name, content: Result<Data, Invalid>) {
        self.known.insert(name, content);
    }

    pub(super) fn names(&self) -> Vec<Name> {
        self.known.keys().cloned().collect()
    }

    /// Reads objects, and returns whether one has changed. An object keeps its content while the server fails.
    pub(super) async fn read(&mut self, access: &Access, names: Vec<Name>) -> bool {
        let api = Api::connect(access).await.map_err(|error| unreadable(&error));
        let reads = names.into_iter().map(|name| read(api.as_ref(), name)).collect::<Vec<_>>();
        let answers: Vec<_> = futures::stream::iter(reads).buffer_unordered(AT_ONCE).collect().await;
        let mut is_changed = false;
        for (name, answer) in answers {
            let content = match answer {
                Answer::Final(content) => content,
                Answer::Failed(_) if self.known.get(&name).is_some_and(Result::is_ok) => continue,
                Answer::Failed(why) => Err(why),
            };
            is_changed |= self.known.get(&name) != Some(&content);
            self.known.insert(name, content);
        }
        is_changed
    }
}

enum Answer {
    /// The server has given the object, or has said that Trine cannot have it.
    Final(Result<Data, Invalid>),
    Failed(Invalid),
}

async fn read(api: Result<&Api, &Invalid>, name: Name) -> (Name, Answer) {
    let answer = match api {
        Err(why) => Answer::Failed(why.clone()),
        Ok(api) => match api.object(name.0, &name.1, &name.2).await {
            Ok(Some(data)) => Answer::Final(Ok(data)),
            Ok(None) => Answer::Final(Err("does not exist".into())),
            Err(error @ Error::Refused { code: 403, .. }) => Answer::Final(Err(unreadable(&error))),
            Err(error) => Answer::Failed(unreadable(&error)),
        },
    };
    (name, answer)
}

fn unreadable(error: &Error) -> Invalid {
    Invalid(format!("cannot be read: {}", error_chain(error)))
}
