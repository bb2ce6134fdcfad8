//! Fragments of TraceQL for one of several tenants. The tenant's name is an attribute of every resource.
//!
//! Shards never see this attribute: the asking node takes it out of the query and adds it to the answer.
mod rewrite;

use bytes::Bytes;
use prost::Message;
use trine_store::model::{AttrsBuilder, Scope, Value};

use self::rewrite::{is_tenant, to_stored};
use super::{Label, ORIGINAL_LABEL, TENANT_LABEL, Texts};
use crate::error::Result;
use crate::traceql::ast::Field;
use crate::traceql::fragment::{Ask, Frame, LargeOptions, NameMessage, Pair, Request, TagValues, encode_request};
use crate::traceql::parser::{parse, parse_field};
use crate::traceql::wire::{decode_pairs, encode_pairs, encode_value};
use crate::traceql::{SpanStream, TagType, TagValue, lenient};

pub(super) fn narrowed(payload: &Bytes, tenant: &str) -> Result<Option<(Bytes, Label)>> {
    let mut ask = Request::read(payload)?;
    let mut texts = Texts::Others;
    let mut groups = Vec::new();
    let is_meant = match &mut ask {
        Ask::Keep(_) => return Err(crate::Error::Unsupported { what: "a copy of several tenants".to_owned() }),
        Ask::Values(_) => return Err(crate::Error::Unsupported { what: "a filter of several tenants".to_owned() }),
        Ask::Trace(_) => true,
        Ask::Search(ask) => query(&mut ask.query, tenant, &mut groups)?,
        Ask::Series(ask) => query(&mut ask.query, tenant, &mut groups)?,
        Ask::TagSearch(ask) => tags(&mut ask.tags, tenant),
        Ask::Tags(ask) => {
            if ask.scope.is_none_or(|scope| scope == Scope::Resource as u32) {
                texts = Texts::Names;
            }
            filter(&mut ask.filter, tenant)?
        }
        Ask::TagValues(ask) => {
            texts = fields(ask)?;
            filter(&mut ask.filter, tenant)?
        }
    };
    let label: Label = Box::new(move |frame, tenant| label(&frame, texts, &groups, tenant));
    let options = LargeOptions::read(payload)?;
    Ok(is_meant.then(|| (encode_request(ask, options).into(), label)))
}

/// Lets a query be about one tenant. Returns whether it is.
fn query(text: &mut String, tenant: &str, groups: &mut Vec<Vec<Field>>) -> Result<bool> {
    if !text.contains(TENANT_LABEL) {
        return Ok(true);
    }
    let mut query = parse(text)?;
    let is_meant = rewrite::query(&mut query, tenant, groups);
    *text = query.to_string();
    Ok(is_meant)
}

/// Lets the filter of a request for tags, which may be incomplete, be about one tenant. Returns whether it is.
fn filter(text: &mut String, tenant: &str) -> Result<bool> {
    let Some(mut query) = lenient::filter(text)?.filter(|_| text.contains(TENANT_LABEL)) else { return Ok(true) };
    let is_meant = rewrite::query(&mut query, tenant, &mut Vec::new());
    *text = query.to_string();
    Ok(is_meant)
}

fn tags(tags: &mut Vec<Pair>, tenant: &str) -> bool {
    let is_meant = tags.iter().all(|tag| tag.key != TENANT_LABEL || tag.value == tenant);
    tags.retain(|tag| tag.key != TENANT_LABEL);
    tags.iter_mut().filter(|tag| tag.key == ORIGINAL_LABEL).for_each(|tag| TENANT_LABEL.clone_into(&mut tag.key));
    is_meant
}

fn fields(ask: &mut TagValues) -> Result<Texts> {
    let mut fields: Vec<Field> = ask.fields.iter().map(|text| parse_field(text)).collect::<Result<_>>()?;
    if fields.iter().any(is_tenant) {
        // One value of these shows that the tenant has spans.
        ask.fields = vec!["name".to_owned(), "resource.service.name".to_owned()];
        ask.bounds.limit = 1;
        return Ok(Texts::Tenants);
    }
    fields.iter_mut().for_each(to_stored);
    ask.fields = fields.iter().map(Field::to_string).collect();
    Ok(Texts::Others)
}

/// Adds the tenant to a frame. `groups` has the fields after `by` of each function, as the client wrote them.
fn label(frame: &[u8], texts: Texts, groups: &[Vec<Field>], tenant: &str) -> Result<Bytes> {
    let mut frame = Frame::read(frame)?;
    for key in &mut frame.streams {
        *key = stream_key(key, tenant)?;
    }
    frame.traces.iter_mut().for_each(|trace| tenant.clone_into(&mut trace.tenant));
    for span in frame.traces.iter_mut().flat_map(|trace| &mut trace.sets).flat_map(|set| &mut set.spans) {
        let mut pairs = decode_pairs(&span.attrs)?;
        pairs.iter_mut().for_each(|(name, _)| to_shown(name));
        pairs.push((TENANT_LABEL.to_owned(), Value::Str(tenant.to_owned())));
        span.attrs = encode_pairs(&pairs);
    }
    for series in &mut frame.series {
        if let Some(by) = groups.get(series.function as usize).filter(|by| !by.is_empty()) {
            series.labels = series_labels(&series.labels, by, tenant)?;
        }
    }
    let scope = Scope::Resource as u32;
    match texts {
        Texts::Names if !frame.names.is_empty() => {
            frame.names.iter_mut().filter(|tag| tag.scope == scope).for_each(|tag| to_shown(&mut tag.name));
            frame.names.push(NameMessage { scope, name: TENANT_LABEL.to_owned() });
        }
        Texts::Tenants => {
            frame.values.fill(encode_value(&TagValue { tag_type: TagType::String, value: tenant.to_owned() }));
            frame.metrics.iter_mut().for_each(|metrics| metrics.truncated = false);
        }
        Texts::Names | Texts::Others => {}
    }
    Ok(frame.encode_to_vec().into())
}

/// Gives a stored attribute the name that answers show.
fn to_shown(name: &mut String) {
    if name == TENANT_LABEL {
        ORIGINAL_LABEL.clone_into(name);
    }
}

fn stream_key(key: &[u8], tenant: &str) -> Result<Vec<u8>> {
    let mut builder = AttrsBuilder::default();
    builder.push_str(Scope::Resource, TENANT_LABEL, tenant);
    for mut attr in SpanStream::decode(key)?.attrs {
        if attr.scope == Scope::Resource {
            to_shown(&mut attr.key);
        }
        builder.push(attr.scope, &attr.key, &attr.value);
    }
    Ok(builder.build().as_bytes().to_vec())
}

fn series_labels(labels: &[u8], by: &[Field], tenant: &str) -> Result<Vec<u8>> {
    let labels = decode_pairs(labels)?;
    let value = |field: &Field| {
        if is_tenant(field) {
            return Some(Value::Str(tenant.to_owned()));
        }
        let mut stored = field.clone();
        to_stored(&mut stored);
        let stored = stored.to_string();
        labels.iter().find(|(name, _)| *name == stored).map(|(_, value)| value.clone())
    };
    let pairs: Vec<_> = by.iter().filter_map(|field| Some((field.to_string(), value(field)?))).collect();
    Ok(encode_pairs(&pairs))
}
