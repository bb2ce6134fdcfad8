//! Rules, views, tokens, settings and deletions of up to their largest size.
use rand::RngExt;
use reqwest::Method;
use serde_json::{Map, Value, json};
use trine_test_kit::{Http, now_ms};

/// Deletions are spread over tenants, because each may have only 512 KiB of open ones.
const DELETING_TENANTS: usize = 8;

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Rules,
    Views,
    Tokens,
    Settings,
    Deletions,
}

impl Kind {
    pub(super) const ALL: [Self; 5] = [Self::Rules, Self::Views, Self::Tokens, Self::Settings, Self::Deletions];

    /// Max writes before a cut. Tokens and deletions add up, and must stay within their limits.
    pub(super) fn round_max(self) -> usize {
        if matches!(self, Self::Tokens | Self::Deletions) { 1 } else { usize::MAX }
    }

    fn path(self) -> &'static str {
        match self {
            Self::Rules => "/prometheus/config/v1/rules",
            Self::Views => "/trine/v1/views",
            Self::Tokens => "/admin/v1/tokens",
            Self::Settings => "/admin/v1/settings",
            Self::Deletions => "/loki/api/v1/delete",
        }
    }

    fn tenants_count(self) -> usize {
        if matches!(self, Self::Deletions) { DELETING_TENANTS } else { 1 }
    }

    pub(super) async fn read_all(self, http: &Http) -> Result<String, String> {
        let mut stored = String::new();
        for tenant in 0..self.tenants_count() {
            stored +=
                &http.get_with(self.path(), &[], &[("X-Scope-OrgID", &format!("t{tenant}"))]).await.success()?.text();
        }
        Ok(stored)
    }
}

#[derive(Clone, Debug)]
pub(super) struct Item {
    kind: Kind,
    /// A later item of the same place replaces this one.
    pub(super) place: usize,
    /// Text that no other item has.
    mark: String,
    /// Bytes of text, or the number of tenants of a token or a change of settings.
    size: usize,
}

impl Item {
    pub(super) fn new(kind: Kind, number: usize, rng: &mut impl RngExt) -> Self {
        let (places, size_max) = match kind {
            Kind::Rules => (3, (1 << 20) - 300),
            Kind::Views => (50, (16 << 10) - 50),
            Kind::Tokens => (usize::MAX, 256),
            Kind::Settings => (1, 1000),
            Kind::Deletions => (usize::MAX, (64 << 10) - 200),
        };
        let size = if number % 7 == 1 { size_max } else { size_max >> rng.random_range(1..7) };
        Self { kind, place: number % places, mark: format!("977{number:06}"), size }
    }

    pub(super) fn is_in(&self, stored: &str) -> bool {
        memchr::memmem::find(stored.as_bytes(), self.mark.as_bytes()).is_some()
    }

    /// Fails if the cluster asks for a retry, and panics if it refuses the item.
    pub(super) async fn write(&self, http: &Http) -> Result<(), String> {
        let Self { kind, place, mark, size } = self;
        let client = reqwest::Client::builder().no_proxy().build().unwrap();
        let to = |method, end: &str| client.request(method, format!("{}{}{end}", http.base(), kind.path()));
        let text = "x".repeat(*size) + mark;
        let request = match kind {
            Kind::Rules => to(Method::POST, "/large").body(format!(
                "name: g{place}\ninterval: 1h\nrules:\n- alert: A\n  expr: up == 7\n  annotations:\n    text: {text}\n"
            )),
            Kind::Views => {
                to(Method::POST, "").json(&json!({"name": format!("v{place}"), "address": format!("ui/logs?q={text}")}))
            }
            Kind::Tokens => {
                let tenants: Vec<String> = (0..*size).map(|n| format!("{n:x>100}")).collect();
                let name = format!("k{mark}-{}", rand::random::<u32>());
                to(Method::POST, "").json(&json!({"name": name, "scopes": ["read"], "tenants": tenants}))
            }
            Kind::Settings => {
                let values = |n| (format!("tenant-{n}"), json!({"metrics.ingestion_rate": mark}));
                to(Method::PATCH, "").json(&json!({"tenants": (0..*size).map(values).collect::<Map<String, Value>>()}))
            }
            Kind::Deletions => {
                let start = (now_ms() / 1000 - 3600).to_string();
                to(Method::POST, "").query(&[("query", format!("{{app=\"a\"}} |= \"{text}\"")), ("start", start)])
            }
        };
        let tenant = format!("t{}", place % kind.tenants_count());
        let reply = request.header("X-Scope-OrgID", tenant).send().await.map_err(|error| error.to_string())?;
        let (status, text) = (reply.status(), reply.text().await.unwrap_or_default());
        assert!(!status.is_client_error(), "{kind:?} of size {size}: {status} {text}");
        if status.is_success() { Ok(()) } else { Err(format!("{status} {text}")) }
    }
}
