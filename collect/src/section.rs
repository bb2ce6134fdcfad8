//! Mappings of the file as structs. The fields of an inner struct stand beside those of the outer one, an empty value means
//! the default, and an unknown field is an error.
use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::de::{self, Deserialize, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde_saphyr::Spanned;
use trine_query::rules::group::Duration;

use super::secret::Secret;

/// Position of a section in its file, from 1; 0 for a section from elsewhere. All places are equal, because a section that
/// has moved is still the same.
#[derive(Clone, Copy, Debug, Default)]
pub struct Place {
    pub line: u64,
    pub column: u64,
}

impl PartialEq for Place {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Place {}

/// Reason why a setting cannot be used, in the words of Prometheus.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(pub String);

impl<T: Into<String>> From<T> for Invalid {
    fn from(text: T) -> Self {
        Self(text.into())
    }
}

/// A struct that reads its fields one by one.
pub trait Section: Default {
    /// Names of all fields, those of inner structs included.
    fn names() -> &'static [&'static str];

    /// Reads the value of one field; `false` if the struct has no such field.
    fn read_field<'de, A: MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error>;

    fn set_place(&mut self, place: Place);
}

/// Defines a struct of configuration. Fields behind `inline` are structs whose fields stand in the same mapping. Fields behind
/// `hidden` are not part of the file.
macro_rules! section {
    (
        $(#[$meta:meta])*
        $visibility:vis struct $name:ident {
            $($(#[$field_meta:meta])* pub $field:ident: $type:ty,)*
            $(inline $(#[$inner_meta:meta])* pub $inner:ident: $inner_type:ty,)*
            $(hidden $(#[$hidden_meta:meta])* pub $hidden:ident: $hidden_type:ty,)*
        }
    ) => {
        $(#[$meta])*
        #[derive(Clone, PartialEq, serde::Serialize)]
        $visibility struct $name {
            $($(#[$field_meta])* pub $field: $type,)*
            $($(#[$inner_meta])* #[serde(flatten)] pub $inner: $inner_type,)*
            $($(#[$hidden_meta])* #[serde(skip)] pub $hidden: $hidden_type,)*
            /// Position of the section in its file.
            #[serde(skip)]
            pub place: $crate::section::Place,
        }

        impl $crate::section::Section for $name {
            fn names() -> &'static [&'static str] {
                static NAMES: std::sync::LazyLock<Vec<&'static str>> = std::sync::LazyLock::new(|| {
                    #[allow(unused_mut, reason = "most sections have no inner one")]
                    let mut names: Vec<&'static str> = vec![$($crate::section::name(stringify!($field))),*];
                    $(names.extend(<$inner_type as $crate::section::Section>::names());)*
                    names
                });
                &NAMES
            }

            fn read_field<'de, A: serde::de::MapAccess<'de>>(&mut self, name: &str, map: &mut A) -> Result<bool, A::Error> {
                use $crate::{section};
                $(if name == section::name(stringify!($field)) {
                    if let Some(value) = <$type as section::Field>::read(map)? {
                        self.$field = value;
                    }
                    return Ok(true);
                })*
                Ok(false $(|| section::Section::read_field(&mut self.$inner, name, map)?)*)
            }

            fn set_place(&mut self, place: $crate::section::Place) {
                self.place = place;
                $($crate::section::Section::set_place(&mut self.$inner, place);)*
            }
        }

        /// Shows what an API shows: the default settings are left out, and the secrets are hidden.
        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                let fields = serde_json::to_string(self).map_err(|_| std::fmt::Error)?;
                write!(f, "{} {fields}", stringify!($name))
            }
        }

        impl $crate::section::Field for $name {
            fn is_empty(&self) -> bool {
                *self == Self::default()
            }
        }

        impl<'de> serde::Deserialize<'de> for $name {
            fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                $crate::section::read(deserializer)
            }
        }
    };
}

/// Reads a mapping into a section and notes its place.
pub fn read<'de, S: Section, D: Deserializer<'de>>(deserializer: D) -> Result<S, D::Error> {
    let Spanned { value: Body(mut section), referenced, .. } = Spanned::<Body<S>>::deserialize(deserializer)?;
    section.set_place(Place { line: referenced.line(), column: referenced.column() });
    Ok(section)
}

struct Body<S>(S);

impl<'de, S: Section> Deserialize<'de> for Body<S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Fields<S>(PhantomData<S>);

        impl<'de, S: Section> Visitor<'de> for Fields<S> {
            type Value = Body<S>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a mapping")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Body<S>, A::Error> {
                let mut section = S::default();
                while let Some(name) = map.next_key::<String>()? {
                    if !section.read_field(&name, &mut map)? {
                        return Err(de::Error::unknown_field(&name, S::names()));
                    }
                }
                Ok(Body(section))
            }
        }

        deserializer.deserialize_struct("section", S::names(), Fields(PhantomData))
    }
}

/// A value that a section can hold.
pub(crate) trait Field: Sized {
    /// Reads the value; `None` if it is left out and the default holds.
    fn read<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Option<Self>, A::Error>
    where
        Self: Deserialize<'de>,
    {
        map.next_value()
    }

    /// Whether the value can be left out when the configuration is shown.
    fn is_empty(&self) -> bool;
}

/// An empty text is a value: it is not the same as the default.
impl Field for String {
    fn read<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Option<Self>, A::Error> {
        map.next_value().map(Some)
    }

    fn is_empty(&self) -> bool {
        self.as_str().is_empty()
    }
}

impl Field for Secret {
    fn read<'de, A: MapAccess<'de>>(map: &mut A) -> Result<Option<Self>, A::Error> {
        map.next_value().map(Some)
    }

    fn is_empty(&self) -> bool {
        self.expose().is_empty()
    }
}

impl Field for bool {
    fn is_empty(&self) -> bool {
        !self
    }
}

impl Field for u64 {
    fn is_empty(&self) -> bool {
        *self == 0
    }
}

impl Field for f64 {
    fn is_empty(&self) -> bool {
        *self == 0.0
    }
}

impl Field for Duration {
    fn is_empty(&self) -> bool {
        self.0 == 0
    }
}

impl<T> Field for Vec<T> {
    fn is_empty(&self) -> bool {
        self.as_slice().is_empty()
    }
}

impl<K, V> Field for BTreeMap<K, V> {
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl<T> Field for Option<T> {
    fn is_empty(&self) -> bool {
        self.is_none()
    }
}

/// Whether a section that Trine does not read is present.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ignored(pub bool);

impl<'de> Deserialize<'de> for Ignored {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        IgnoredAny::deserialize(deserializer).map(|_| Self(true))
    }
}

impl Field for Ignored {
    fn is_empty(&self) -> bool {
        !self.0
    }
}

/// Condition of `skip_serializing_if`.
pub(crate) fn empty<T: Field>(value: &T) -> bool {
    value.is_empty()
}

/// Name of a field in the file: `type` for `r#type`.
pub(crate) fn name(field: &'static str) -> &'static str {
    field.strip_prefix("r#").unwrap_or(field)
}
