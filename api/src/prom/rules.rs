//! `rules` and `alerts`: states of the groups that the cluster evaluates, and the configuration API of Mimir's ruler.
mod filter;
mod page;
mod render;

use axum::Router;
use trine_query::rules::group::Language;
use trine_query::rules::status::RuleStates;

use self::filter::Filter;
use self::page::Page;
use super::render::{end, open};
use crate::error::{ApiError, Family};
use crate::request::call::{Call, Outcome, get};
use crate::request::dropped;
use crate::ruler::{self, shown_rules};
use crate::state::Api;

/// Read paths below `/api/v1`, and those of Mimir's ruler.
pub(super) fn routes() -> Router<Api> {
    Router::new()
        .route("/api/v1/rules", get(Family::Prometheus, "prom_rules", rules))
        .route("/api/v1/alerts", get(Family::Prometheus, "prom_alerts", alerts))
        .merge(ruler::routes("/config/v1/rules", Language::PromQl))
}

/// States of the groups that a request is for, in the order of their files and names.
async fn states(call: &Call) -> Result<RuleStates, ApiError> {
    let language = shown_rules::chosen(&call.headers)?;
    let mut states = call.api.rules().states(&call.tenant).await;
    states.groups.retain(|group| language.is_none_or(|language| group.language == language));
    // Pages need an order that stays, also of groups that differ in nothing but their language.
    states.groups.sort_by(|a, b| (&a.file, &a.name, a.language).cmp(&(&b.file, &b.name, b.language)));
    Ok(states)
}

async fn rules(call: Call) -> Outcome {
    let filter = Filter::new(&call.params)?;
    let page = Page::new(&call.params)?;
    let mut states = states(&call).await?;
    let (groups, next) = page.cut(states.groups, |group| filter.apply(group))?;
    let rules = groups.iter().flat_map(|g| g.rules.iter().map(|rule| (g.language, &*rule.name, &*rule.query)));
    states.warnings.extend(dropped::of_rules(&call.api, &call.tenant, rules, (call.api.now_ms(), i64::MAX)));
    let mut writer = open(&call.context(None).memory);
    writer.text().push_str("{\"groups\":");
    writer.list(&groups, |out, group| render::push_group(out, group, filter.excludes_alerts))?;
    if let Some(token) = next {
        writer.text().push_str(&format!(",\"{}\":\"{token}\"", page.next_name()));
    }
    writer.text().push('}');
    end(writer, &states.warnings, &[])
}

async fn alerts(call: Call) -> Outcome {
    let states = states(&call).await?;
    let rules = states.groups.iter().flat_map(|group| &group.rules);
    let alerts = rules.filter_map(|rule| rule.alerting.as_ref()).flat_map(|alerting| &alerting.alerts);
    let mut writer = open(&call.context(None).memory);
    writer.text().push_str("{\"alerts\":");
    writer.list(alerts, render::push_alert)?;
    writer.text().push('}');
    end(writer, &states.warnings, &[])
}
