//! Failures of requests, each with its remedy. No text holds a secret or the body of an answer.
use std::iter::successors;

use crate::refusal::Refusal;

/// A failure of the settings, the network or the store. It says nothing about the content of an object.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    #[error("the section [object_store] is for {scheme}://; name a bucket of that store")]
    OtherService { scheme: &'static str },
    #[error("a key is missing; set object_store.{key} or the variable {variable}")]
    NoKey { key: &'static str, variable: &'static str },
    #[error(
        "the variable {variable} is missing; give the pod or task a role and restart it, or change object_store.credentials"
    )]
    NoIdentity { variable: &'static str },
    /// The path is left out, because people write the key itself in its place.
    #[error("the file of object_store.{key} cannot be read: {reason}")]
    KeyFile { key: &'static str, reason: String },
    #[error("the key for object_store.{key} must be {form}")]
    BadKey { key: &'static str, form: &'static str },
    #[error("{server} cannot be reached: {reason}; check object_store.endpoint and the network")]
    Unreachable { server: String, reason: String },
    #[error(
        "the identity service {server} cannot be reached: {reason}; check object_store.credentials and the network"
    )]
    IdentityUnreachable { server: String, reason: String },
    #[error("TLS with {server} has failed: {reason}")]
    Tls { server: String, reason: String },
    #[error("{0}")]
    Refused(Refusal),
    #[error("the object was replaced while it was read; try again")]
    Replaced,
    #[error("the folder has more than {max} objects; choose another folder, or keep fewer backups")]
    TooManyObjects { max: usize },
    #[error("{reason}; check the section [object_store]")]
    Unexpected { reason: String },
}

impl Error {
    /// Whether a retry may succeed without a change by the operator.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::IdentityUnreachable { .. } | Self::Replaced => true,
            Self::Refused(refusal) => refusal.is_transient(),
            _ => false,
        }
    }

    /// Whether the store may refuse only this object, for example because it is archived or has another encryption key.
    pub fn may_concern_one_object(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.may_concern_one_object())
    }

    /// Whether the store itself says that the object does not exist. A missing bucket and a proxy's 404 do not count.
    pub(crate) fn is_absent(&self) -> bool {
        matches!(self, Self::Refused(refusal) if refusal.is_absent())
    }

    /// Wraps the error for a trait of `object_store`. [`From`] finds it again.
    pub(crate) fn into_foreign(self) -> object_store::Error {
        object_store::Error::Generic { store: "identity", source: Box::new(self) }
    }

    pub(crate) fn unexpected(reason: impl ToString) -> Self {
        Self::Unexpected { reason: reason.to_string().chars().filter(|c| !c.is_control()).take(300).collect() }
    }
}

impl From<object_store::Error> for Error {
    /// Finds the transport's error among the causes.
    fn from(error: object_store::Error) -> Self {
        let own = causes(&error).find_map(|cause| cause.downcast_ref::<Self>().cloned());
        own.unwrap_or_else(|| Self::unexpected(error))
    }
}

type Cause = dyn std::error::Error + 'static;

/// The error and all its sources.
pub(crate) fn causes(error: &Cause) -> impl Iterator<Item = &Cause> {
    successors(Some(error), |cause| (*cause).source())
}
