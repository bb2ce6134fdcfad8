//! Prometheus' external labels. Remote read adds them to each series that has no label of that name, and queries do not.
//!
//! The import takes them off again unless `--keep-label` names them, so the cluster answers as the old system does.
use trine_protocol::text::columns::printable;
use trine_store::index::{MatchOp, Matcher};

use super::api::{Api, NAME};
use crate::error::Error;
use crate::import::live::Task;
use crate::moment::now_ms;
use crate::out;
use crate::transfer::Range;

/// Max external labels that some series have stored with the same value. Each doubles the selections.
const STORED_MAX: usize = 6;

/// Series that lose the same labels.
#[derive(Clone)]
pub(super) struct Selection {
    pub(super) matchers: Vec<Matcher>,
    pub(super) added: Vec<(String, String)>,
}

/// Divides the sets of matchers so that a series keeps a stored label that equals an external one.
pub(super) async fn selections(api: &Api, task: &Task, sets: &[Vec<Matcher>]) -> Result<Vec<Selection>, Error> {
    let external = api.external_labels().await?;
    check_flags(task, &external)?;
    let whole = |set: &Vec<Matcher>| Selection { matchers: set.clone(), added: Vec::new() };
    let mut selections: Vec<_> = sets.iter().map(whole).collect();
    for (name, value) in external.iter().filter(|(name, value)| value.is_empty() || !task.keep_labels.contains(name)) {
        let mut with_own = Vec::new();
        if !value.is_empty() && is_stored(api, task, name, value).await? {
            let mut matcher = Matcher::equal(name, value);
            with_own.clone_from(&selections);
            with_own.iter_mut().for_each(|selection| selection.matchers.push(matcher.clone()));
            matcher.op = MatchOp::NotEq;
            selections.iter_mut().for_each(|selection| selection.matchers.push(matcher.clone()));
        }
        selections.iter_mut().for_each(|selection| selection.added.push((name.clone(), value.clone())));
        selections.append(&mut with_own);
        if selections.len() > sets.len() << STORED_MAX {
            let text = format!("more than {STORED_MAX} external labels are also stored; name some in --keep-label");
            return Err(Error::Import(text));
        }
        if !task.drop_labels.contains(name) {
            out::note(printable(&format!(
                "leaving out the external label {name}={value:?}; --keep-label {name} adds it"
            )))?;
        }
    }
    Ok(selections)
}

fn check_flags(task: &Task, external: &[(String, String)]) -> Result<(), Error> {
    let names: Vec<&str> = external.iter().map(|(name, _)| name.as_str()).collect();
    if let Some(name) = task.drop_labels.iter().find(|name| task.keep_labels.contains(name)) {
        return Err(Error::Usage(format!("{name:?} is in both --drop-label and --keep-label")));
    }
    match task.drop_labels.iter().chain(&task.keep_labels).find(|name| !names.contains(&name.as_str())) {
        Some(name) => {
            Err(Error::Usage(format!("{name:?} is no external label of {}, which has {names:?}", task.old.url())))
        }
        None => Ok(()),
    }
}

/// Whether series of the old system have stored the label.
///
/// Fails if the cluster has it on other metrics and no flag names it. Remote write adds it, too, so the series would be doubled.
async fn is_stored(api: &Api, task: &Task, name: &String, value: &str) -> Result<bool, Error> {
    let label = [Matcher::equal(name, value)];
    let range = Range { end_ms: task.range.end_ms.max(now_ms()), ..task.range };
    let metrics = api.values(NAME, &label, range).await?;
    if let Some(trine) = task.trine.clone().filter(|_| !task.drop_labels.contains(name)) {
        let advice =
            format!("add --keep-label {name} if that server writes to the cluster, or else --drop-label {name}");
        let refusal = |cause: String| Error::Import(printable(&format!("{cause}; {advice}")));
        let found = Api::with_chunks(trine).values(NAME, &label, range).await;
        let found = found.map_err(|failure| refusal(format!("look for Prometheus' external labels: {failure}")))?;
        if found.iter().any(|metric| metrics.binary_search(metric).is_err()) {
            return Err(refusal(format!(
                "the cluster has series with {name}={value:?}, an external label of {}",
                task.old.url()
            )));
        }
    }
    Ok(!metrics.is_empty())
}
