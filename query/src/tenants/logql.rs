//! Fragments of LogQL for one of several tenants. The pipeline of each selector sets the label, so that what follows can use it.
use bytes::Bytes;
use trine_store::index::Matcher;

use super::{ORIGINAL_LABEL, TENANT_LABEL, Texts, split, with_tenant};
use crate::error::{Error, Result};
use crate::logql::ast::{Expr, LabelFormat, LogExpr, MetricExpr, Stage};
use crate::logql::fragment::{
    Ask, KEEPS_EMPTY, LabelSets, Reply, StreamsAsk, WANT_NAMES, WANT_VALUES, decode_frame, decode_request,
    encode_frame, encode_request,
};
use crate::logql::parser::{parse_selector, parse_unchecked};

pub(super) fn narrowed(payload: &Bytes, tenant: &str) -> Result<Option<(Bytes, Texts)>> {
    let mut texts = Texts::Others;
    let mut ask = decode_request(payload)?;
    let is_meant = match &mut ask {
        Ask::Logs(ask) => query(&mut ask.query, tenant)?,
        Ask::Metric(ask) => query(&mut ask.query, tenant)?,
        Ask::Streams(ask) => {
            texts = meaning(ask);
            streams(ask, tenant)?
        }
        Ask::Stats(ask) => selector(&mut ask.selector, tenant)?,
        Ask::Volume(ask) => selector(&mut ask.selector, tenant)?,
        Ask::Patterns(ask) => selector(&mut ask.selector, tenant)?,
        Ask::Keep(_) => return Err(Error::Unsupported { what: "a copy of several tenants".to_owned() }),
        Ask::Values(_) => return Err(Error::Unsupported { what: "a filter of several tenants".to_owned() }),
        Ask::Tail(_) => return Err(Error::Unsupported { what: "a tail of several tenants".to_owned() }),
    };
    Ok(is_meant.then(|| (encode_request(ask).payload, texts)))
}

/// Lets a query be about one tenant. Returns whether it is.
fn query(text: &mut String, tenant: &str) -> Result<bool> {
    let keeps_empty = text.ends_with(KEEPS_EMPTY);
    let mut expr = parse_unchecked(text)?;
    let is_meant = match &mut expr {
        Expr::Log(log) => pipeline(log, tenant),
        Expr::Metric(metric) => ranges(metric, tenant),
    };
    *text = expr.to_string();
    if keeps_empty {
        text.push_str(KEEPS_EMPTY);
    }
    Ok(is_meant)
}

fn ranges(expr: &mut MetricExpr, tenant: &str) -> bool {
    match expr {
        MetricExpr::Range(range) => pipeline(&mut range.log, tenant),
        MetricExpr::Aggregate { expr, .. } | MetricExpr::LabelReplace { expr, .. } => ranges(expr, tenant),
        // The asking node evaluates these.
        MetricExpr::Binary(_) | MetricExpr::Literal(_) | MetricExpr::Vector(_) => true,
    }
}

fn pipeline(log: &mut LogExpr, tenant: &str) -> bool {
    let (is_meant, matchers) = split(std::mem::take(&mut log.matchers), tenant);
    log.matchers = matchers;
    // Filters of lines stay in front, where blocks without a match are skipped.
    let at = log.stages.iter().position(|stage| !matches!(stage, Stage::LineFilter(_))).unwrap_or(log.stages.len());
    let keep = LabelFormat::Rename { to: ORIGINAL_LABEL.to_owned(), from: TENANT_LABEL.to_owned() };
    // A tenant's name has no braces.
    let set = LabelFormat::Template { to: TENANT_LABEL.to_owned(), template: tenant.to_owned() };
    log.stages.splice(at..at, [Stage::LabelFormat(vec![keep]), Stage::LabelFormat(vec![set])]);
    is_meant
}

fn text_of(matchers: &[Matcher]) -> String {
    LogExpr { matchers: matchers.to_vec(), stages: Vec::new() }.to_string()
}

fn selector(text: &mut String, tenant: &str) -> Result<bool> {
    if text.is_empty() {
        return Ok(true);
    }
    let (is_meant, matchers) = split(parse_selector(text)?, tenant);
    *text = text_of(&matchers);
    Ok(is_meant)
}

/// Meaning of the texts in the answer. Values of the tenant's label become a question for names: any name says that the tenant has data.
fn meaning(ask: &mut StreamsAsk) -> Texts {
    match (ask.want, ask.name.as_str()) {
        (WANT_NAMES, _) => Texts::Names,
        (WANT_VALUES, TENANT_LABEL) => {
            (ask.want, ask.name) = (WANT_NAMES, String::new());
            Texts::Tenants
        }
        (WANT_VALUES, ORIGINAL_LABEL) => {
            TENANT_LABEL.clone_into(&mut ask.name);
            Texts::Others
        }
        _ => Texts::Others,
    }
}

fn streams(ask: &mut StreamsAsk, tenant: &str) -> Result<bool> {
    let had_any = !ask.selectors.is_empty();
    let mut selectors = Vec::with_capacity(ask.selectors.len());
    for text in &ask.selectors {
        let mut text = text.clone();
        if selector(&mut text, tenant)? {
            selectors.push(text);
        }
    }
    ask.selectors = selectors;
    Ok(!had_any || !ask.selectors.is_empty())
}

pub(super) fn label(frame: Bytes, texts: Texts, tenant: &str) -> Result<Bytes> {
    match decode_frame(frame.clone())? {
        Reply::LabelSets(LabelSets { sets }) => {
            let sets = sets.iter().map(|labels| with_tenant(labels, tenant).map(Bytes::from)).collect::<Result<_>>()?;
            Ok(encode_frame(Reply::LabelSets(LabelSets { sets })))
        }
        Reply::Texts(mut found) => {
            texts.of(&mut found.texts, tenant);
            Ok(encode_frame(Reply::Texts(found)))
        }
        _ => Ok(frame),
    }
}
