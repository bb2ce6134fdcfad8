//! Requests to one base URL.
use reqwest::header::HeaderMap;
use serde_json::Value;

/// A client of one base URL.
#[derive(Clone, Debug)]
pub struct Http {
    base: String,
    client: reqwest::Client,
}

/// A whole answer.
#[derive(Debug)]
pub struct Reply {
    pub status: u16,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
    url: String,
}

/// (name, value) pairs of a query string, a form or headers.
pub type Pairs<'a> = [(&'a str, &'a str)];

impl Http {
    pub fn new(base: &str) -> Self {
        // A client needs one, even for plain HTTP. Another test may have been first.
        #[expect(deprecated, reason = "servers of every age must agree on an exchange of keys")]
        let provider = rustls::crypto::ring::default_provider();
        drop(provider.install_default());
        // The usual exceptions of a proxy name 127.0.0.1 alone, and nodes have other addresses.
        let client = reqwest::Client::builder().no_proxy().build().expect("an HTTP client can be built");
        Self::with_client(base, client)
    }

    /// For a server that needs TLS or a token.
    pub fn with_client(base: &str, client: reqwest::Client) -> Self {
        Self { base: base.to_owned(), client }
    }

    /// URL before each path.
    pub fn base(&self) -> &str {
        &self.base
    }

    /// `GET path?query`; the error says what kept the answer away.
    pub async fn try_get(&self, path: &str, query: &Pairs<'_>) -> Result<Reply, String> {
        self.read(self.client.get(self.at(path)).query(query)).await
    }

    /// `GET path?query`, whatever its status.
    pub async fn get(&self, path: &str, query: &Pairs<'_>) -> Reply {
        self.try_get(path, query).await.expect("the server answers")
    }

    /// `GET path?query` with headers, whatever its status.
    pub async fn get_with(&self, path: &str, query: &Pairs<'_>, headers: &Pairs<'_>) -> Reply {
        let mut request = self.client.get(self.at(path)).query(query);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.read(request).await.expect("the server answers")
    }

    /// The JSON of `GET path?query`, which must be 200.
    pub async fn json(&self, path: &str, query: &Pairs<'_>) -> Value {
        self.get(path, query).await.json()
    }

    /// The JSON of `GET path?query`; any other answer is the error.
    pub async fn try_json(&self, path: &str, query: &Pairs<'_>) -> Result<Value, String> {
        let reply = self.try_get(path, query).await?.success()?;
        serde_json::from_slice(&reply.body).map_err(|e| format!("{}: {e}: {}", reply.url, reply.text()))
    }

    /// `POST path` with a form, as Grafana asks Prometheus.
    pub async fn post_form(&self, path: &str, form: &Pairs<'_>) -> Reply {
        self.post_form_with(path, form, &[]).await
    }

    /// As [`Self::post_form`], with headers.
    pub async fn post_form_with(&self, path: &str, form: &Pairs<'_>, headers: &Pairs<'_>) -> Reply {
        let mut request = self.client.post(self.at(path)).form(form);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.read(request).await.expect("the server answers")
    }

    /// `POST path` with a body; the error says what kept the answer away.
    pub async fn try_post(&self, path: &str, headers: &Pairs<'_>, body: Vec<u8>) -> Result<Reply, String> {
        let mut request = self.client.post(self.at(path)).body(body);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.read(request).await
    }

    /// `POST path` with a body, whatever its status.
    pub async fn post(&self, path: &str, headers: &Pairs<'_>, body: Vec<u8>) -> Reply {
        self.try_post(path, headers, body).await.expect("the server answers")
    }

    fn at(&self, path: &str) -> String {
        format!("{}{path}", self.base)
    }

    async fn read(&self, request: reqwest::RequestBuilder) -> Result<Reply, String> {
        let answer = request.send().await.map_err(|e| format!("{e:?}"))?;
        let (status, headers) = (answer.status().as_u16(), answer.headers().clone());
        let url = answer.url().to_string();
        let body = answer.bytes().await.map_err(|e| format!("{url}: {e:?}"))?.to_vec();
        Ok(Reply { status, headers, body, url })
    }
}

impl Reply {
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Itself when its status is 2xx, else what it said.
    pub fn success(self) -> Result<Self, String> {
        if (200..300).contains(&self.status) { Ok(self) } else { Err(format!("{} {}", self.status, self.text())) }
    }

    /// The JSON body of a 200.
    #[track_caller]
    pub fn json(&self) -> Value {
        assert_eq!(self.status, 200, "{}: {}", self.url, self.text());
        serde_json::from_slice(&self.body).unwrap_or_else(|e| panic!("{}: {e}: {}", self.url, self.text()))
    }

    /// `Content-Type`, empty when absent.
    pub fn content_type(&self) -> &str {
        self.headers.get("content-type").and_then(|v| v.to_str().ok()).unwrap_or_default()
    }
}
