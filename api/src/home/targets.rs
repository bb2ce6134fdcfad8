//! `GET /targets`: the scrape targets of the whole cluster, by job. Those that are down come first.
use axum::extract::State;
use axum::response::Response;
use http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY};
use http::{HeaderValue, StatusCode};
use trine_query::targets::{ActiveTarget, Targets, TargetsAsk};

use super::{POLICY, STYLE, escaped};
use crate::notifications::idle_jobs;
use crate::reply;
use crate::state::Api;

/// Targets of one job that the page lists.
const LISTED_MAX: usize = 200;

pub(super) async fn targets(State(api): State<Api>) -> Response {
    let mut found = api.rules().targets(TargetsAsk { with_active: true, ..TargetsAsk::default() }).await;
    found.warnings.extend(idle_jobs(&api.health().troubles()));
    let mut response = reply::with_type(StatusCode::OK, "text/html; charset=utf-8", html(found));
    for (name, value) in [(CACHE_CONTROL, "no-store"), (CONTENT_SECURITY_POLICY, POLICY)] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

fn html(mut found: Targets) -> String {
    let mut page = format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\"><title>Scrape targets</title>\
         <meta name=\"viewport\" content=\"width=device-width\"><style>{STYLE}</style></head><body><h1>Scrape targets</h1>\n"
    );
    for warning in &found.warnings {
        page += &format!("<section class=\"state bad\"><p>{}</p></section>\n", escaped(warning));
    }
    if found.active.is_empty() {
        page += "<p>The cluster scrapes no targets. Its jobs come from <code>prometheus.config_file</code> and \
                 <code>prometheus.object</code>.</p>\n";
    }
    for job in found.active.chunk_by_mut(|a, b| a.pool == b.pool) {
        job.sort_by_key(is_up);
        let (name, up, all) = (escaped(&job[0].pool), job.iter().filter(|target| is_up(target)).count(), job.len());
        let class = if up == all { "state" } else { "state bad" };
        page += &format!("<section class=\"{class}\"><h2>{name}</h2><p class=\"dim\">{up} of {all} up</p><ul>\n");
        page.extend(job.iter().take(LISTED_MAX).map(line));
        page += "</ul></section>\n";
    }
    page + &format!(
        "<footer class=\"dim\">This page lists {LISTED_MAX} targets of a job. <code>trine targets</code> lists all, and \
         the dropped ones with their reasons.</footer></body></html>\n"
    )
}

fn is_up(target: &ActiveTarget) -> bool {
    target.last.as_ref().is_some_and(|last| last.error.is_none())
}

fn line(target: &ActiveTarget) -> String {
    let state = match &target.last {
        None => "not scraped yet".to_owned(),
        Some(last) => match &last.error {
            Some(error) => format!("down: {error}"),
            None => format!("up, {} samples in {:.3} s", last.samples, last.seconds),
        },
    };
    let owner = if target.owner.is_empty() { "no node" } else { &target.owner };
    let [url, state, owner] = [&target.url, &state, owner].map(escaped);
    format!("<li><code>{url}</code><div>{state}</div><div class=\"dim\">{owner}</div></li>\n")
}

#[cfg(test)]
mod tests {
    use trine_query::targets::LastScrape;

    use super::*;

    #[test]
    fn targets_that_are_down_come_first_and_their_errors_stay_text() {
        let target = |url: &str, error: Option<&str>| {
            let last = Some(LastScrape { time_ms: 1, seconds: 0.5, samples: 7, error: error.map(str::to_owned) });
            ActiveTarget { pool: "<j>".to_owned(), url: url.to_owned(), last, ..ActiveTarget::default() }
        };
        let page = html(Targets { active: vec![target("a", None), target("b", Some("<html>"))], ..Targets::default() });
        let places =
            ["<h2>&lt;j&gt;</h2>", "1 of 2 up", "down: &lt;html&gt;", "up, 7 samples"].map(|text| page.find(text));
        assert!(places[0].is_some() && places.is_sorted(), "{page}");
    }
}
