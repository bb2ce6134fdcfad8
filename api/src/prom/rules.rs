//! `rules` and `alerts`: states of the groups that the cluster evaluates, and the configuration API of Mimir's ruler.
mod filter;
mod page;
mod render;

use axum::Router;
use trine_query::aside;
use trine_query::memory::Charge;
use trine_query::rules::group::Language;
use trine_query::rules::status::{GroupStatus, RuleStates};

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
    let mut states = call.rule_states().await;
    states.groups.retain(|group| language.is_none_or(|language| group.language == language));
    // Pages need an order that stays, also of groups that differ in nothing but their language.
    states.groups.sort_by(|a, b| (&a.file, &a.name, a.language).cmp(&(&b.file, &b.name, b.language)));
    Ok(states)
}

/// Charges the alerts of some groups.
pub(crate) async fn charge(call: &Call, groups: &[GroupStatus]) -> trine_query::Result<Charge> {
    let ctx = call.context(None);
    let held = ctx.memory.charge(groups.iter().map(GroupStatus::alerts_bytes).sum())?;
    aside::weigh(&ctx, held.bytes()).await?;
    Ok(held)
}

async fn rules(call: Call) -> Outcome {
    let filter = Filter::new(&call.params)?;
    let page = Page::new(&call.params)?;
    let mut states = states(&call).await?;
    let (mut groups, next) = page.cut(states.groups, |group| filter.apply(group))?;
    let rules = groups.iter().flat_map(|g| g.rules.iter().map(|rule| (g.language, &*rule.name, &*rule.query)));
    states.warnings.extend(dropped::of_rules(&call.api, &call.tenant, rules, (call.api.now_ms(), i64::MAX)));
    if filter.excludes_alerts {
        let rules = groups.iter_mut().flat_map(|group| &mut group.rules);
        rules.filter_map(|rule| rule.alerting.as_mut()).for_each(|alerting| alerting.alerts = Vec::new());
    }
    let mut held = charge(&call, &groups).await?;
    let mut writer = open(held.account());
    writer.text().push_str("{\"groups\":");
    writer.nested_list(groups, |writer, group| render::push_group(writer, group, filter.excludes_alerts, &mut held))?;
    if let Some(token) = next {
        writer.text().push_str(&format!(",\"{}\":\"{token}\"", page.next_name()));
    }
    writer.text().push('}');
    end(writer, &states.warnings, &[])
}

async fn alerts(call: Call) -> Outcome {
    let states = states(&call).await?;
    let mut held = charge(&call, &states.groups).await?;
    let rules = states.groups.into_iter().flat_map(|group| group.rules);
    let alerts = rules.filter_map(|rule| rule.alerting).flat_map(|alerting| alerting.alerts);
    let mut writer = open(held.account());
    writer.text().push_str("{\"alerts\":");
    render::push_alerts(&mut writer, alerts, &mut held)?;
    writer.text().push('}');
    end(writer, &states.warnings, &[])
}
