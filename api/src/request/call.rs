//! What happens around every request: readiness, tenant, body under limits, counters, errors in the protocol's words.
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{RawPathParams, Request, State};
use axum::response::Response;
use axum::routing::{MethodFilter, MethodRouter, on};
use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::CONTENT_TYPE;
use http::{Extensions, HeaderMap, Method, StatusCode, Version};
use serde::de::DeserializeOwned;
use tokio::sync::Semaphore;
use trine_query::aside;
use trine_query::scatter::{QueryContext, Restrictions, Scatter};
use trine_query::tenants::Tenants;

use crate::config::ApiConfig;
use crate::credentials::{Holder, restrictions_of};
use crate::decode::body;
use crate::decode::budget::Held;
use crate::error::{ApiError, Family};
use crate::request::answer;
use crate::request::completeness::{is_strict, refuses_partial};
use crate::request::connection::Connection;
use crate::request::inner_queries::InnerQueries;
use crate::request::kept;
use crate::request::params::Params;
use crate::request::reply;
use crate::request::tenant::tenants_of;
use crate::state::Api;
use crate::state::running::Listed;
use crate::text::json_body;

/// Requests with this parameter, which VictoriaMetrics has, too, get no answer that is kept from before.
const NO_CACHE: &str = "nocache";
/// Parameter of queries that are to tell what they cost.
pub(crate) const STATS: &str = "stats";
/// Bodies above this are decoded on the blocking pool instead of an HTTP thread.
pub(super) const DECODE_INLINE_BYTES_MAX: usize = 64 << 10;
/// Delay of the answer to a tenant over its limit. A client that ignores `Retry-After` would otherwise send its body again
/// at once, and take the CPU of other tenants.
const REFUSAL_PAUSE: Duration = Duration::from_millis(250);

/// Decodes at a time, one a core: more would take turns with the threads that answer queries.
static DECODES: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)));

pub(crate) type Outcome = Result<Response, ApiError>;

/// One request, past the common checks.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) api: Api,
    /// One tenant, or several as `a|b` where the operation takes them.
    pub(crate) tenant: Arc<str>,
    pub(crate) headers: HeaderMap,
    /// Values that the connection has added to the request.
    pub(crate) extensions: Extensions,
    pub(crate) params: Params,
    path: Vec<(String, String)>,
    /// As it came, still encoded; empty for queries (their form is in `params`).
    pub(crate) body: Bytes,
    /// Budget that the body holds; taken along by whoever decodes it.
    pub(crate) held: Held,
}

impl Call {
    /// Returns a request of the same client with other parameters, and without path and body.
    pub(crate) fn with_params(&self, params: Params) -> Self {
        Self {
            api: self.api.clone(),
            tenant: self.tenant.clone(),
            headers: self.headers.clone(),
            extensions: self.extensions.clone(),
            params,
            path: Vec::new(),
            body: Bytes::new(),
            held: self.held.beside(),
        }
    }

    /// A percent-decoded part of the path.
    pub(crate) fn path(&self, name: &str) -> &str {
        self.path.iter().find(|(n, _)| n == name).map_or("", |(_, v)| v)
    }

    /// A header's value; empty when absent or not ASCII.
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).and_then(|v| v.to_str().ok()).unwrap_or_default()
    }

    /// The token of a request that needs the scope `rules`, while tokens are required.
    pub(crate) fn holder(&self) -> Option<&Holder> {
        self.extensions.get()
    }

    pub(crate) fn scatter(&self) -> Arc<dyn Scatter> {
        scatter_with(self.api.read().scatter(), &self.api, &self.tenant, &self.headers)
    }

    /// The shards with kept traces and lines, for a request that counts nothing.
    pub(crate) fn scatter_with_kept(&self) -> Arc<dyn Scatter> {
        scatter_with(kept::shards(&self.api, &self.tenant), &self.api, &self.tenant, &self.headers)
    }

    /// Context of this query; `timeout_ms` is what the client asked for.
    pub(crate) fn context(&self, timeout_ms: Option<i64>) -> QueryContext {
        let strict = is_strict(&self.api, &self.tenant, &self.headers) || refuses_partial(&self.params);
        let no_cache = matches!(self.params.get(NO_CACHE), Some("1" | "true"));
        let count_steps = self.params.get(STATS).is_some_and(|value| !value.is_empty());
        let ctx = self.api.listed_context(self.extensions.get(), &self.tenant, self.restrictions(), timeout_ms, strict);
        QueryContext { no_cache, count_steps, ..ctx }
    }

    /// Context of a query that the request has listed itself, and that refuses a partial answer.
    pub(crate) fn strict_context(&self, listed: &Listed, timeout_ms: Option<i64>) -> QueryContext {
        self.api.listed_context(Some(listed), &self.tenant, self.restrictions(), timeout_ms, true)
    }

    pub(crate) fn restrictions(&self) -> Restrictions {
        restrictions_of(&self.extensions, &self.tenant)
    }

    /// Lists the request under these words. A request that is listed already keeps its entry and its account.
    pub(crate) fn list(&self, language: &'static str, text: &str) -> Listed {
        let Some(listed) = self.extensions.get::<Listed>() else { return self.api.list(&self.tenant, language, text) };
        listed.describe(language, text);
        listed.clone()
    }

    /// Lists the request by its query text, or else by its operation. All its contexts then share one account.
    fn enter(&mut self, family: Family, operation: &str) -> (Listed, Option<Connection>) {
        let language = match family {
            Family::Loki => "logql",
            Family::Tempo => "traceql",
            _ => "promql",
        };
        let listed = self.list(language, self.params.get_any(&["query", "q", "match[]", "tags"]).unwrap_or(operation));
        self.extensions.insert(listed.clone());
        (listed, self.extensions.get().cloned())
    }
}

/// The shards as queries of a tenant see them, or of several as `a|b`.
pub(crate) fn scatter_of(api: &Api, tenants: &str) -> Arc<dyn Scatter> {
    scatter_with(api.read().scatter(), api, tenants, &HeaderMap::new())
}

/// The same with kept traces and lines.
pub(crate) fn scatter_with_kept(api: &Api, tenants: &str) -> Arc<dyn Scatter> {
    scatter_with(kept::shards(api, tenants), api, tenants, &HeaderMap::new())
}

fn scatter_with(behind: Arc<dyn Scatter>, api: &Api, tenants: &str, headers: &HeaderMap) -> Arc<dyn Scatter> {
    match tenants.contains('|') {
        true => Arc::new(Tenants::new(behind, tenants.split('|').map(Arc::from).collect())),
        false => Arc::new(InnerQueries::new(behind, api, headers)),
    }
}

/// Reads the document of a request. The refusal has its `name` and an example.
pub(crate) fn parse_like<T: DeserializeOwned>(body: &[u8], name: &str, example: &str) -> Result<T, ApiError> {
    let wrong = |error| ApiError::BadRequest(format!("not {name}: {error}. Send a document like {example}"));
    json_body::parse_object(body).map_err(wrong)
}

/// Runs `decode` here when `bytes_len` is small, otherwise on the blocking pool.
pub(crate) async fn decode_off_thread<T: Send + 'static>(
    bytes_len: usize,
    decode: impl FnOnce() -> Result<T, ApiError> + Send + 'static,
) -> Result<T, ApiError> {
    if bytes_len <= DECODE_INLINE_BYTES_MAX {
        return decode();
    }
    let slot = DECODES.acquire().await.map_err(|e| ApiError::Internal(format!("decode slot: {e}")))?;
    let decode = move || {
        let _slot = slot;
        decode()
    };
    tokio::task::spawn_blocking(decode).await.map_err(|e| ApiError::Internal(format!("decode task: {e}")))?
}

/// The work of a route. It is boxed, so the code around it is compiled once and not for each route.
type Handler = Arc<dyn Fn(Call) -> BoxFuture<'static, Outcome> + Send + Sync>;

/// An `async fn(Call) -> Outcome`, or such a closure.
pub(crate) trait IntoHandler {
    fn into_handler(self) -> Handler;
}

impl<H, F> IntoHandler for H
where
    H: Fn(Call) -> F + Send + Sync + 'static,
    F: Future<Output = Outcome> + Send + 'static,
{
    fn into_handler(self) -> Handler {
        Arc::new(move |call| Box::pin(self(call)))
    }
}

/// A query route for GET and POST forms.
pub(crate) fn query(family: Family, operation: &'static str, handler: impl IntoHandler) -> MethodRouter<Api> {
    query_on(MethodFilter::GET.or(MethodFilter::POST), Ends::WithItsClient, family, operation, handler.into_handler())
}

/// A route that deletes something: DELETE only.
pub(crate) fn delete(family: Family, operation: &'static str, handler: impl IntoHandler) -> MethodRouter<Api> {
    query_on(MethodFilter::DELETE, Ends::ByItself, family, operation, handler.into_handler())
}

/// A route that changes something, told so by a form: POST and PUT.
pub(crate) fn change(family: Family, operation: &'static str, handler: impl IntoHandler) -> MethodRouter<Api> {
    query_on(MethodFilter::POST.or(MethodFilter::PUT), Ends::ByItself, family, operation, handler.into_handler())
}

type PathParams = Result<RawPathParams, RawPathParamsRejection>;

/// A query route for GET only.
pub(crate) fn get(family: Family, operation: &'static str, handler: impl IntoHandler) -> MethodRouter<Api> {
    query_on(MethodFilter::GET, Ends::WithItsClient, family, operation, handler.into_handler())
}

/// When a request's work is over, beside when it is done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ends {
    ByItself,
    /// Once the client has closed its connection: it only asked.
    WithItsClient,
}

impl Ends {
    /// The connection to watch. Over HTTP/2 hyper drops the requests of a client that left.
    fn connection(self, request: &Request) -> Option<Connection> {
        let watched = self == Self::WithItsClient && request.version() < Version::HTTP_2;
        request.extensions().get::<Connection>().filter(|_| watched).cloned()
    }
}

/// The outcome, unless the client leaves before.
async fn while_connected(connection: Option<Connection>, outcome: impl Future<Output = Outcome>) -> Outcome {
    let Some(connection) = connection else { return outcome.await };
    tokio::select! {
        biased;
        outcome = outcome => outcome,
        () = connection.closed() => Err(ApiError::Canceled),
    }
}

fn query_on(
    methods: MethodFilter,
    ends: Ends,
    family: Family,
    operation: &'static str,
    handler: Handler,
) -> MethodRouter<Api> {
    on(methods, move |State(api): State<Api>, path: PathParams, request: Request| {
        let handler = handler.clone();
        async move {
            let started = Instant::now();
            let connection = ends.connection(&request);
            let outcome = async {
                let path = path.map_err(|e| ApiError::BadRequest(e.body_text()))?;
                let mut call = accept_query(&api, &path, request, operation).await?;
                if ends == Ends::ByItself {
                    return aside::run(handler(call)).await;
                }
                let (listed, client) = call.enter(family, operation);
                let response = listed.run(aside::run(handler(call))).await?;
                answer::send(listed, client, response)
            };
            finish(&api, family, operation, started, while_connected(connection, outcome).await)
        }
    })
}

/// A route that takes a body to store: POST only.
pub(crate) fn ingest(
    family_of: fn(&HeaderMap) -> Family,
    operation: &'static str,
    bytes_max: fn(&ApiConfig) -> usize,
    handler: impl IntoHandler,
) -> MethodRouter<Api> {
    body_on(Ends::ByItself, family_of, operation, bytes_max, handler.into_handler())
}

/// A route of a query that is a body: POST only. The handler reads the text, so it calls [`Call::list`],
/// [`Listed::run`] and [`aside::run`].
pub(crate) fn query_body(
    family: fn(&HeaderMap) -> Family,
    operation: &'static str,
    bytes_max: fn(&ApiConfig) -> usize,
    handler: impl IntoHandler,
) -> MethodRouter<Api> {
    body_on(Ends::WithItsClient, family, operation, bytes_max, handler.into_handler())
}

fn body_on(
    ends: Ends,
    family_of: fn(&HeaderMap) -> Family,
    operation: &'static str,
    bytes_max: fn(&ApiConfig) -> usize,
    handler: Handler,
) -> MethodRouter<Api> {
    on(MethodFilter::POST, move |State(api): State<Api>, path: RawPathParams, request: Request| {
        let handler = handler.clone();
        async move {
            let started = Instant::now();
            let family = family_of(request.headers());
            let connection = ends.connection(&request);
            let outcome = async {
                let mut call = accept_body(&api, &path, request, bytes_max(api.config()), operation).await?;
                let advice = match body::missing_header(&call.headers, &call.body) {
                    // JSON is YAML, too.
                    _ if family == Family::Ruler => None,
                    Some(_) if family == Family::RemoteWrite => Some("This path takes protobuf compressed with snappy"),
                    advice => advice,
                };
                let tenant = Arc::clone(&call.tenant);
                let listed = (ends == Ends::WithItsClient).then(|| call.enter(family, operation));
                // Dry runs and deletions make queries. Writes never wait for a turn.
                let outcome =
                    if family == Family::Admin { aside::run(handler(call)).await } else { handler(call).await };
                let response = outcome.map_err(|error| {
                    let error = advice.map_or(error.clone(), |advice| error.with_advice(advice));
                    if !matches!(family, Family::Admin | Family::Ruler)
                        && matches!(
                            error,
                            ApiError::BadRequest(_) | ApiError::UnsupportedMedia(_) | ApiError::TooLarge(_)
                        )
                    {
                        api.tell_refused(&tenant, operation, &error);
                    }
                    error
                })?;
                match listed {
                    Some((listed, client)) => answer::send(listed, client, response),
                    None => Ok(response),
                }
            };
            let outcome = while_connected(connection, outcome).await;
            let is_over_limit = match &outcome {
                // Mimir's path words its refusals itself.
                Ok(response) => response.status() == StatusCode::TOO_MANY_REQUESTS,
                Err(error) => matches!(error, ApiError::OverLimit { .. }),
            };
            let response = finish(&api, family, operation, started, outcome);
            // The request holds no budget any more, and the pause does not count as its duration.
            if is_over_limit {
                tokio::time::sleep(REFUSAL_PAUSE).await;
            }
            response
        }
    })
    .fallback(|| async { reply::text(StatusCode::METHOD_NOT_ALLOWED, "405 method not allowed, supported: [POST]") })
}

fn finish(api: &Api, family: Family, operation: &'static str, started: Instant, outcome: Outcome) -> Response {
    let (status, response) = match outcome {
        Ok(response) => (response.status(), response),
        Err(error) => (error.status(family), error.respond(family)),
    };
    api.registry().count_request(operation, status.as_u16(), started.elapsed());
    response
}

async fn accept_query(api: &Api, path: &RawPathParams, request: Request, operation: &str) -> Result<Call, ApiError> {
    let form = matches!(*request.method(), Method::POST | Method::PUT) && is_form(request.headers());
    let uri = request.uri().clone();
    let limit = if form { api.config().form_bytes_max } else { 0 };
    let (parts, inner) = request.into_parts();
    api.check_ready()?;
    let tenant = tenants_of(&parts.headers, api.config().require_tenant, operation)?;
    api.check_not_deleted(&tenant)?;
    let (form_body, mut held) = if form {
        body::read(&parts.headers, inner, limit, &api.budget().for_tenant(&tenant)).await?
    } else {
        (Bytes::new(), api.budget().for_tenant(&tenant).take(0)?)
    };
    held.grow(Params::decoded_bytes(&form_body, &uri))?;
    let params = Params::parse(&form_body, &uri)?;
    let (headers, path) = (parts.headers, pairs(path));
    Ok(Call { api: api.clone(), tenant, headers, extensions: parts.extensions, params, path, body: Bytes::new(), held })
}

async fn accept_body(
    api: &Api,
    path: &RawPathParams,
    request: Request,
    bytes_max: usize,
    operation: &str,
) -> Result<Call, ApiError> {
    let params = Params::parse(&[], request.uri())?;
    let (parts, inner) = request.into_parts();
    api.check_ready()?;
    let tenant = tenants_of(&parts.headers, api.config().require_tenant, operation)?;
    api.check_not_deleted(&tenant)?;
    let (body, held) = body::read(&parts.headers, inner, bytes_max, &api.budget().for_tenant(&tenant)).await?;
    api.registry().count_body(body.len());
    let (headers, path) = (parts.headers, pairs(path));
    Ok(Call { api: api.clone(), tenant, headers, extensions: parts.extensions, params, path, body, held })
}

fn is_form(headers: &HeaderMap) -> bool {
    headers
        .get(CONTENT_TYPE)
        .and_then(|v| v.to_str().ok())
        .is_some_and(|v| v.trim_start().to_ascii_lowercase().starts_with("application/x-www-form-urlencoded"))
}

fn pairs(path: &RawPathParams) -> Vec<(String, String)> {
    path.iter().map(|(n, v)| (n.to_owned(), v.to_owned())).collect()
}
