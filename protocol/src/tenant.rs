//! The header that names a request's tenant, the tenants with a fixed name, and the rules for names.
pub use trine_store::model::tenant::{Companion, check_name, is_companion, owner_of};

/// Header and gRPC metadata key.
pub const TENANT_HEADER: &str = "x-scope-orgid";
/// Tenant of requests without the header, unless tenants are required.
pub const TENANT_DEFAULT: &str = "default";
/// Tenant of the nodes' own telemetry and of the audit trail.
pub const TENANT_OWN: &str = "trine";
