//! The OpenAPI document of the admin REST.
use axum::Json;
use serde_json::{Value, json};
use trine_protocol::admin::{
    AdminAccess, AdminBackfill, AdminBackup, AdminBackupSchedule, AdminBackups, AdminBlock, AdminBlockWindow,
    AdminBlocks, AdminBooks, AdminBooksRow, AdminCardinality, AdminChangeState, AdminCluster, AdminCompaction,
    AdminDemotion, AdminDemotions, AdminHealing, AdminHealingRecord, AdminImbalance, AdminIntake, AdminIntakeRow,
    AdminKeptReplica, AdminLabelCardinality, AdminLedger, AdminLedgerRow, AdminLimit, AdminLimits, AdminLostShard,
    AdminMetricCardinality, AdminMove, AdminMoveState, AdminNode, AdminOffender, AdminOperation, AdminOperationState,
    AdminOperations, AdminPairCardinality, AdminRecovery, AdminRefused, AdminRejected, AdminReplacement, AdminReplica,
    AdminRestore, AdminRoom, AdminScrub, AdminScrubFinding, AdminScrubNode, AdminSettings, AdminSettingsChange,
    AdminShard, AdminShardBlocks, AdminShare, AdminSpread, AdminSpreads, AdminSurvivor, AdminTenantCardinality,
    AdminToken, AdminTokenValue, AdminUpgrade, AdminUpgradeNode, AdminVerification, AdminVerificationNode,
    AdminVerifiedRow, DemotionOutcome, DemotionRequest, FlushReport, MayStop, NodeMaintenance, NodeRequest, NodeState,
    OperationKind, OperationRequest, RecoveryRequest, RemovedNode, RestoreRequest, RotateRequest, SettingsRequest,
    SpreadRequest, TokenRequest, TokenSecret,
};
use utoipa::OpenApi;

use super::{
    access, backups, blocks, cardinality, cluster, demotion, ledger, node_state, operations, recovery, rules, scrub,
    settings, spread, upgrade,
};

#[derive(OpenApi)]
#[openapi(
    info(
        title = "Trine admin API",
        description = "State and administration of a Trine cluster: nodes, shards and blocks, flushes, scrubs and repairs, settings, operations that move replicas and split shards, backups, the recovery of shards, spread log streams, cardinality, demoted labels, and the account of every fact. A node that does not know its cluster yet answers 503 with Retry-After."
    ),
    paths(
        access::tokens,
        access::create,
        access::rotate,
        access::revoke,
        access::access,
        backups::backups,
        backups::stop,
        backups::restore,
        backups::confirm,
        cluster::cluster,
        cluster::nodes,
        cluster::shards,
        cluster::flush,
        cluster::healing,
        cluster::remove_node,
        cluster::export_metadata,
        node_state::change,
        node_state::may_stop,
        node_state::reserve_stop,
        node_state::release_stop,
        operations::operations,
        operations::operation,
        operations::start,
        operations::pause,
        operations::resume,
        operations::cancel,
        recovery::plan,
        recovery::recover,
        rules::backtest,
        scrub::progress,
        scrub::start,
        blocks::blocks,
        cardinality::cardinality,
        demotion::demotions,
        demotion::demote,
        demotion::restore,
        ledger::ledger,
        ledger::verification,
        ledger::verify,
        settings::settings,
        settings::change,
        settings::undo,
        settings::limits,
        spread::spreads,
        spread::spread,
        upgrade::upgrade,
        upgrade::finalize,
        upgrade::hold
    ),
    components(schemas(
        AdminAccess,
        AdminRefused,
        AdminToken,
        AdminTokenValue,
        RotateRequest,
        TokenRequest,
        TokenSecret,
        AdminBackfill,
        AdminBackup,
        AdminBackupSchedule,
        AdminBackups,
        AdminRestore,
        AdminRecovery,
        AdminLostShard,
        AdminSurvivor,
        AdminKeptReplica,
        RecoveryRequest,
        AdminBlock,
        AdminBlockWindow,
        AdminBlocks,
        AdminBooks,
        AdminBooksRow,
        AdminCardinality,
        AdminCompaction,
        AdminDemotion,
        AdminDemotions,
        AdminLabelCardinality,
        AdminMetricCardinality,
        AdminOffender,
        AdminPairCardinality,
        AdminTenantCardinality,
        AdminRoom,
        AdminShardBlocks,
        AdminCluster,
        AdminHealing,
        AdminHealingRecord,
        AdminImbalance,
        AdminIntake,
        AdminIntakeRow,
        AdminLedger,
        AdminLedgerRow,
        AdminMove,
        AdminMoveState,
        AdminNode,
        AdminOperation,
        AdminOperations,
        AdminOperationState,
        AdminShare,
        OperationKind,
        OperationRequest,
        AdminRejected,
        AdminUpgrade,
        AdminUpgradeNode,
        AdminVerification,
        AdminVerificationNode,
        AdminVerifiedRow,
        AdminReplacement,
        AdminReplica,
        AdminScrub,
        AdminScrubFinding,
        AdminScrubNode,
        AdminShard,
        AdminSpread,
        AdminSpreads,
        DemotionOutcome,
        DemotionRequest,
        RestoreRequest,
        FlushReport,
        AdminChangeState,
        AdminSettings,
        AdminSettingsChange,
        AdminLimit,
        AdminLimits,
        SettingsRequest,
        MayStop,
        NodeMaintenance,
        NodeRequest,
        NodeState,
        RemovedNode,
        SpreadRequest
    ))
)]
struct Document;

/// `GET /admin/v1/openapi.json`.
pub(super) async fn document() -> Json<Value> {
    let mut document = json!(Document::openapi());
    document["components"]["securitySchemes"] = json!({
        "token": {"type": "http", "scheme": "bearer", "description": "A token with the scope admin."},
        "password": {"type": "http", "scheme": "basic", "description": "Any user, with such a token as the password."},
    });
    // The empty requirement stands for a cluster whose `access.mode` is not `required`.
    document["security"] = json!([{"token": []}, {"password": []}, {}]);
    let paths = document["paths"].as_object_mut().into_iter().flat_map(|paths| paths.values_mut());
    let operations = paths.filter_map(Value::as_object_mut).flat_map(|methods| methods.values_mut());
    for responses in operations.filter_map(|operation| operation.get_mut("responses")) {
        responses["401"] = json!({"description": "the token is missing, unknown or expired"});
        responses["403"] = json!({"description": "the token lacks the scope or the tenant"});
    }
    Json(document)
}
