//! Checks a day against Tempo's list of services. Its count is only the number of spans that the import's own searches found.
use std::collections::BTreeSet;
use std::pin::pin;

use futures::TryStreamExt;
use serde::Deserialize;

use super::{READS, TRACE_BYTES_MAX, Tempo};
use crate::client::Failure;
use crate::client::remote::Remote;
use crate::error::Error;
use crate::import::live::has_listed;
use crate::moment::now_ms;
use crate::transfer::traces::{Lookup, ms_of};
use crate::transfer::{Range, in_parts};

/// Max services of a day whose traces are sampled.
const SERVICES_MAX: usize = 200;
const ANSWER_BYTES_MAX: usize = 8 << 20;
/// Tempo lists the services of whole blocks, which may reach so far beyond a range.
const MARGIN_MS: i64 = 3 * 3_600_000;

/// `tempopb.SearchTagValuesV2Response`.
#[derive(Deserialize)]
struct Values {
    #[serde(default, rename = "tagValues")]
    values: Vec<Value>,
}

#[derive(Deserialize)]
struct Value {
    #[serde(default)]
    value: String,
}

impl Tempo {
    /// Looks some traces of each service up in the cluster, and notices a day with services and no traces.
    pub(super) async fn doubt_by_index(
        &mut self,
        day: Range,
        is_empty: bool,
        trine: &Remote,
    ) -> Result<Option<String>, Error> {
        let mut services = BTreeSet::new();
        if self.has_index {
            self.has_index = has_listed(list(&self.search.remote, day, &mut services).await, "services", day)?;
        }
        let stored = Lookup { remote: trine.clone(), reads: READS, bytes_max: TRACE_BYTES_MAX };
        for service in &services {
            let mut sample = self.search.sample(Some(service), day).await?;
            sample.retain(|listed| (day.start_ms..=day.end_ms).contains(&ms_of(listed.start_ns)));
            let mut reads = pin!(stored.traces(sample));
            while let Some((listed, trace)) = reads.try_next().await? {
                if trace.spans.is_empty() && trace.flaw.is_none() {
                    let id = listed.id;
                    return Ok(Some(format!(
                        "Trine lacks the trace {id}, which Tempo finds for the service {service:?}"
                    )));
                }
            }
        }
        let near = day.widened(MARGIN_MS);
        let near = Range { end_ms: near.end_ms.min(now_ms()).max(day.end_ms), ..near };
        let is_suspect = is_empty && !services.is_empty() && self.search.is_for_everything();
        if is_suspect && self.search.sample(None, near).await?.is_empty() {
            return Ok(Some(
                "Tempo lists services, but its searches return no trace; check its ingestion_time_range_slack"
                    .to_owned(),
            ));
        }
        Ok(None)
    }
}

async fn list(tempo: &Remote, day: Range, services: &mut BTreeSet<String>) -> Result<(), Failure> {
    in_parts(tempo, day, async |tempo, part| {
        let times = [("start", (part.start_ms / 1000).max(1)), ("end", part.end_ms / 1000 + 1)];
        let request = tempo.get("/api/v2/search/tag/resource.service.name/values").query(&times);
        let found: Values = tempo.fetch(request, ANSWER_BYTES_MAX).await?.json()?;
        let room = SERVICES_MAX.saturating_sub(services.len());
        services.extend(found.values.into_iter().map(|found| found.value).filter(|name| !name.is_empty()).take(room));
        Ok(())
    })
    .await
}
