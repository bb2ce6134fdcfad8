//! Queries over several tenants: each one is asked alone, and its name becomes a label of what comes back.
mod kept;
mod logql;
mod promql;
mod traceql;

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt};
use trine_store::index::Matcher;
use trine_store::model::Labels;

pub use self::kept::Kept;
use crate::error::{Error, Result};
use crate::fragment::filter::{Filter, not_allowed};
use crate::fragment::{Fragment, Language};
use crate::scatter::{Item, QueryContext, Scatter};

/// Label that has the name of a result's tenant.
pub const TENANT_LABEL: &str = "__tenant_id__";
/// New name of a label of that name in the data.
const ORIGINAL_LABEL: &str = "original___tenant_id__";

/// The shards of a cluster, for some tenants at once.
pub struct Tenants {
    behind: Arc<dyn Scatter>,
    names: Arc<[Arc<str>]>,
}

impl Tenants {
    pub fn new(behind: Arc<dyn Scatter>, names: Arc<[Arc<str>]>) -> Self {
        Self { behind, names }
    }
}

/// Meaning of the texts in the frames of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Texts {
    /// Names of labels: that of the tenant belongs to them.
    Names,
    /// Any text stands for the tenant, whose label's values were asked for.
    Tenants,
    Others,
}

impl Texts {
    /// The texts of one tenant as the asking node gets them.
    fn of(self, texts: &mut Vec<String>, tenant: &str) {
        match self {
            Self::Names if !texts.is_empty() => {
                for name in texts.iter_mut().filter(|name| *name == TENANT_LABEL) {
                    ORIGINAL_LABEL.clone_into(name);
                }
                texts.push(TENANT_LABEL.to_owned());
            }
            Self::Tenants if !texts.is_empty() => *texts = vec![tenant.to_owned()],
            Self::Names | Self::Tenants | Self::Others => {}
        }
    }
}

/// Change of the frames of one tenant.
type Label = Box<dyn Fn(Bytes, &str) -> Result<Bytes> + Send>;

/// The question to one tenant, and what happens to its answer; `None` if the question does not concern the tenant.
fn narrowed(fragment: &Fragment, tenant: &str) -> Result<Option<(Fragment, Label)>> {
    let Fragment { language, payload } = fragment;
    let with = |label: fn(Bytes, Texts, &str) -> Result<Bytes>| {
        move |(payload, texts)| -> (Bytes, Label) { (payload, Box::new(move |frame, name| label(frame, texts, name))) }
    };
    let narrowed = match language {
        Language::PromQl => promql::narrowed(payload, tenant)?.map(with(promql::label)),
        Language::LogQl => logql::narrowed(payload, tenant)?.map(with(logql::label)),
        Language::TraceQl => traceql::narrowed(payload, tenant)?,
    };
    Ok(narrowed.map(|(payload, label)| (Fragment { language: *language, payload }, label)))
}

impl Tenants {
    /// Asks for each tenant on its own.
    fn ask(
        &self,
        ctx: &QueryContext,
        fragment: &Fragment,
        ask: impl Fn(&QueryContext, Fragment) -> BoxStream<'static, Result<Item>>,
    ) -> BoxStream<'static, Result<Item>> {
        let mut answers = Vec::with_capacity(self.names.len());
        for name in self.names.iter() {
            let (fragment, label) = match narrowed(fragment, name) {
                Ok(Some(asked)) => asked,
                Ok(None) => continue,
                Err(error) => return stream::iter([Err(error)]).boxed(),
            };
            let ctx = QueryContext { tenant: name.clone(), ..ctx.clone() };
            let name = name.clone();
            let labelled = move |item: Result<Item>| match item? {
                Item::Frame(frame) => label(frame, &name).map(Item::Frame),
                other @ (Item::ShardDone(_) | Item::Note(_)) => Ok(other),
            };
            answers.push(ask(&ctx, fragment).map(labelled));
        }
        stream::select_all(answers).boxed()
    }
}

impl Scatter for Tenants {
    fn scatter(&self, ctx: &QueryContext, fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.ask(ctx, &fragment, |ctx, fragment| self.behind.scatter(ctx, fragment))
    }

    fn scatter_trace(&self, ctx: &QueryContext, id: &[u8; 16], fragment: Fragment) -> BoxStream<'static, Result<Item>> {
        self.ask(ctx, &fragment, |ctx, fragment| self.behind.scatter_trace(ctx, id, fragment))
    }

    fn has_filters(&self) -> bool {
        self.behind.has_filters()
    }

    fn check_filters(&self, first: &Filter) -> Result<()> {
        Err(not_allowed(first.language, "a query of several tenants"))
    }

    /// The asking node puts everything together, because only it knows the label.
    fn splits_series(&self, _: &[Matcher]) -> bool {
        true
    }
}

/// Labels with the tenant's name.
fn with_tenant(labels: &[u8], tenant: &str) -> Result<Vec<u8>> {
    let corrupt = |reason: String| Error::Corrupt { what: "labels", reason };
    let labels = Labels::decode(labels).map_err(|error| corrupt(error.to_string()))?;
    let renamed = labels.iter().map(|(name, value)| (if name == TENANT_LABEL { ORIGINAL_LABEL } else { name }, value));
    let all =
        Labels::from_pairs(renamed.chain([(TENANT_LABEL, tenant)])).map_err(|error| corrupt(error.to_string()))?;
    Ok(all.as_bytes().to_vec())
}

/// Whether matchers of the tenant's label allow a tenant, and the others, in the words of the data.
fn split(matchers: Vec<Matcher>, tenant: &str) -> (bool, Vec<Matcher>) {
    let (of_tenant, mut others): (Vec<Matcher>, Vec<Matcher>) =
        matchers.into_iter().partition(|matcher| matcher.name == TENANT_LABEL);
    for matcher in others.iter_mut().filter(|matcher| matcher.name == ORIGINAL_LABEL) {
        TENANT_LABEL.clone_into(&mut matcher.name);
    }
    (of_tenant.iter().all(|matcher| matcher.matches(tenant)), others)
}

#[cfg(test)]
mod tests;
