//! Documents of `/admin/v1/tenant-deletions`. Times are Unix ms.
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::deletions::Copies;
use crate::text::plural::counted;

/// A request to delete a tenant. An unknown field is an error, because a misspelt `dry_run` must delete nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TenantDeletionRequest {
    pub tenant: String,
    #[serde(default)]
    pub dry_run: bool,
    /// Whether to delete a tenant that has no cancel window, or of which nothing is found.
    #[serde(default)]
    pub force: bool,
}

/// The effect of a tenant's deletion, or of its dry run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminTenantReceipt {
    /// Null for a dry run.
    #[schema(required)]
    pub id: Option<String>,
    pub tenant: String,
    pub dry_run: bool,
    pub needs_force: bool,
    pub contents: AdminTenantContents,
    /// Null if the deletion cannot be cancelled.
    #[schema(required)]
    pub cancel_until_ms: Option<u64>,
    pub copies: Copies,
}

/// The things that a tenant has. Counts of data come from the ledger, so they include hidden and cold data.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminTenantContents {
    pub samples: u64,
    pub log_lines: u64,
    pub spans: u64,
    /// Lines and spans that were copied for kept traces.
    pub kept_copies: u64,
    pub rule_groups: usize,
    pub keep_rules: usize,
    pub drop_rules: usize,
    pub views: usize,
    pub settings: usize,
    /// Names of the tokens that have no use without the tenant.
    pub revoked_tokens: Vec<String>,
    /// Names of the tokens that lose only the tenant.
    pub narrowed_tokens: Vec<String>,
}

impl AdminTenantContents {
    /// Words the counts of data.
    pub fn data(&self) -> String {
        let all = [
            (self.samples, "sample[s]"),
            (self.log_lines, "log line[s]"),
            (self.spans, "span[s]"),
            (self.kept_copies, "kept item[s]"),
        ];
        all.map(|(count, words)| counted(count, words)).join(", ")
    }
}

/// A deletion that locks the name of a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AdminTenantDeletion {
    pub id: String,
    pub tenant: String,
    /// `locked`, `removing`, `erasing` or `removed`.
    pub state: String,
    pub made_ms: u64,
    pub cancel_until_ms: u64,
    /// Nodes that have not erased their copies yet.
    pub waits_for: Vec<String>,
}
