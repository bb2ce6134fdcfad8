//! `tempopb.StreamingQuerier`: searches and metrics send updates and then their complete answer. Tags come in one message.
mod pace;
mod update;

use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use futures::stream::{self, StreamExt};
use tonic::server::NamedService;
use tonic::{Request, Response, Status};
use trine_query::aside;
use trine_query::fragment::Language;
use trine_query::scatter::QueryContext;
use trine_query::traceql::{self, MetricsAnswer, SearchAnswer, SearchQuery, SearchRequest, TagScope};
use trine_store::model::Signal;

use self::pace::{Charged, Messages, Pending, paced};
use self::update::Update;
use super::metrics::{self, Asked};
use super::pb::streaming_querier_server::{StreamingQuerier, StreamingQuerierServer};
use super::{params, pb, search, tags};
use crate::credentials::restrictions_of;
use crate::error::{ApiError, Family};
use crate::request::call::{scatter_of, scatter_with_kept};
use crate::request::completeness::is_strict;
use crate::request::kept;
use crate::request::reader;
use crate::request::tenant::tenants_of;
use crate::state::Api;
use crate::state::running::Listed;
use crate::state::slow::Watched;

const METRICS: &str = "tempo_metrics_stream";

#[derive(Clone, Debug)]
struct Querier(Api);

/// Adds the service to a router.
pub(crate) fn services(router: Router, api: &Api) -> Router {
    let path = format!("/{}/{{*rest}}", StreamingQuerierServer::<Querier>::NAME);
    router.route_service(&path, StreamingQuerierServer::new(Querier(api.clone())))
}

fn messages<T: Send + 'static>(items: Vec<T>) -> Messages<T> {
    Box::pin(stream::iter(items.into_iter().map(Ok)))
}

impl Querier {
    /// `operation` decides whether the request may name several tenants.
    fn accept<M>(&self, request: Request<M>, operation: &str) -> Result<(M, QueryContext), ApiError> {
        self.0.check_ready()?;
        let headers = request.metadata().clone().into_headers();
        let tenant: Arc<str> = tenants_of(&headers, self.0.config().require_tenant, operation)?;
        self.0.check_not_deleted(&tenant)?;
        let (listed, restrictions) = (request.extensions().get(), restrictions_of(request.extensions(), &tenant));
        let ctx = self.0.listed_context(listed, &tenant, restrictions, None, is_strict(&self.0, &tenant, &headers));
        Ok((request.into_inner(), ctx))
    }

    /// Accepts a query, and counts it as a read of its spans.
    fn accept_read<M>(
        &self,
        request: Request<M>,
        operation: &str,
        text: fn(&M) -> &str,
    ) -> Result<(M, QueryContext, Listed), ApiError> {
        let (headers, extensions) = (request.metadata().clone().into_headers(), request.extensions().clone());
        let (message, ctx) = self.accept(request, operation)?;
        reader::note(&self.0, &ctx.tenant, (&headers, &extensions), Language::TraceQl, text(&message));
        let listed = extensions.get::<Listed>().cloned().unwrap_or_else(|| self.0.list(&ctx.tenant, "traceql", ""));
        listed.describe("traceql", text(&message));
        Ok((message, ctx, listed))
    }

    fn range_ns(&self, ctx: &QueryContext, start_s: u32, end_s: u32) -> Result<(i64, i64), ApiError> {
        params::range_ns(i64::from(start_s), i64::from(end_s), &self.0.config_of(&ctx.tenant), self.0.now_ns())
    }

    fn finish<T: Send + 'static>(
        &self,
        operation: &'static str,
        started: Instant,
        outcome: Result<Vec<T>, ApiError>,
    ) -> Result<Response<Messages<T>>, Status> {
        self.count(operation, started, &outcome);
        outcome.map(|items| Response::new(messages(items))).map_err(|e| e.to_grpc())
    }

    fn count<T>(&self, operation: &'static str, started: Instant, outcome: &Result<T, ApiError>) {
        let status = outcome.as_ref().map_or_else(|e| e.status(Family::Tempo).as_u16(), |_| 200);
        self.0.registry().count_request(operation, status, started.elapsed());
    }

    /// Answers with the updates of a query. An error before the first message is the status of the call.
    async fn stream<T: Update, F: Future<Output = Result<Charged<T>, ApiError>> + Send + 'static>(
        &self,
        operation: &'static str,
        run: impl FnOnce(Self, Pending<T>) -> F + Send + 'static,
    ) -> Result<Response<Messages<T>>, Status> {
        let started = Instant::now();
        let querier = self.clone();
        let mut messages = paced(|pending| async move {
            let outcome = aside::run(Box::pin(run(querier.clone(), pending))).await;
            querier.count(operation, started, &outcome);
            outcome
        });
        let first = messages.next().await.ok_or_else(|| Status::internal("the query ended without an answer"))??;
        Ok(Response::new(stream::iter([Ok(first)]).chain(messages).boxed()))
    }

    async fn run_search(
        self,
        request: Request<pb::SearchRequest>,
        pending: Pending<pb::SearchResponse>,
    ) -> Result<Charged<pb::SearchResponse>, ApiError> {
        let (r, ctx, listed) =
            self.accept_read(request, "tempo_search", |r| if r.query.is_empty() { "{}" } else { &r.query })?;
        let (start_ns, end_ns) = self.range_ns(&ctx, r.start, r.end)?;
        params::check_query(&r.query)?;
        let ns = |ms: u32| (ms > 0).then(|| i64::from(ms) * 1_000_000);
        let query = if r.query.is_empty() {
            SearchQuery::Tags {
                tags: r.tags.into_iter().collect(),
                min_duration_ns: ns(r.min_duration_ms),
                max_duration_ns: ns(r.max_duration_ms),
            }
        } else {
            SearchQuery::TraceQl(r.query)
        };
        let limit = if r.limit == 0 { 20 } else { i64::from(r.limit) };
        let request = SearchRequest {
            query,
            start_ns,
            end_ns,
            limit: params::check_limit(limit, self.0.config())?,
            spans_per_set: params::check_spans(r.spans_per_span_set as usize)?,
        };
        let mut watched = Watched::search(&ctx.tenant, &request, self.0.config().slow_query_ms);
        let message = |answer: &SearchAnswer| {
            search::rendering(&ctx, answer.held.as_deref()).map(|held| (search::response_of(answer), held))
        };
        let mut report = |done, part: &SearchAnswer| message(part).map(|update| pending.add(done, update));
        let answer = listed
            .run(traceql::search_in_slices(&scatter_with_kept(&self.0, &ctx.tenant), &ctx, &request, &mut report))
            .await?;
        watched.inspected(answer.metrics, answer.traces.len());
        Ok(message(&answer)?)
    }

    async fn run_metrics<T: Update>(
        &self,
        asked: Asked,
        ctx: &QueryContext,
        listed: &Listed,
        pending: Pending<T>,
        render: fn(&MetricsAnswer, usize) -> T,
    ) -> Result<Charged<T>, ApiError> {
        let request = asked.request(self.0.limits_of(&ctx.tenant).traces_metrics_range_ms)?;
        let mut watched = Watched::span_metrics(&ctx.tenant, &request, self.0.config().slow_query_ms);
        let message = |answer: &MetricsAnswer| {
            search::rendering(ctx, answer.held.as_deref()).map(|held| (render(answer, request.series_max), held))
        };
        let mut report = |done, part: &MetricsAnswer| message(part).map(|update| pending.add(done, update));
        let scatter = scatter_of(&self.0, &ctx.tenant);
        let query = async {
            let outcome = traceql::metrics_in_slices(&scatter, ctx, &request, &mut report).await;
            metrics::or_first_series(outcome, &scatter, ctx, &request).await
        };
        let mut answer = listed.run(query).await?;
        answer.completeness.notes.extend(kept::uncounted(&self.0, &ctx.tenant, Signal::Traces, request.start_ns));
        watched.inspected(answer.metrics, answer.series.len());
        Ok(message(&answer)?)
    }

    async fn run_range(
        self,
        request: Request<pb::QueryRangeRequest>,
        pending: Pending<pb::QueryRangeResponse>,
    ) -> Result<Charged<pb::QueryRangeResponse>, ApiError> {
        let (r, ctx, listed) = self.accept_read(request, "tempo_metrics", |r| &r.query)?;
        let ns = |ns: u64| i64::try_from(ns).unwrap_or(i64::MAX);
        // A message without a step has 0 in its place.
        let step_ns = if r.step == 0 { metrics::default_step_ns(ns(r.end) - ns(r.start)) } else { ns(r.step) };
        let asked = Asked {
            query: r.query,
            start_ns: ns(r.start),
            end_ns: ns(r.end),
            step_ns: (!r.instant).then_some(step_ns),
            exemplars: r.exemplars as usize,
            series_max: r.max_series as usize,
        };
        self.run_metrics(asked, &ctx, &listed, pending, metrics::range_message).await
    }

    async fn run_instant(
        self,
        request: Request<pb::QueryInstantRequest>,
        pending: Pending<pb::QueryInstantResponse>,
    ) -> Result<Charged<pb::QueryInstantResponse>, ApiError> {
        let (r, ctx, listed) = self.accept_read(request, "tempo_metrics", |r| &r.query)?;
        let ns = |ns: u64| i64::try_from(ns).unwrap_or(i64::MAX);
        let (start_ns, end_ns) = (ns(r.start), ns(r.end));
        let asked = Asked { query: r.query, start_ns, end_ns, step_ns: None, exemplars: 0, series_max: 0 };
        let answer = self.run_metrics(asked, &ctx, &listed, pending, metrics::instant_message).await?;
        update::check_one_message(&answer.0)?;
        Ok(answer)
    }

    async fn run_tags(
        &self,
        request: Request<pb::SearchTagsRequest>,
        v1: bool,
    ) -> Result<traceql::TagsAnswer, ApiError> {
        let (r, ctx) = self.accept(request, "tempo_tags")?;
        let (start_ns, end_ns) = self.range_ns(&ctx, r.start, r.end)?;
        let (scope, limit) = (TagScope::parse(&r.scope)?, r.max_tags_per_scope as usize);
        params::check_query(&r.query)?;
        let scatter = scatter_with_kept(&self.0, &ctx.tenant);
        Ok(if v1 {
            traceql::tags_v1(&scatter, &ctx, scope, start_ns, end_ns, limit).await?
        } else {
            traceql::tags(&scatter, &ctx, scope, &r.query, start_ns, end_ns, limit).await?
        })
    }

    async fn run_values(
        &self,
        request: Request<pb::SearchTagValuesRequest>,
        v1: bool,
    ) -> Result<traceql::TagValuesAnswer, ApiError> {
        let (r, ctx) = self.accept(request, "tempo_tag_values")?;
        let (start_ns, end_ns) = self.range_ns(&ctx, r.start, r.end)?;
        params::check_query(&r.query)?;
        let (scatter, limit) = (scatter_with_kept(&self.0, &ctx.tenant), r.max_tag_values as usize);
        Ok(if v1 {
            traceql::tag_values_v1(&scatter, &ctx, &r.tag_name, start_ns, end_ns, limit).await?
        } else {
            traceql::tag_values(&scatter, &ctx, &r.tag_name, &r.query, start_ns, end_ns, limit).await?
        })
    }
}

#[tonic::async_trait]
impl StreamingQuerier for Querier {
    type MetricsQueryRangeStream = Messages<pb::QueryRangeResponse>;
    type MetricsQueryInstantStream = Messages<pb::QueryInstantResponse>;

    async fn metrics_query_range(
        &self,
        request: Request<pb::QueryRangeRequest>,
    ) -> Result<Response<Self::MetricsQueryRangeStream>, Status> {
        self.stream(METRICS, |querier, pending| querier.run_range(request, pending)).await
    }

    async fn metrics_query_instant(
        &self,
        request: Request<pb::QueryInstantRequest>,
    ) -> Result<Response<Self::MetricsQueryInstantStream>, Status> {
        self.stream(METRICS, |querier, pending| querier.run_instant(request, pending)).await
    }

    type SearchStream = Messages<pb::SearchResponse>;
    type SearchTagsStream = Messages<pb::SearchTagsResponse>;
    type SearchTagsV2Stream = Messages<pb::SearchTagsV2Response>;
    type SearchTagValuesStream = Messages<pb::SearchTagValuesResponse>;
    type SearchTagValuesV2Stream = Messages<pb::SearchTagValuesV2Response>;

    async fn search(&self, request: Request<pb::SearchRequest>) -> Result<Response<Self::SearchStream>, Status> {
        self.stream("tempo_search_stream", |querier, pending| querier.run_search(request, pending)).await
    }

    async fn search_tags(
        &self,
        request: Request<pb::SearchTagsRequest>,
    ) -> Result<Response<Self::SearchTagsStream>, Status> {
        let started = Instant::now();
        let outcome = self.run_tags(request, true).await.map(|a| vec![tags::tags_message(&a)]);
        self.finish("tempo_tags_stream", started, outcome)
    }

    async fn search_tags_v2(
        &self,
        request: Request<pb::SearchTagsRequest>,
    ) -> Result<Response<Self::SearchTagsV2Stream>, Status> {
        let started = Instant::now();
        let outcome = self.run_tags(request, false).await.map(|a| vec![tags::tags_v2_message(&a)]);
        self.finish("tempo_tags_stream", started, outcome)
    }

    async fn search_tag_values(
        &self,
        request: Request<pb::SearchTagValuesRequest>,
    ) -> Result<Response<Self::SearchTagValuesStream>, Status> {
        let started = Instant::now();
        let outcome = self.run_values(request, true).await.map(|a| vec![tags::values_message(&a)]);
        self.finish("tempo_tag_values_stream", started, outcome)
    }

    async fn search_tag_values_v2(
        &self,
        request: Request<pb::SearchTagValuesRequest>,
    ) -> Result<Response<Self::SearchTagValuesV2Stream>, Status> {
        let started = Instant::now();
        let outcome = self.run_values(request, false).await.map(|a| vec![tags::values_v2_message(&a)]);
        self.finish("tempo_tag_values_stream", started, outcome)
    }
}
