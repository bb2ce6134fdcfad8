//! The series and streams that one reader may see. Views apply it where they select them (ADR 0075).
use std::borrow::Cow;

use roaring::RoaringBitmap;

use super::{MatchOp, Matcher, matches_labels};
use crate::codec::{Error, Reader, put_bytes, put_uvarint};
use crate::model::{Attrs, Value};

/// Matchers that must all hold.
pub type Selector = Vec<Matcher>;

/// Data is visible if each of the lists has a selector that matches. An empty list hides everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restriction(Vec<Vec<Selector>>);

impl Restriction {
    /// Returns `None` without a list, because nothing is hidden then.
    pub fn new(lists: Vec<Vec<Selector>>) -> Option<Self> {
        (!lists.is_empty()).then_some(Self(lists))
    }

    /// Whether a series or log stream is visible. `labels` are in their canonical encoding.
    pub fn shows(&self, labels: &[u8]) -> bool {
        self.holds(|selector| matches_labels(labels, selector))
    }

    /// Whether the spans of a stream are visible. Only the attributes of its resource count, with `_` for `.`.
    pub(crate) fn shows_resource(&self, attrs: &Attrs) -> bool {
        let matches = |matcher: &Matcher| matcher.matches(&text_of(attrs.of_resource(&matcher.name).as_ref()));
        self.holds(|selector| selector.iter().all(matches))
    }

    fn holds(&self, matches: impl Fn(&Selector) -> bool) -> bool {
        self.0.iter().all(|list| list.iter().any(&matches))
    }

    /// Returns the visible ids of an index that satisfy some matchers. `select` looks these up with one selector.
    pub(crate) fn select<E>(
        &self,
        matchers: &[Matcher],
        mut select: impl FnMut(&[Matcher]) -> Result<RoaringBitmap, E>,
    ) -> Result<RoaringBitmap, E> {
        let mut visible: Option<RoaringBitmap> = None;
        let mut both = matchers.to_vec();
        for list in &self.0 {
            let mut ids = RoaringBitmap::new();
            for selector in list {
                both.splice(matchers.len().., selector.iter().cloned());
                ids |= select(&both)?;
            }
            visible = Some(visible.map_or_else(|| ids.clone(), |so_far| so_far & &ids));
        }
        Ok(visible.unwrap_or_default())
    }

    /// `count {count {count {op(u8) name value}}}`. It also names the restriction in caches.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_uvarint(out, self.0.len() as u64);
        for list in &self.0 {
            put_uvarint(out, list.len() as u64);
            for selector in list {
                put_uvarint(out, selector.len() as u64);
                for matcher in selector {
                    out.push(matcher.op as u8);
                    put_bytes(out, matcher.name.as_bytes());
                    put_bytes(out, matcher.value.as_bytes());
                }
            }
        }
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, Error> {
        let r = &mut Reader::new(bytes);
        let lists = repeated(r, |r| repeated(r, |r| repeated(r, read_matcher)))?;
        Self::new(lists).filter(|_| r.is_empty()).ok_or(Error::Invalid { what: "restriction", at: r.position() })
    }
}

fn repeated<T>(r: &mut Reader<'_>, read: impl Fn(&mut Reader<'_>) -> Result<T, Error>) -> Result<Vec<T>, Error> {
    (0..r.count(1, "count in a restriction")?).map(|_| read(r)).collect()
}

pub(crate) fn read_matcher(r: &mut Reader<'_>) -> Result<Matcher, Error> {
    let at = r.position();
    let op = r.u8("matcher")?;
    let op = MatchOp::from_u8(op).ok_or(Error::Unknown { what: "matcher", value: u64::from(op), at })?;
    let (name, value) = (r.str("matcher name")?, r.str("matcher value")?);
    Matcher::new(name, op, value).map_err(|_| Error::Invalid { what: "matcher pattern", at })
}

/// Bytes, arrays and maps count as absent.
fn text_of(value: Option<&Value>) -> Cow<'_, str> {
    match value {
        Some(Value::Str(text)) => text.into(),
        Some(Value::Bool(value)) => value.to_string().into(),
        Some(Value::Int(value)) => value.to_string().into(),
        Some(Value::Double(value)) => value.to_string().into(),
        _ => "".into(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::index::{LabelIndex, select};
    use crate::model::{AttrsBuilder, Labels, Scope};

    fn of_teams_outside_hr() -> Restriction {
        let teams = vec![vec![Matcher::equal("k8s_team", "a")], vec![Matcher::equal("id", "7")]];
        Restriction::new(vec![teams, vec![vec![Matcher::new("area", MatchOp::NotEq, "hr").unwrap()]]]).unwrap()
    }

    #[test]
    fn each_list_needs_one_selector_that_matches() {
        let all = [
            (&[("k8s_team", "a")][..], true),
            (&[("id", "7"), ("k8s_team", "b")], true),
            (&[("area", "hr"), ("k8s_team", "a")], false),
            (&[("k8s_team", "b")], false),
            (&[("other", "a")], false),
        ];
        let (restriction, mut index) = (of_teams_outside_hr(), LabelIndex::default());
        for ((pairs, is_shown), id) in all.into_iter().zip(0..) {
            let labels = Labels::from_pairs(pairs.iter().copied()).unwrap();
            assert_eq!(restriction.shows(labels.as_bytes()), is_shown, "{pairs:?}");
            index.insert(id, labels.as_bytes());
        }
        let selected = |restriction: &Restriction, matchers: &[Matcher]| {
            Vec::from_iter(restriction.select(matchers, |both| select(&index, both)).unwrap())
        };
        assert_eq!(selected(&restriction, &[]), [0, 1]);
        assert_eq!(selected(&restriction, &[Matcher::equal("k8s_team", "b")]), [1]);
        assert!(selected(&Restriction::new(vec![Vec::new()]).unwrap(), &[]).is_empty());
    }

    #[test]
    fn only_the_resource_decides_about_spans() {
        for (scope, key, value, is_shown) in [
            (Scope::Resource, "k8s.team", Value::Str("a".into()), true),
            (Scope::Resource, "k8s_team", Value::Str("a".into()), true),
            (Scope::Resource, "id", Value::Int(7), true),
            (Scope::Resource, "k8s-team", Value::Str("a".into()), false),
            (Scope::Resource, "k8s.team", Value::Array(vec![Value::Str("a".into())]), false),
            (Scope::Instrumentation, "k8s.team", Value::Str("a".into()), false),
        ] {
            let mut attrs = AttrsBuilder::default();
            attrs.push(scope, key, &value);
            assert_eq!(of_teams_outside_hr().shows_resource(&attrs.build()), is_shown, "{key} {value:?}");
        }
    }

    #[test]
    fn a_restriction_keeps_its_bytes() {
        let fixture = b"\x02\x02\x01\0\x08k8s_team\x01a\x01\0\x02id\x017\x01\x01\x01\x04area\x02hr";
        let mut bytes = Vec::new();
        of_teams_outside_hr().encode(&mut bytes);
        assert_eq!((&bytes[..], Restriction::decode(fixture).unwrap()), (&fixture[..], of_teams_outside_hr()));
        assert!(Restriction::decode(&[0]).is_err() && Restriction::decode(&[&fixture[..], &[0]].concat()).is_err());
    }

    proptest! {
        #[test]
        fn garbage_never_panics(bytes in prop::collection::vec(0..5u8, 0..40)) {
            let _unchecked = Restriction::decode(&bytes);
        }
    }
}
