//! Recording rules that write their time, so that a lost or a second evaluation shows in their results.
use std::net::SocketAddr;

use serde_json::Value;

use super::PATIENCE;
use crate::client::{Client, TIMEOUT};
use crate::error::Result;
use crate::fact::now_ms;
use crate::scenario::check::require;
use crate::settings::Settings;
use crate::wait;

/// Number of groups. Each has its own slot, so some of them move with a split.
const GROUPS: usize = 10;
/// A group skips times on purpose once three evaluations in a row took longer than this.
const INTERVAL_MS: i64 = 5000;

pub(super) async fn create(client: &Client, at: SocketAddr) -> Result<()> {
    for n in 0..GROUPS {
        let rule = format!("{{record: chaos_tick, expr: vector(time()), labels: {{group: '{n}'}}}}");
        let group = format!("name: clock-{n}\ninterval: {INTERVAL_MS}ms\nrules:\n- {rule}\n");
        wait::until("a stored group of rules", PATIENCE, || async {
            let request = client.http().post(format!("http://{at}/config/v1/rules/chaos")).timeout(TIMEOUT);
            let reply = request.header("content-type", "application/yaml").body(group.clone()).send().await;
            reply.and_then(reqwest::Response::error_for_status).map_err(|error| error.to_string())
        })
        .await?;
    }
    Ok(())
}

/// Waits until each group has reached the present, and requires that all results lie at scheduled times. If time is
/// judged, each of these times must have one.
///
/// Returns the numbers of results and of skipped times since `from_ms`.
pub(super) async fn wait_evaluated(
    client: &Client,
    at: SocketAddr,
    from_ms: i64,
    settings: Settings,
) -> Result<(usize, i64)> {
    let present_ms = now_ms() - INTERVAL_MS;
    let groups = wait::until("present results of all rules", PATIENCE, || async {
        let query = format!("chaos_tick[{}ms]", now_ms() - from_ms);
        let reply = client.get(at, "/api/v1/query", vec![("query", query)]).await.map_err(|error| error.to_string())?;
        let groups: Vec<Vec<i64>> = reply["data"]["result"].as_array().into_iter().flatten().map(times_ms).collect();
        let present = groups.iter().filter(|times| times.last() >= Some(&present_ms)).count();
        if present == GROUPS { Ok(groups) } else { Err(format!("{present} groups have them")) }
    });
    let groups = groups.await?;
    let mut skipped = 0;
    for pair in groups.iter().flat_map(|times| times.windows(2)) {
        let gap_ms = pair[1] - pair[0];
        require(gap_ms > 0 && gap_ms % INTERVAL_MS == 0, "a rule is evaluated only at its times, and once", pair)?;
        require(gap_ms == INTERVAL_MS || !settings.judges_time, "a rule is evaluated at each of its times", pair)?;
        skipped += gap_ms / INTERVAL_MS - 1;
    }
    Ok((groups.iter().map(Vec::len).sum(), skipped))
}

fn times_ms(series: &Value) -> Vec<i64> {
    let samples = series["values"].as_array().into_iter().flatten();
    samples.filter_map(|sample| sample[0].as_f64()).map(|time_s| (time_s * 1000.0).round() as i64).collect()
}
