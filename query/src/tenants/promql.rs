//! Fragments of PromQL for one of several tenants.
use bytes::Bytes;
use prost::Message;
use trine_store::index::MatchOp;

use super::{ORIGINAL_LABEL, TENANT_LABEL, Texts, split, with_tenant};
use crate::error::{Error, Result};
use crate::promql::fragment::{Frame, LookupKind, MatcherMessage, MatcherSet, Request, get_matchers, put_matchers};

const METRIC_NAME: &str = "__name__";

fn corrupt(error: &prost::DecodeError) -> Error {
    Error::Corrupt { what: "PromQL fragment", reason: error.to_string() }
}

/// Matchers without those of the tenant; `None` if they exclude it.
fn left(matchers: &[MatcherMessage], tenant: &str) -> Result<Option<Vec<MatcherMessage>>> {
    let (is_meant, others) = split(get_matchers(matchers)?, tenant);
    Ok(is_meant.then(|| put_matchers(&others)))
}

/// Matchers that no series satisfies. Frames refer to a selector by its position, so none may go.
fn nothing() -> Vec<MatcherMessage> {
    let name = |op: MatchOp| MatcherMessage { name: METRIC_NAME.to_owned(), op: op as u32, value: String::new() };
    vec![name(MatchOp::Eq), name(MatchOp::NotEq)]
}

pub(super) fn narrowed(payload: &[u8], tenant: &str) -> Result<Option<(Bytes, Texts)>> {
    let mut texts = Texts::Others;
    let mut request = Request::decode(payload).map_err(|error| corrupt(&error))?;
    let mut is_meant = request.selects.is_empty() && request.records.is_none();
    for select in &mut request.selects {
        let matchers = left(&select.matchers, tenant)?;
        is_meant |= matchers.is_some();
        select.matchers = matchers.unwrap_or_else(nothing);
    }
    for set in request.records.iter_mut().flat_map(|records| &mut records.sets) {
        let matchers = left(&set.matchers, tenant)?;
        is_meant |= matchers.is_some();
        set.matchers = matchers.unwrap_or_else(nothing);
    }
    if let Some(census) = &mut request.census {
        match left(&census.matchers, tenant)? {
            Some(matchers) => census.matchers = matchers,
            None => return Ok(None),
        }
    }
    if let Some(lookup) = &mut request.lookup {
        let had_sets = !lookup.sets.is_empty();
        let mut sets = Vec::with_capacity(lookup.sets.len());
        for set in &lookup.sets {
            sets.extend(left(&set.matchers, tenant)?.map(|matchers| MatcherSet { matchers }));
        }
        if had_sets && sets.is_empty() {
            return Ok(None);
        }
        lookup.sets = sets;
        match lookup.name.as_deref() {
            // Whether there is any label says whether the tenant's name is a value.
            Some(TENANT_LABEL) if lookup.kind == LookupKind::LabelValues as u32 => {
                (lookup.kind, lookup.name, texts) = (LookupKind::LabelNames as u32, None, Texts::Tenants);
            }
            _ if lookup.kind == LookupKind::LabelNames as u32 => texts = Texts::Names,
            Some(ORIGINAL_LABEL) => lookup.name = Some(TENANT_LABEL.to_owned()),
            _ => {}
        }
    }
    Ok(is_meant.then(|| (request.encode_to_vec().into(), texts)))
}

pub(super) fn label(frame: Bytes, texts: Texts, tenant: &str) -> Result<Bytes> {
    let mut frame = Frame::decode(frame).map_err(|error| corrupt(&error))?;
    texts.of(&mut frame.texts, tenant);
    for samples in &mut frame.samples {
        samples.labels = with_tenant(&samples.labels, tenant)?;
    }
    for records in &mut frame.records {
        records.labels = with_tenant(&records.labels, tenant)?;
    }
    for labels in &mut frame.label_sets {
        *labels = with_tenant(&labels[..], tenant)?.into();
    }
    Ok(frame.encode_to_vec().into())
}
