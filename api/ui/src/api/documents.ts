// Generated from api/openapi.json by `.ci/ui --fix`. Do not edit.
export type paths = Record<string, never>;
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        /** @description Rights of the caller. Without required tokens, it has all. */
        Access: {
            /** @default false */
            admin: boolean;
            /**
             * @description Whether the caller may see pages about the whole node, such as the scrape targets.
             * @default false
             */
            all_tenants: boolean;
            /** @default false */
            read: boolean;
            /**
             * @description Whether requests need a token.
             * @default false
             */
            required: boolean;
            /**
             * @description Whether the caller may change rules, silences and saved views.
             * @default false
             */
            rules: boolean;
            /**
             * @description Name of the caller's token, or of the person.
             * @default null
             */
            token: string | null;
        };
        /** @description Treatment of requests without credentials, and those that were refused. */
        AdminAccess: {
            /** @description Names of the issuers in the configuration of the node that answers. */
            issuers: string[];
            /** @description `off`, `observe` or `required`. The setting `access.mode` changes it. */
            mode: string;
            /** @description Kinds of requests that were refused, or would be if the mode were `required`. The latest come first. */
            refused: components["schemas"]["AdminRefused"][];
            /** @description Nodes that did not answer. */
            silent: string[];
            /** @description Open receivers, listeners without TLS, weak keys and certificates that end soon, with the name of the node. */
            weak_points: string[];
        };
        /** @description Recording rules that are evaluated over a past time. */
        AdminBackfill: {
            /**
             * Format: int64
             * @description Share that is done, in percent.
             */
            done_percent: number;
            /** Format: int64 */
            end_unix_ms: number;
            /**
             * Format: int64
             * @description Stretches of time without stored results, of all rules. Only they are filled. 0 once the operation has ended.
             */
            gaps: number;
            /**
             * Format: int64
             * @description Length of all these stretches together, in seconds.
             */
            gaps_s: number;
            /** @description Whether the stored results are deleted first. */
            replace: boolean;
            /**
             * Format: int64
             * @description Samples that were written.
             */
            samples: number;
            /** Format: int64 */
            start_unix_ms: number;
            tenant: string;
        };
        /** @description One backup of all shards. */
        AdminBackup: {
            /**
             * Format: int64
             * @description Bytes of all blocks, including those that it shares with other backups.
             */
            bytes: number;
            /**
             * Format: int64
             * @description Bytes that the directory did not have before.
             */
            copied_bytes: number;
            /** @description Whether the backup needs one of the damaged files. */
            damaged: boolean;
            id: string;
            /**
             * Format: int32
             * @description Feature level that a cluster needs to restore the backup.
             */
            level: number;
            /**
             * Format: int64
             * @description Bytes of the archived logs since the backup before.
             */
            log_bytes: number;
            /**
             * Format: int64
             * @description First time that can be restored, in Unix ms. Every time from then until `time_ms` can.
             */
            restorable_from_ms: number;
            /**
             * Format: int64
             * @description Number of shards.
             */
            shards: number;
            /**
             * Format: int64
             * @description Time of the cut, in Unix ms.
             */
            time_ms: number;
        };
        /** @description Schedule of backups. */
        AdminBackupSchedule: {
            /**
             * Format: int64
             * @description Interval between two backups, in ms.
             */
            every_ms: number;
            /**
             * Format: int64
             * @description Age at which a backup expires, in ms. 0: backups do not expire.
             */
            keep_ms: number;
            /** @description Directory that gets the backups. */
            to: string;
        };
        /** @description Catalogue of a backup directory. */
        AdminBackups: {
            /**
             * Format: int64
             * @description Newest time behind the newest backup that can be restored, in Unix ms; null if there is none.
             */
            archived_until_ms: number | null;
            /** @description Backups, oldest first. */
            backups: components["schemas"]["AdminBackup"][];
            /** @description Id of the cluster that has written the backups. */
            cluster: string;
            /** @description The first 100 files in which verifications have found damage. */
            damaged_files: string[];
            /** @description Path of the directory on the nodes. */
            directory: string;
            /** @description Reasons why other backups in the directory cannot be read, and problems of the directory as a whole. */
            problems: string[];
            schedule: components["schemas"]["AdminBackupSchedule"] | null;
            tier_schedule: components["schemas"]["AdminBackupSchedule"] | null;
        };
        /** @description A sealed block. */
        AdminBlock: {
            /** Format: int64 */
            bytes: number;
            /** @description Digest of the content in hex, equal on all replicas. */
            digest: string;
            file: string;
            /**
             * Format: int64
             * @description Log index of the entry that created the block.
             */
            made_at: number;
            /**
             * Format: int64
             * @description Time of the newest fact, Unix ms.
             */
            max_unix_ms: number;
            /**
             * Format: int64
             * @description Time of the oldest fact, Unix ms.
             */
            min_unix_ms: number;
            /** Format: int64 */
            rows: number;
            /**
             * Format: int64
             * @description Number of series or streams.
             */
            series: number;
        };
        /** @description Blocks of one signal and level in one window of time. A block belongs to the window of its newest fact. */
        AdminBlockWindow: {
            blocks: components["schemas"]["AdminBlock"][];
            /** Format: int64 */
            blocks_count: number;
            /** Format: int64 */
            bytes: number;
            /**
             * Format: int64
             * @description Blocks that are damaged or missing, and not healed yet.
             */
            damaged: number;
            /**
             * Format: int64
             * @description Length of the window.
             */
            length_s: number;
            /**
             * Format: int32
             * @description Level of compaction. 1: sealed, not merged yet. 2: merged before the window was over. 3 and more: merged for the windows
             *     of the settings, shortest first.
             */
            level: number;
            /**
             * Format: int64
             * @description Time of the newest fact, Unix ms.
             */
            max_unix_ms: number;
            /**
             * Format: int64
             * @description Time of the oldest fact, Unix ms.
             */
            min_unix_ms: number;
            /**
             * Format: int64
             * @description Number of samples, log lines or spans.
             */
            rows: number;
            /** @description `metrics`, `logs` or `traces`. */
            signal: string;
            /**
             * Format: int64
             * @description Start of the window, Unix ms.
             */
            start_unix_ms: number;
            /**
             * Format: int64
             * @description Deletions whose samples these blocks may still contain.
             */
            tombstones: number;
        };
        /** @description Sealed blocks of the cluster. */
        AdminBlocks: {
            /** @description Signals whose oldest blocks are deleted, because the size limit is reached. */
            room: components["schemas"]["AdminRoom"][];
            /** @description Shards by number, without those in `silent_shards`. */
            shards: components["schemas"]["AdminShardBlocks"][];
            /** @description Shards of which no replica answers. */
            silent_shards: number[];
        };
        /** @description Account of one replica. */
        AdminBooks: {
            /** @description Reason why the replica has no account. */
            closed: string | null;
            leads: boolean;
            node: string;
            /**
             * Format: int64
             * @description Log index up to which the account goes.
             */
            position: number;
            /** Format: int64 */
            replica: number;
            rows: components["schemas"]["AdminBooksRow"][];
            /** Format: int32 */
            shard: number;
            /**
             * Format: int64
             * @description Log index at which the account begins.
             */
            since: number;
        };
        /** @description Facts of one tenant and signal in one replica. */
        AdminBooksRow: {
            /** Format: int64 */
            applied: number;
            /** Format: int64 */
            conflicting: number;
            /** Format: int64 */
            deduplicated: number;
            /** Format: int64 */
            deleted: number;
            /** Format: int64 */
            expired: number;
            /** Format: int64 */
            folded: number;
            /**
             * Format: int64
             * @description Facts that the shard got from another shard by a split. Both shards count them as applied.
             */
            inherited: number;
            /**
             * Format: int64
             * @description Those of `deleted` that were in lost blocks which an operator has given up.
             */
            lost: number;
            /**
             * Format: int64
             * @description Facts that have left the replica's blocks because a split gave their slots to another shard.
             */
            moved: number;
            /** Format: int64 */
            sealed: number;
            signal: string;
            tenant: string;
        };
        /** @description Numbers of series by tenant, metric and label. */
        AdminCardinality: {
            /** @description Tenants with the most series, largest first. */
            tenants: components["schemas"]["AdminTenantCardinality"][];
            /**
             * Format: int64
             * @description Number of tenants that were left out, because they have fewer samples. Name a tenant in the request to see its series.
             */
            tenants_left_out: number;
        };
        /**
         * @description State of a change.
         * @enum {string}
         */
        AdminChangeState: "waiting" | "in_force" | "undone";
        /** @description State of the cluster, as the answering node sees it. */
        AdminCluster: {
            /** @description A sentence for each entry of `remote_write` that is wrong, or whose receiver fails on any node. */
            failing_receivers?: string[];
            /**
             * Format: int32
             * @description Feature level that the cluster has agreed on.
             */
            feature_level: number;
            /** @description Id of the cluster, in hex. */
            id: string;
            /** @description Leader of the metadata group, if known. */
            metadata_leader: string | null;
            /** @description Name of the node that answered. */
            node: string;
            /** Format: int32 */
            nodes_count: number;
            /**
             * Format: int32
             * @description Number of replicas that each shard should have.
             */
            replicas: number;
            /** Format: int32 */
            shards_count: number;
            /** @description Shards without a known leader. Empty in a healthy cluster. */
            shards_without_leader: number[];
            /** @description Version of the binary that answered. */
            version: string;
            /** @description Settings of the answering node that endanger data, and a restore that waits for its confirmation. */
            warnings: string[];
        };
        /** @description Compaction that a replica still has to do. */
        AdminCompaction: {
            /**
             * Format: int64
             * @description Log index of the compaction.
             */
            index: number;
            /**
             * Format: int64
             * @description Number of blocks that it merges into one.
             */
            inputs: number;
            /**
             * Format: int64
             * @description Length of the windows that it makes blocks for.
             */
            length_s: number;
            node: string;
            /** @description Whether all input blocks exist. Otherwise the compaction waits for a seal, another compaction, or a repair. */
            ready: boolean;
            signal: string;
        };
        /** @description Demotion of one label of one metric. */
        AdminDemotion: {
            /**
             * Format: int64
             * @description Time of the first sample without the label, Unix ms.
             */
            from_unix_ms: number;
            /** @description Whether current samples lose the label. */
            in_effect: boolean;
            label: string;
            metric: string;
            tenant: string;
            /**
             * Format: int64
             * @description Time of the first sample that keeps the label again, Unix ms; null while no end is set.
             */
            until_unix_ms: number | null;
        };
        /** @description Demoted labels. Trine removes a demoted label from the samples of a metric when it receives them. */
        AdminDemotions: {
            /** @description Demotions, oldest first. A demotion leaves this list a day after its end. */
            demotions: components["schemas"]["AdminDemotion"][];
        };
        /** @description Facts that one drop rule has dropped. */
        AdminDropped: {
            /** Format: int64 */
            facts: number;
            rule: string;
        };
        /** @description Clocks and size limits of all nodes. */
        AdminExpiry: {
            /**
             * Format: int64
             * @description Clock of the node that answers, Unix ms. A confirmation is for this time.
             */
            clock_unix_ms: number;
            /** @description One row a node, ordered by name. */
            nodes: components["schemas"]["AdminExpiryNode"][];
        };
        AdminExpiryNode: {
            /** Format: int64 */
            clock_unix_ms: number;
            /** @description Reason why the node did not answer, or could not save a change. All other fields are then empty. */
            error: string | null;
            /**
             * Format: int64
             * @description Unconfirmed jump of the clock in seconds, negative for one back. 0 if there is none.
             */
            jump_s: number;
            node: string;
            size_limits: components["schemas"]["AdminSizeLimit"][];
            /** @description Sentences that say why expiry waits, and what to do. */
            warnings: string[];
        };
        /** @description Result of the deletion of a folder. */
        AdminForgotten: {
            /** @description False if the node goes on in the background. */
            done: boolean;
        };
        /** @description A grant with its name. */
        AdminGrant: {
            claims: components["schemas"]["GrantClaim"][];
            issuer: string;
            name: string;
            only: string[];
            scopes: string[];
            tenants: string[];
        };
        /** @description Damage in the cluster, and replicas that are being replaced. */
        AdminHealing: {
            /** @description Nodes that are drained: they hold no data and can be stopped. */
            drained: string[];
            /** @description Damage that the answering nodes found, newest first. */
            records: components["schemas"]["AdminHealingRecord"][];
            /** @description Replacements in progress. */
            replacing: components["schemas"]["AdminReplacement"][];
            /** @description Nodes that are being drained, or are drained. */
            retiring: string[];
            /** @description Nodes that do not answer. Their damage is missing from `records`. */
            silent: string[];
        };
        /** @description Damage that a node found, and how far it is healed. */
        AdminHealingRecord: {
            /**
             * Format: int64
             * @description Time of the last change of this record, Unix ms.
             */
            changed_ms: number;
            /** @description Progress of the repair, or advice if the node cannot repair it. */
            detail: string;
            /** @description Directory of the damaged files, below `quarantine` in the node's data directory; null if no files were kept. */
            files: string | null;
            /**
             * Format: int64
             * @description Time at which the node found the damage, Unix ms.
             */
            found_ms: number;
            /**
             * Format: int64
             * @description Number of the record, unique on its node.
             */
            id: number;
            /** @description Kind of data: `replica`, `block`, `wal` or `metadata`. */
            kind: string;
            node: string;
            /** @description Reason in one word, as in the metrics. */
            reason: string;
            /** Format: int32 */
            shard: number | null;
            /** @description Progress: `quarantined`, `healing`, `healed` or `failed`. */
            state: string;
            /** @description Name of the damaged thing, such as `replica 17` or a file. */
            what: string;
        };
        /** @description Two figures that differ and should be equal. */
        AdminImbalance: {
            /**
             * Format: int64
             * @description Figure of the running account.
             */
            books: number;
            /**
             * Format: int64
             * @description Figure of the recount, or of the other side of the rule.
             */
            counted: number;
            node: string;
            /** @description Rule that the figures break. */
            rule: string;
            /**
             * Format: int32
             * @description Number of the shard; null if the figures are those of requests to a node.
             */
            shard: number | null;
            signal: string;
            tenant: string;
        };
        /** @description Facts that clients sent to one node. */
        AdminIntake: {
            node: string;
            rows: components["schemas"]["AdminIntakeRow"][];
            /**
             * Format: int64
             * @description Start of the node, Unix ms. Its counts begin there.
             */
            since_unix_ms: number | null;
            /** @description Reason why the node did not answer. All other fields are then empty. */
            unreachable: string | null;
        };
        /** @description Facts of one tenant and signal that clients sent to one node. */
        AdminIntakeRow: {
            /** Format: int64 */
            acknowledged: number;
            dropped: components["schemas"]["AdminDropped"][];
            /** Format: int64 */
            in_flight: number;
            /** Format: int64 */
            received: number;
            rejected: components["schemas"]["AdminRejected"][];
            signal: string;
            tenant: string;
            /** Format: int64 */
            unclear: number;
        };
        /** @description The background work of all nodes. */
        AdminJobs: {
            nodes: components["schemas"]["NodeJobs"][];
        };
        /** @description A replica that a recovery has left out. */
        AdminKeptReplica: {
            node: string;
            /** Format: int64 */
            replica: number;
            /** Format: int32 */
            shard: number;
        };
        /** @description Values of a label. */
        AdminLabelCardinality: {
            label: string;
            /** Format: int64 */
            series: number;
            /** Format: int64 */
            values: number;
        };
        /** @description A deletion that came after the time of a restore, or that was open then. */
        AdminLaterDeletion: {
            /** @description Whether it was cancelled after the restored time. The restore then cancels it, too. */
            cancelled?: boolean;
            id: string;
            /** @description Whether it was made before the restored time, and could still be cancelled then. */
            open?: boolean;
            query: string;
            /** @description `metrics`, `logs` or `traces`. */
            signal: string;
            /** @description Whether the restore leaves it out, and so brings the data back. */
            skipped: boolean;
            tenant: string;
            /**
             * Format: int64
             * @description Time of the request, in Unix ms.
             */
            time_ms: number;
        };
        /** @description Account of every fact: received, stored, refused or deleted. */
        AdminLedger: {
            /**
             * Format: int64
             * @description Start of the last recount, Unix ms; null unless it covered all shards.
             */
            counted_unix_ms: number | null;
            /** @description Sums over the cluster, by tenant and signal. */
            facts: components["schemas"]["AdminLedgerRow"][];
            /** @description Facts that clients sent to each node, since the start of the node. */
            nodes: components["schemas"]["AdminIntake"][];
            /** @description Account of each replica. */
            replicas: components["schemas"]["AdminBooks"][];
        };
        /** @description Facts of one tenant and signal in the whole cluster. */
        AdminLedgerRow: {
            /** Format: int64 */
            acknowledged: number;
            /**
             * Format: int64
             * @description Facts that shards stored, since the first fact of each shard: `applied = in_heads + sealed + folded + expired + deleted`.
             */
            applied: number;
            /**
             * Format: int64
             * @description Samples that were refused, because their series has another value at that time.
             */
            conflicting: number;
            /**
             * Format: int64
             * @description Facts that were dropped, because they were stored already.
             */
            deduplicated: number;
            /**
             * Format: int64
             * @description Facts deleted by request, counted as `expired` is.
             */
            deleted: number;
            /**
             * Format: int64
             * @description Sum of `dropped_by_rule`.
             */
            dropped: number;
            dropped_by_rule: components["schemas"]["AdminDropped"][];
            /**
             * Format: int64
             * @description Facts older than the retention: those that a compaction has removed, and after a recount also those that are still stored
             *     and hidden.
             */
            expired: number;
            /**
             * Format: int64
             * @description Facts that were left out of blocks, because an older fact has the same key.
             */
            folded: number;
            /** Format: int64 */
            in_flight: number;
            /** Format: int64 */
            in_heads: number;
            /**
             * Format: int64
             * @description Those of `deleted` that were in lost blocks which an operator has given up.
             */
            lost: number;
            /**
             * Format: int64
             * @description Facts that queries could see at the last recount. At that time, `applied = readable + shadowed + expired + deleted`.
             */
            readable: number | null;
            /**
             * Format: int64
             * @description Facts that clients sent, since the start of each node: `received = acknowledged + rejected + dropped + unclear + in_flight`.
             */
            received: number;
            /**
             * Format: int64
             * @description Sum of `rejected_by_reason`.
             */
            rejected: number;
            rejected_by_reason: components["schemas"]["AdminRejected"][];
            /** Format: int64 */
            sealed: number;
            /**
             * Format: int64
             * @description Facts that queries could not see at the last recount, because an older fact has the same key.
             */
            shadowed: number | null;
            signal: string;
            tenant: string;
            /**
             * Format: int64
             * @description Facts of failed requests. They may be stored. If the client repeats the request, all of them are.
             */
            unclear: number;
        };
        /** @description A limit in force. */
        AdminLimit: {
            /** @description The node's own bound, which applies while the value is `off`. */
            applies?: string;
            description: string;
            /** @description Signal, and the name of the limit in Mimir, Loki or Tempo. */
            name: string;
            /** @description Tenant whose own value this is; null for the value of all tenants without one. */
            tenant: string | null;
            /**
             * Format: double
             * @description Present use, in the unit of the limit. Only for rates and for active series and streams of one tenant.
             */
            used?: number;
            /** @description Value as in the files of these systems, or `off`. */
            value: string;
        };
        /** @description Limits per tenant, with their use. */
        AdminLimits: {
            limits: components["schemas"]["AdminLimit"][];
        };
        /** @description One sign-in of a person, in a browser or a terminal. */
        AdminLogin: {
            /** Format: int64 */
            ends_unix_ms: number;
            issuer: string;
            /** Format: int64 */
            made_unix_ms: number;
            name: string;
            /** @description The issuer's id of the person. */
            subject: string;
        };
        /** @description A block that its shard cannot read. */
        AdminLostBlock: {
            /**
             * Format: int64
             * @description Time of the newest item, Unix ms.
             */
            end_ms: number;
            file: string;
            /** @description Whether this request has given it up. */
            given_up: boolean;
            /**
             * Format: int64
             * @description Number of its samples, log lines or spans.
             */
            items: number;
            /** @description Whether the nodes still look for a copy. Such a block is not given up. */
            may_heal: boolean;
            /** Format: int32 */
            shard: number;
            signal: string;
            /**
             * Format: int64
             * @description Time of the oldest item, Unix ms.
             */
            start_ms: number;
            /** @description Up to 20 tenants that may have data in it. */
            tenants: string[];
        };
        /** @description The blocks that their shards cannot read. */
        AdminLostBlocks: {
            blocks: components["schemas"]["AdminLostBlock"][];
        };
        /** @description A shard without a majority. */
        AdminLostShard: {
            /** @description Names of the nodes whose replicas are lost. */
            lost: string[];
            /**
             * Format: int64
             * @description Writes that were acknowledged from this time on may be missing, in Unix ms.
             */
            missing_from_ms: number;
            /** Format: int32 */
            shard: number;
            /** @description Replicas that answer, the best one first. Without any, a recovery lets the shard begin empty. */
            survivors: components["schemas"]["AdminSurvivor"][];
        };
        /** @description One share of a node's memory budget. */
        AdminMemoryShare: {
            /**
             * Format: int64
             * @description Limit of the share; null if it has none of its own.
             */
            max_bytes: number | null;
            name: string;
            /**
             * Format: int64
             * @description Estimate of the bytes in use.
             */
            used_bytes: number;
        };
        /** @description Series of a metric. */
        AdminMetricCardinality: {
            /**
             * Format: int64
             * @description Growth: series with samples in the last hour, minus those with samples in the hour before.
             */
            growth: number;
            /** @description Label of the metric that has the most values; empty for a metric without labels. */
            label: string;
            metric: string;
            /** Format: int64 */
            series: number;
            /**
             * Format: int64
             * @description Number of these values.
             */
            values: number;
        };
        /** @description Move of one replica. */
        AdminMove: {
            /** Format: int64 */
            bytes: number;
            from: string;
            /** Format: int32 */
            shard: number;
            state: components["schemas"]["AdminMoveState"];
            to: string;
            /** @description Reason for the move. */
            why: string;
        };
        /** @enum {string} */
        AdminMoveState: "planned" | "copying" | "done" | "cancelled";
        /** @description A node of the cluster. */
        AdminNode: {
            /** @description Address of the listener for other nodes, as `host:port`. */
            address: string;
            /** @description Whether gossip hears from the node. This can be some seconds old. */
            alive: boolean;
            /**
             * Format: int64
             * @description Bytes that are free on the file system of the data directory.
             */
            disk_free_bytes: number;
            /** @description Whether the node refuses writes, because less than `storage.disk_reserve_bytes` is free. */
            disk_full: boolean;
            /**
             * Format: int64
             * @description Bytes in the data directory.
             */
            disk_used_bytes: number;
            /** @description Whether the node is drained: it holds no data and can be stopped. */
            drained: boolean;
            /** @description Whether the node's replicas are moving to other nodes. */
            draining: boolean;
            /** @description Address of the main HTTP listener, as `host:port`, if known. */
            http_address: string | null;
            /** Format: int64 */
            id: number;
            /** Format: int32 */
            leaders_count: number;
            /**
             * Format: int64
             * @description End of the node's maintenance, in Unix ms; null if it is not in maintenance.
             */
            maintenance_until_unix_ms: number | null;
            /**
             * Format: int64
             * @description Memory that the process may use.
             */
            memory_budget_bytes: number;
            /**
             * Format: int64
             * @description Resident memory of the process.
             */
            memory_bytes: number;
            /** @description Use of the shares of the budget. Empty for a node that does not answer or is older than 0.3.0. */
            memory_shares: components["schemas"]["AdminMemoryShare"][];
            name: string;
            ready: boolean;
            /** Format: int32 */
            replicas_count: number;
            /** @description The part of the node that is much slower than on a majority: `cpu`, `disk` or `network`; null if there is none. */
            slow: string | null;
            version: string;
            /**
             * Format: int32
             * @description Share of data that the node gets, as a percentage of that of other nodes.
             */
            weight: number;
            zone: string;
        };
        /** @description A label of a metric. */
        AdminOffender: {
            label: string;
            metric: string;
            /**
             * Format: int64
             * @description Series of the metric.
             */
            series: number;
            /**
             * Format: int64
             * @description Values of the label in series of the metric.
             */
            values: number;
        };
        /** @description An operation with its progress. */
        AdminOperation: {
            /**
             * Format: int64
             * @description Time that is restored, in Unix ms.
             */
            at_ms?: number;
            /** @description Whether the operation has begun by itself. */
            automatic: boolean;
            /** @description Only for a backfill. */
            backfill?: components["schemas"]["AdminBackfill"];
            /** @description Id of the backup that is made, verified or restored. */
            backup?: string;
            /** Format: int64 */
            began_unix_ms: number;
            /**
             * Format: int64
             * @description Bytes of all moves, or of the files to copy or check.
             */
            bytes: number;
            /** Format: int64 */
            bytes_done: number;
            /**
             * Format: int64
             * @description Fewest bytes that have to be copied to come to the new layout.
             */
            bytes_least: number;
            /**
             * Format: int64
             * @description Rate of the last seconds, of all nodes together.
             */
            bytes_per_s: number;
            /**
             * Format: int64
             * @description Bytes that a backup has added to its directory.
             */
            copied_bytes?: number;
            /** @description Deletions after the restored time, oldest first. Only the answer to the request for a restore has them. */
            deletions?: components["schemas"]["AdminLaterDeletion"][];
            /** @description Directory of a backup, verification or restore. */
            directory?: string;
            /**
             * Format: int32
             * @description Share of the stored time that a keep rule has searched, in percent.
             */
            done_percent?: number;
            /**
             * Format: int64
             * @description Null while the operation is open.
             */
            ended_unix_ms: number | null;
            /**
             * Format: int64
             * @description Estimate of the remaining time, in seconds; null if nothing is being copied.
             */
            eta_s: number | null;
            /**
             * Format: int64
             * @description Generation of the layout. It rises with every change of a shard's replicas.
             */
            generation: number;
            /** @description Null for a dry run. */
            id: string | null;
            /** @description Tenant and name of the rule whose traces are copied, as `TENANT/NAME`. */
            keep_rule?: string;
            kind: components["schemas"]["OperationKind"];
            /** @description Moves, the latest ones last. An ended operation lists its last 64 moves. */
            moves: components["schemas"]["AdminMove"][];
            /** @description Numbers of the shards that a split makes. */
            new_shards?: number[];
            /** @description Nodes that are drained or replaced. */
            nodes: string[];
            /** @description Deletions that were open at the restored time, oldest first. Only the answer to the request for a restore has them. */
            open_deletions?: components["schemas"]["AdminLaterDeletion"][];
            /** @description Replicas that cannot move, blocks that a restore lacks, and the reasons of a failure. */
            problems: string[];
            /**
             * Format: int32
             * @description Shard that is split.
             */
            shard?: number;
            /**
             * Format: int64
             * @description Number of shards that are restored, or that a split makes of one.
             */
            shards?: number;
            /** @description Shares of all nodes while the operation is open. */
            shares: components["schemas"]["AdminShare"][];
            state: components["schemas"]["AdminOperationState"];
            /**
             * @description Reasons why `deletions` may be incomplete, or why a restore ends at the newest backup. Also warns of a very low rate,
             *     of a schedule that ends, and of newer backups elsewhere.
             */
            warnings?: string[];
        };
        /** @enum {string} */
        AdminOperationState: "planned" | "running" | "paused" | "done" | "cancelled" | "failed";
        /** @description Operations of the cluster. */
        AdminOperations: {
            /** @description Reason why nothing is balanced by itself now; null if it is. */
            balancing_paused: string | null;
            /** @description The latest operation first. */
            operations: components["schemas"]["AdminOperation"][];
        };
        /** @description Series with a value of a label. */
        AdminPairCardinality: {
            label: string;
            /** Format: int64 */
            series: number;
            value: string;
        };
        /** @description One pool. */
        AdminPool: {
            /**
             * Format: int64
             * @description The size of the pool without its reserve. Reserves come on top.
             */
            capacity: number;
            name: string;
            /** @description Tenants that use the pool, have waited or were refused, by name. */
            tenants: components["schemas"]["AdminPoolUse"][];
            /** @description `bytes` or `places`. */
            unit: string;
        };
        /** @description One tenant in a pool. Counts begin with each node's process. */
        AdminPoolUse: {
            /**
             * Format: int64
             * @description Its largest share on one node. Each node judges alone.
             */
            node_percent_max: number;
            /**
             * Format: int64
             * @description Requests that were refused or had to yield.
             */
            refusals: number;
            /** @description A name in angle brackets stands for work of Trine itself. */
            tenant: string;
            /** Format: int64 */
            used: number;
            /** Format: int64 */
            waited_ms: number;
            /** Format: int64 */
            waits: number;
        };
        /** @description The pools that tenants share, added up over all nodes. */
        AdminPools: {
            pools: components["schemas"]["AdminPool"][];
            /** @description One for each node whose figures are missing. */
            warnings: string[];
        };
        /** @description The queries that clients wait for. */
        AdminQueries: {
            /** @description Longest first, at most 500 of each node. */
            queries: components["schemas"]["AdminQuery"][];
            /** @description Nodes that did not answer. */
            silent: string[];
        };
        /** @description A running query. */
        AdminQuery: {
            id: string;
            /** @description `promql`, `logql` or `traceql`, or the name of a report, such as `explain`. */
            language: string;
            /** @description The node that the client asked. */
            node: string;
            /** @description The first 4 KiB. */
            query: string;
            /** Format: int64 */
            running_ms: number;
            tenant: string;
        };
        /** @description Plan for shards that have lost the majority of their replicas. */
        AdminRecovery: {
            /** @description Id of the cluster, which confirms the plan. */
            cluster: string;
            /** @description Replicas from before a recovery that may have facts of their own. The cluster does not remove their files. */
            kept_aside: components["schemas"]["AdminKeptReplica"][];
            shards: components["schemas"]["AdminLostShard"][];
        };
        /** @description A kind of refused requests. */
        AdminRefused: {
            /** @description Name that the client gives itself. */
            client: string;
            /** Format: int64 */
            count: number;
            /** @description Address of the client. */
            from: string | null;
            /** Format: int64 */
            last_unix_ms: number;
            /** @description Node that got them. */
            node: string;
            path: string;
            reason: string;
            tenant: string;
        };
        /** @description Facts that were refused for one reason. */
        AdminRejected: {
            /** Format: int64 */
            facts: number;
            reason: string;
        };
        /** @description Replacement of one replica by another. */
        AdminReplacement: {
            /**
             * Format: int64
             * @description Last log index of the leader; null if it does not answer.
             */
            last_log: number | null;
            /** @description Whether the old replica is damaged or its disk is lost. Otherwise its node is being drained. */
            lost: boolean;
            /**
             * Format: int64
             * @description Log index that the new replica has reached; null if its node does not answer.
             */
            matched: number | null;
            /** @description Name of the old replica's node, or its id if the cluster has forgotten the node. */
            node: string;
            /** Format: int64 */
            replica: number;
            /**
             * Format: int32
             * @description Number of the shard; null for the metadata group.
             */
            shard: number | null;
            /**
             * Format: int64
             * @description Id of the new replica.
             */
            successor: number;
            successor_node: string | null;
        };
        /** @description A replica of a shard. */
        AdminReplica: {
            /**
             * Format: int64
             * @description Log index up to which the replica has applied the log; null if its node does not answer.
             */
            matched: number | null;
            node: string;
            /** Format: int64 */
            replica: number;
            voter: boolean;
        };
        /** @description State of a cluster after a restore. */
        AdminRestore: {
            /**
             * Format: int64
             * @description Time that was restored, in Unix ms; null unless the cluster was restored.
             */
            at_ms: number | null;
            /** @description Whether an operator has confirmed the restore. Until then the cluster sends no alerts and accepts no restored token. */
            confirmed: boolean;
            /** @description Directory of the backup; null unless the cluster was restored. */
            from: string | null;
            /**
             * Format: int64
             * @description Number of restored tokens that wait for the confirmation.
             */
            held_tokens: number;
            /** @description Whether the cluster has got its data from a backup. */
            restored: boolean;
        };
        /** @description Oldest time that the size limit still leaves room for. */
        AdminRoom: {
            /**
             * Format: int64
             * @description Time in Unix ms. Facts before it are deleted.
             */
            from_unix_ms: number;
            /** @description `metrics`, `logs` or `traces`. */
            signal: string;
        };
        /** @description Scrubs of all nodes. */
        AdminScrub: {
            /** @description One row a node, ordered by name. */
            nodes: components["schemas"]["AdminScrubNode"][];
        };
        /** @description Finding of a scrub. */
        AdminScrubFinding: {
            file: string;
            /** Format: int32 */
            shard: number;
            text: string;
        };
        /** @description Scrub of one node: the one that is running, or the last one since the node started. */
        AdminScrubNode: {
            /** Format: int64 */
            blocks_done: number;
            /** Format: int64 */
            blocks_total: number;
            /** Format: int64 */
            bytes_done: number;
            /** Format: int64 */
            bytes_total: number;
            /**
             * Format: int64
             * @description Blocks whose file does not match its checksum.
             */
            damaged: number;
            /**
             * Format: int64
             * @description Blocks that differ between replicas.
             */
            disagreeing: number;
            /** @description Blocks that could not be checked, with the reason. */
            errors: string[];
            /** @description Findings, of which only the first few hundred are kept. */
            findings: components["schemas"]["AdminScrubFinding"][];
            /**
             * Format: int64
             * @description End of the scrub, Unix ms; null while it is running.
             */
            finished_unix_ms: number | null;
            node: string;
            running: boolean;
            /**
             * Format: int64
             * @description Scrubs that have ended since the node started.
             */
            runs: number;
            /** @description Whether the schedule started the scrub. Otherwise a request did. */
            scheduled: boolean;
            /** Format: int64 */
            shards_done: number;
            /** Format: int64 */
            shards_total: number;
            /**
             * Format: int64
             * @description Start of the scrub, Unix ms; null if there was none.
             */
            started_unix_ms: number | null;
            /** @description Reason why the node did not answer. All other fields are then empty. */
            unreachable: string | null;
        };
        /** @description Settings of the cluster, in force on every node. Values are texts such as `14d`, `forever` or `3`. */
        AdminSettings: {
            /** @description Latest changes, oldest first. */
            changes: components["schemas"]["AdminSettingsChange"][];
            /** @description Values of the cluster, by setting. */
            cluster: {
                [key: string]: string;
            };
            /** @description Values of tenants that differ from those of the cluster, by tenant and setting. */
            tenants: {
                [key: string]: {
                    [key: string]: string;
                };
            };
        };
        /** @description A change of settings. */
        AdminSettingsChange: {
            /** @description Values before the change, in the same form. */
            before: {
                [key: string]: string;
            };
            /**
             * Format: int64
             * @description Estimate of the disk space that the change frees on all nodes.
             */
            frees_bytes: number;
            /** Format: int64 */
            id: number;
            /**
             * Format: int64
             * @description Time from which the change is in force, in Unix ms.
             */
            in_force_unix_ms: number;
            /** @description Nodes that did not answer when the change was requested, so that their disk space is not in the estimate. */
            not_counted?: string[];
            /** @description New values, by setting. `default` means that the cluster's value counts for the tenant again. */
            settings: {
                [key: string]: string;
            };
            state: components["schemas"]["AdminChangeState"];
            /** @description Tenant whose settings change; null for the whole cluster. */
            tenant: string | null;
            /** @description New values of other tenants, by tenant and setting. */
            tenants?: {
                [key: string]: {
                    [key: string]: string;
                };
            };
            /** @description Warnings about new values that are most likely mistakes. */
            warnings?: string[];
        };
        /** @description A shard with its replicas. Figures are the leader's, or those of the replica with the newest term if there is no leader. */
        AdminShard: {
            /** Format: int64 */
            applied: number | null;
            /** Format: int64 */
            blocks_bytes: number | null;
            /**
             * Format: int64
             * @description Number of sealed blocks.
             */
            blocks_count: number | null;
            /** Format: int64 */
            committed: number | null;
            /**
             * Format: int64
             * @description Bytes in memory that are not sealed into blocks yet.
             */
            head_bytes: number | null;
            /** Format: int64 */
            last_log: number | null;
            leader: string | null;
            replicas: components["schemas"]["AdminReplica"][];
            /** Format: int32 */
            shard: number;
            /** Format: int32 */
            slots_count: number;
            /** Format: int64 */
            term: number;
        };
        /** @description Blocks of a shard, as its leader has them, or another replica if the leader does not answer. */
        AdminShardBlocks: {
            /** @description Compactions that replicas still have to do, by node and log index. */
            compactions: components["schemas"]["AdminCompaction"][];
            /** @description Name of the node that has this replica. */
            node: string;
            /**
             * Format: int64
             * @description Log index up to which the blocks contain the log.
             */
            position: number;
            /** Format: int32 */
            shard: number;
            /**
             * Format: int64
             * @description Deletions whose samples are not removed from all blocks yet.
             */
            tombstones: number;
            /** @description Windows of time, by signal and start. */
            windows: components["schemas"]["AdminBlockWindow"][];
        };
        /** @description Share of a node before and after an operation. */
        AdminShare: {
            /** Format: int64 */
            bytes: number;
            /** Format: int64 */
            bytes_after: number;
            /** Format: int64 */
            leaders: number;
            /** Format: int64 */
            leaders_after: number;
            name: string;
            /** Format: int64 */
            replicas: number;
            /** Format: int64 */
            replicas_after: number;
        };
        /** @description A size limit of a node's configuration. */
        AdminSizeLimit: {
            /** Format: int64 */
            bytes: number;
            /**
             * Format: int64
             * @description The limit that deletes now; null if there is none.
             */
            in_force_bytes: number | null;
            /** @description For example `retention.bytes`. */
            key: string;
            /** @description `in_force`, `waiting`, `undone`, or `tier` for a limit that only evicts. */
            state: string;
            /**
             * Format: int64
             * @description Running time in seconds until a waiting limit is in force.
             */
            wait_s: number | null;
        };
        /** @description Number of slots that the entries of a stream go to from a time on. */
        AdminSpread: {
            /** @description Whether the spread applies to current entries. */
            begun: boolean;
            /**
             * Format: int64
             * @description Time of the first entry that is spread, in Unix ms, rounded up.
             */
            from_unix_ms: number;
            /**
             * Format: int64
             * @description Time of the first entry that is spread, in Unix ns.
             */
            from_unix_ns: number;
            /**
             * Format: int32
             * @description Number of slots. 1 means that the stream is no longer spread.
             */
            slots: number;
            /** @description Labels of the stream, such as `{app="shop"}`. */
            stream: string;
            tenant: string;
        };
        /** @description Log streams that are spread over several slots, so that several shards share their load. */
        AdminSpreads: {
            /**
             * Format: int64
             * @description Rate of one stream in one shard, in bytes per second, above which Trine spreads the stream by itself; 0 means never.
             */
            bytes_per_second: number;
            /**
             * Format: int64
             * @description Earliest entry time, in Unix ms, at which a new spread can begin.
             */
            earliest_unix_ms: number;
            /**
             * Format: int64
             * @description Entry time, in Unix ms, before which the answering node knows all slots for good.
             */
            settled_unix_ms: number;
            /** @description Spreads, oldest first. A stream has one row for each change. */
            spreads: components["schemas"]["AdminSpread"][];
        };
        /** @description A replica that has survived. */
        AdminSurvivor: {
            /**
             * Format: int64
             * @description Bytes of its data.
             */
            bytes: number;
            /** @description Whether the shard continues from this replica. */
            chosen: boolean;
            /**
             * Format: int64
             * @description Time at which the leader made the last entry, in Unix ms; 0 if it is not known.
             */
            last_entry_ms: number;
            /**
             * Format: int64
             * @description Index of the last entry of its log.
             */
            last_index: number;
            /**
             * Format: int64
             * @description Timestamp of the newest sample, line or span, in Unix ms; 0 if there is none.
             */
            newest_fact_ms: number;
            node: string;
            /** Format: int64 */
            replica: number;
            /** Format: int64 */
            term: number;
        };
        /** @description A search for unused objects. */
        AdminSweep: {
            /** Format: int64 */
            bytes: number;
            /** Format: int64 */
            deleted: number;
            /**
             * Format: int64
             * @description Objects that a replica needs and the bucket lacks.
             */
            missing: number;
            /**
             * Format: int64
             * @description Objects in the folder afterwards.
             */
            objects: number;
            /** @description Reason why it ended early. The figures are then those of an earlier sweep. */
            problem: string | null;
            /**
             * Format: int64
             * @description Its start, in Unix ms.
             */
            time_ms: number;
            /**
             * Format: int64
             * @description Their part that a later sweep deletes.
             */
            unused_bytes: number;
        };
        /** @description Series of a tenant that have samples in the last two hours. */
        AdminTenantCardinality: {
            /**
             * Format: int64
             * @description Growth: series with samples in the last hour, minus those with samples in the hour before.
             */
            growth: number;
            /**
             * Format: int64
             * @description Number of different label names.
             */
            label_names: number;
            /**
             * Format: int64
             * @description Number of different pairs of a label and a value.
             */
            label_pairs: number;
            /** @description Labels with the most values. */
            labels: components["schemas"]["AdminLabelCardinality"][];
            /** @description Metrics with the most series. */
            metrics: components["schemas"]["AdminMetricCardinality"][];
            offender: components["schemas"]["AdminOffender"] | null;
            /** @description Pairs of a label and a value with the most series. */
            pairs: components["schemas"]["AdminPairCardinality"][];
            /** Format: int64 */
            series: number;
            tenant: string;
            /** @description Warnings about data that the counts lack. */
            warnings: string[];
        };
        /** @description The things that a tenant has. Counts of data come from the ledger, so they include hidden and cold data. */
        AdminTenantContents: {
            drop_rules: number;
            keep_rules: number;
            /**
             * Format: int64
             * @description Lines and spans that were copied for kept traces.
             */
            kept_copies: number;
            /** Format: int64 */
            log_lines: number;
            /** @description Names of the tokens that lose only the tenant. */
            narrowed_tokens: string[];
            /** @description Names of the tokens that have no use without the tenant. */
            revoked_tokens: string[];
            rule_groups: number;
            /** Format: int64 */
            samples: number;
            settings: number;
            /** Format: int64 */
            spans: number;
            views: number;
        };
        /** @description A deletion that locks the name of a tenant. */
        AdminTenantDeletion: {
            /** Format: int64 */
            cancel_until_ms: number;
            id: string;
            /** Format: int64 */
            made_ms: number;
            /** @description `locked`, `removing`, `erasing` or `removed`. */
            state: string;
            tenant: string;
            /** @description Nodes that have not erased their copies yet. */
            waits_for: string[];
        };
        /** @description The effect of a tenant's deletion, or of its dry run. */
        AdminTenantReceipt: {
            /**
             * Format: int64
             * @description Null if the deletion cannot be cancelled.
             */
            cancel_until_ms: number | null;
            contents: components["schemas"]["AdminTenantContents"];
            copies: components["schemas"]["Copies"];
            dry_run: boolean;
            /** @description Null for a dry run. */
            id: string | null;
            needs_force: boolean;
            tenant: string;
        };
        /** @description State of the tier, which keeps old blocks in a bucket. */
        AdminTier: {
            /** @description The tier's folder if it has a schedule of backups, or else the directory of the other schedule; null without a schedule. */
            backups_to: string | null;
            /** @description Folders of other clusters that this one still needs. */
            borrows_from: string[];
            /** @description Id of the cluster. */
            cluster: string;
            /** @description URL or path of the cluster's folder; null without a tier. */
            folder: string | null;
            last_sweep: components["schemas"]["AdminSweep"] | null;
            /** @description Values of `tier.local.*`, by signal. */
            local: {
                [key: string]: string;
            };
            nodes: components["schemas"]["AdminTierNode"][];
            /** @description Ids of the clusters that need this one's folder; null if they were not asked for, or the bucket does not answer. */
            pins: string[] | null;
            state: components["schemas"]["AdminTierState"];
        };
        /** @description One node's part in the tier. */
        AdminTierNode: {
            /**
             * Format: int64
             * @description Blocks that wait for their upload.
             */
            backlog_bytes: number;
            /**
             * Format: int64
             * @description Their part that lies in the folders of other clusters.
             */
            borrowed_bytes: number;
            /**
             * Format: int64
             * @description Size of the cache on the disk.
             */
            cache_bytes: number;
            /**
             * Format: int64
             * @description Max size of the cache.
             */
            cache_bytes_max: number;
            /**
             * Format: int64
             * @description Blocks whose content is only in the bucket.
             */
            cold_blocks: number;
            /**
             * Format: int64
             * @description Size of these blocks.
             */
            cold_bytes: number;
            /**
             * Format: int64
             * @description Blocks that are to come back to the disk.
             */
            fetch_bytes: number;
            /**
             * Format: int64
             * @description Size of the blocks that are whole on the disk.
             */
            local_bytes: number;
            node: string;
            /**
             * Format: int64
             * @description Size of their outlines, which stay on the disk.
             */
            outline_bytes: number;
            /** @description A current outage, or the failure of a block. */
            problem: string | null;
            /** @description Whether the node has answered. Its figures are 0 otherwise. */
            reachable: boolean;
            /**
             * Format: int64
             * @description Bytes of these requests.
             */
            read_bytes: number;
            /**
             * Format: int64
             * @description Requests for the content of cold blocks since the node's start.
             */
            read_requests: number;
            /**
             * Format: int64
             * @description Live objects of the shards that the node leads.
             */
            stored_bytes: number;
        };
        /** @enum {string} */
        AdminTierState: "off" | "on" | "disabled" | "halted";
        /** @description A token, without its values. */
        AdminToken: {
            /** Format: int64 */
            expires_unix_ms: number | null;
            name: string;
            /** @description Selectors of the data that the token may read. Without any, it reads all. */
            only: string[];
            /** @description `read`, `ingest`, `rules`, `write` and `delete` for the tenants, `admin` for the cluster. */
            scopes: string[];
            /** @description Whether the token's queries fail instead of giving a partial answer. */
            strict: boolean;
            /** @description Names of tenants, or patterns with `*`. */
            tenants: string[];
            /** @description Values that clients may send, oldest first. */
            values: components["schemas"]["AdminTokenValue"][];
        };
        /** @description A value of a token. There are several while the token is rotated. */
        AdminTokenValue: {
            /**
             * Format: int64
             * @description Time from which on the value is refused, if it ends before its token.
             */
            ends_unix_ms: number | null;
            /** @description Address of the client that used it. */
            last_used_from: string | null;
            /**
             * Format: int64
             * @description Latest use since the nodes started.
             */
            last_used_unix_ms: number | null;
            /** Format: int64 */
            made_unix_ms: number;
        };
        /** @description Upgrade of the cluster to the feature level of the answering node's release. */
        AdminUpgrade: {
            /**
             * Format: int64
             * @description Time at which the cluster rises to the newest level by itself, in Unix ms; null if it does not.
             */
            finalize_unix_ms: number | null;
            /** @description Whether an operator keeps the cluster at its level. */
            held: boolean;
            /**
             * Format: int32
             * @description Feature level of the cluster.
             */
            level: number;
            /**
             * Format: int32
             * @description Highest feature level that the answering node knows.
             */
            newest_level: number;
            nodes: components["schemas"]["AdminUpgradeNode"][];
        };
        /** @description Release of a node. */
        AdminUpgradeNode: {
            /** @description Reason why the node keeps the cluster at its level; null if it does not. */
            blocks: string | null;
            /**
             * Format: int32
             * @description Highest feature level that the node's release knows.
             */
            level: number;
            name: string;
            version: string;
        };
        /** @description Recount of all facts on all nodes. */
        AdminVerification: {
            /**
             * @description Whether all figures agree; null while a node counts, or if a node has not counted since its start, does not answer, or
             *     could not count a replica.
             */
            balanced: boolean | null;
            /** @description Facts by tenant and signal. Of each shard, the replica that was furthest in the log counts. */
            facts: components["schemas"]["AdminVerifiedRow"][];
            /** @description Pairs of figures that differ and should be equal. */
            imbalances: components["schemas"]["AdminImbalance"][];
            /** @description One row a node, ordered by name. */
            nodes: components["schemas"]["AdminVerificationNode"][];
            /** @description Shards without a leader. Their facts are on disk, but queries see them only once a majority of the replicas is back. */
            shards_without_leader: number[];
        };
        /** @description Recount of one node: the one that is running, or the last one since the node started. */
        AdminVerificationNode: {
            /** Format: int64 */
            bytes_done: number;
            /**
             * Format: int64
             * @description Bytes of all blocks to read.
             */
            bytes_total: number;
            /** @description Replicas that could not be counted, with the reason. */
            errors: string[];
            /** Format: int64 */
            facts_counted: number;
            /**
             * Format: int64
             * @description End of the recount, Unix ms; null while it is running.
             */
            finished_unix_ms: number | null;
            node: string;
            running: boolean;
            /**
             * Format: int64
             * @description Recounts that have ended since the node started.
             */
            runs: number;
            /** Format: int64 */
            shards_done: number;
            /** Format: int64 */
            shards_total: number;
            /**
             * Format: int64
             * @description Start of the recount, Unix ms; null if there was none.
             */
            started_unix_ms: number | null;
            /** @description Reason why the node did not answer. All other fields are then empty. */
            unreachable: string | null;
        };
        /** @description Facts of one tenant and signal in a recount. */
        AdminVerifiedRow: {
            /** Format: int64 */
            applied: number;
            /** Format: int64 */
            conflicting: number;
            /** Format: int64 */
            deduplicated: number;
            /** Format: int64 */
            deleted: number;
            /** Format: int64 */
            expired: number;
            /** Format: int64 */
            in_blocks: number;
            /** Format: int64 */
            readable: number;
            /** Format: int64 */
            shadowed: number;
            signal: string;
            tenant: string;
        };
        /** @description Answer of `GET /trine/v1/alerting`. */
        Alerting: {
            /**
             * @description 0: alerts go nowhere.
             * @default 0
             */
            alertmanagers: number;
            /**
             * @description Firing alerts that an Alertmanager has.
             * @default []
             */
            alerts: components["schemas"]["SentAlert"][];
            /**
             * @description The reason why alerts may reach nobody, with the remedy.
             * @default null
             */
            problem: string | null;
            /**
             * @description Active and pending silences.
             * @default []
             */
            silences: components["schemas"]["Silence"][];
            /**
             * @description Value of the label `tenant` by which the Alertmanagers tell the tenant's alerts. It is empty for
             *     `prometheus.tenant`, and null if all Alertmanagers get the tenant in a header.
             * @default null
             */
            tenant_label: string | null;
        };
        /** @description The counts that apply to a signal. */
        Amount: {
            /** Format: int64 */
            lines?: number;
            /** Format: int64 */
            series?: number;
            /** Format: int64 */
            spans?: number;
            /** Format: int64 */
            traces?: number;
        };
        /** @description Event of a backtest that is being evaluated, as a line of JSON. */
        BacktestEvent: {
            /**
             * Format: double
             * @description Share that is done, from 0 to 1.
             */
            progress: number;
        } | {
            report: components["schemas"]["Report"];
        } | {
            error: string;
        };
        /** @description The sender of a request, and its rights. */
        Caller: {
            /**
             * Format: int64
             * @description Time from which on the credentials are refused.
             */
            ends_unix_ms: number | null;
            /** @description Name of the issuer. Absent for a token. */
            issuer: string | null;
            /** @description Name of the token, person or service account. Absent without valid credentials. */
            name: string | null;
            /** @description Whether requests need credentials. Otherwise, everybody has all rights. */
            required: boolean;
            /** @description One for a token, or one for each grant that matches. */
            rights: components["schemas"]["CallerRight"][];
            /** @description The issuer's id of the caller. */
            subject: string | null;
        };
        CallerRight: {
            /** @description Selectors of the visible data. Without any, all is visible. */
            only: string[];
            scopes: string[];
            tenants: string[];
        };
        /** @description Times by which a healthy cluster has removed the copies of deleted data, unless its settings change. */
        Copies: {
            /**
             * Format: int64
             * @description Time for the nodes' disks.
             */
            disks_ms: number;
            /**
             * Format: int64
             * @description Time for the bucket and the scheduled backups, too. Null if backups do not expire, or if a bucket keeps deleted objects.
             */
            last_copy_ms: number | null;
            /** @description Copies to which these times do not apply. */
            outside: string[];
        };
        CreatedSilence: {
            id: string;
        };
        /** @description A tenant's requests for log lines and traces, oldest first. */
        DeletionList: {
            deletions: components["schemas"]["ListedDeletion"][];
        };
        /** @description Effect of a demotion on the series of its metric. */
        DemotionOutcome: {
            demotion: components["schemas"]["AdminDemotion"] | null;
            /** @description Reason why the request is refused without `force`; null if it is not. */
            objection: string | null;
            /**
             * Format: int64
             * @description Number of series that have the label and a current sample.
             */
            series: number;
            /**
             * Format: int64
             * @description Number of series that these become without the label.
             */
            series_left: number;
            /**
             * Format: int64
             * @description Number of series among `series_left` that get samples from more than one source.
             */
            shared: number;
            /**
             * Format: int64
             * @description Largest number of sources of one such series.
             */
            sources_most: number;
            /** @description Warnings about data that the counts lack. */
            warnings: string[];
        };
        /** @description Request to demote a label. */
        DemotionRequest: {
            /** @description Only show the effect on the series, and change nothing. */
            dry_run?: boolean;
            /** @description Demote the label even if series of several active sources would become one, or if no current series has the label. */
            force?: boolean;
            label: string;
            metric: string;
            /** @description Tenant of the metric; `default` if absent. */
            tenant?: string | null;
        };
        /** @description The stored data of the last hour that a rule matches, before `keep`. */
        DropAmount: {
            /** @enum {string} */
            unit: "nothing";
        } | {
            /** Format: int64 */
            all: number;
            /** Format: int64 */
            matched: number;
            /** @enum {string} */
            unit: "series";
        } | {
            /** Format: int64 */
            all: number;
            /** Format: int64 */
            matched: number;
            /** @enum {string} */
            unit: "lines";
        };
        /** @description The effect of a new rule, or of a dry run. */
        DropReceipt: {
            amount: components["schemas"]["DropAmount"] | null;
            dry_run: boolean;
            /**
             * Format: int64
             * @description First time of the facts that are dropped. Null for a dry run.
             */
            from_ms: number | null;
            name: string;
            /** @description Reasons for which the rule needs `force`, in words. */
            objections: string[];
            /** @description Stored rules that read the data, and its readers of the last 30 days, in words. */
            readers: string[];
            /** @description Gaps in the knowledge of readers, in words. */
            warnings: string[];
        };
        /** @description A tenant's rules, oldest first. Removed ones stay for the warnings of queries. */
        DropRuleList: {
            rules: components["schemas"]["ListedDropRule"][];
        };
        /** @description One alert from its beginning to its end. All times are Unix ms. */
        Episode: {
            /**
             * Format: int64
             * @description Evaluation since which the expression held.
             */
            active_ms: number;
            /**
             * Format: int64
             * @description Evaluation at which it had ended; `None` if it goes on.
             */
            ended_ms: number | null;
            /**
             * Format: int64
             * @description Evaluation at which the alert fired; `None` if it only pended.
             */
            fired_ms: number | null;
            labels: [
                string,
                string
            ][];
        };
        /** @enum {string} */
        ExplainOutcome: "changed" | "unchanged" | "unknown";
        ExplainVerdict: {
            /** @description The changes of the subject, with their counts. */
            changes: components["schemas"]["Finding"][];
            state: components["schemas"]["ExplainOutcome"];
            /** @description Says what changed, or what was compared, or why Explain cannot judge. */
            text: string;
        };
        /** @description Differences between a time range and its baseline. Times are in Unix ms. */
        Explanation: {
            /** Format: int64 */
            baseline_end_ms: number;
            /** Format: int64 */
            baseline_start_ms: number;
            /** Format: int64 */
            end_ms: number;
            /** @description In the order of their suspects. With none, nothing stands out. */
            findings: components["schemas"]["Finding"][];
            /** @description Number of further, weaker findings. */
            left_out: number;
            /** @description The subject's services, and those that their traces pass through. */
            services: string[];
            /** @description Signals in which the subject has data. With none, its name, the tenant or the time is probably wrong. */
            signals: components["schemas"]["Signal"][];
            /** Format: int64 */
            start_ms: number;
            /** @description At most three services, the likeliest first. */
            suspects?: components["schemas"]["Suspect"][];
            /** @description Probes that did not look at all their data. */
            unfinished: components["schemas"]["Unfinished"][];
            /** @description The changes of the subject itself. Release 0.3.0 sends none. */
            verdict?: components["schemas"]["ExplainVerdict"];
        };
        /**
         * @description A number of a finding, with the instant query that returns it. An empty result means 0.
         *
         *     PromQL and LogQL are evaluated at `end_ms`. TraceQL metrics take both times.
         */
        Figure: components["schemas"]["Query"] & {
            name: string;
            /** Format: double */
            value: number;
        };
        /** @description Request to finalise an upgrade. */
        FinalizeRequest: {
            /** @description Names of lost nodes, which need not answer. They can only return with the new release. */
            lost?: string[];
        };
        /** @description One difference. It need not be the cause. */
        Finding: {
            counts: components["schemas"]["Figure"][];
            /** @description The values that stand out. Several select the same rows. A log pattern has the name `pattern`. */
            labels: components["schemas"]["FindingLabel"][];
            /** @description The finding over time. Only the first findings have one. */
            plot?: components["schemas"]["Plot"];
            probe: components["schemas"]["Probe"];
            /**
             * Format: double
             * @description Strength from 0 to 1.
             */
            score: number;
            /** @description Shows the spans, lines or series. */
            show: components["schemas"]["Query"];
            signal: components["schemas"]["Signal"];
            /** @description The finding as one sentence. */
            text: string;
        };
        FindingLabel: {
            name: string;
            value: string;
        };
        /** @description Result of a flush. */
        FlushReport: {
            /**
             * Format: int64
             * @description Blocks of these shards, old and new.
             */
            blocks_count: number;
            /**
             * Format: int64
             * @description Bytes of these blocks.
             */
            bytes: number;
            /** @description Shards that were sealed. */
            shards: number[];
        };
        /** @description A claim that equals a value, or is a list that contains it. */
        GrantClaim: {
            /** @description Name of the claim, or a JSON pointer such as `/realm_access/roles`. */
            name: string;
            value: string;
        };
        /** @description Rights of everybody who has certain claims from one issuer. */
        GrantRequest: {
            /** @description All of them must match. */
            claims: components["schemas"]["GrantClaim"][];
            /** @description Name of an issuer in the nodes' configuration. */
            issuer: string;
            /** @description Selectors of the visible data, as for a token. */
            only: string[];
            /** @description The same scopes as those of a token. A JWT never gets `admin` or `delete`. */
            scopes: string[];
            /** @description Names of tenants, or patterns with `*`. Only `admin` needs none. */
            tenants: string[];
        };
        GroupReport: {
            name: string;
            rules: components["schemas"]["RuleReport"][];
        };
        /**
         * @description The state of a job on one node.
         * @enum {string}
         */
        JobState: "idle" | "running" | "failing" | "not_leader" | "waits_for_upgrade" | "waits_for_restore" | "waits_for_confirmation";
        /** @description One job on one node. Counts begin with the node's process. */
        JobStatus: {
            /**
             * Format: int64
             * @description Duration of the oldest lasting failure, or 0.
             */
            failing_for_s: number;
            /**
             * Format: int64
             * @description Failed steps. An election causes a few.
             */
            failures: number;
            /**
             * Format: int64
             * @description End of the last successful step of any task. A step may find that there is nothing to do.
             */
            last_success_unix_ms: number | null;
            name: string;
            /** Format: int64 */
            panics: number;
            /** @description The latest error of that failure, cut to 1 KiB. */
            problem: string | null;
            state: components["schemas"]["JobState"];
            /**
             * Format: int64
             * @description Tasks that run now, such as one for each shard.
             */
            tasks: number;
        };
        /** @description The part of the last day's traces that a rule keeps. Log lines do not count. */
        KeepEstimate: {
            /**
             * Format: int64
             * @description Bytes of these spans before compression.
             */
            bytes: number;
            /**
             * Format: double
             * @description Share of the bytes of all spans.
             */
            share: number;
            /** Format: int64 */
            spans: number;
            /** Format: int64 */
            traces: number;
        };
        /** @description The answer to a new rule or its dry run. */
        KeepReceipt: {
            dry_run: boolean;
            estimate: components["schemas"]["KeepEstimate"] | null;
            /** @description Whether the tenant had the same rule before. */
            existed: boolean;
            name: string;
            needs_force: boolean;
            /**
             * Format: int64
             * @description The setting `retention.kept`; 0 for ever.
             */
            retention_ms: number;
            tenant: string;
            /** @description Signs that the rule keeps less than is meant. */
            warnings: string[];
        };
        /** @description A tenant's rules, by name. */
        KeepRuleList: {
            /** Format: int64 */
            lines: number;
            /**
             * Format: int64
             * @description The setting `retention.kept`; 0 for ever.
             */
            retention_ms: number;
            rules: components["schemas"]["ListedKeepRule"][];
            /**
             * Format: int64
             * @description Stored copies of all rules and single traces, from the ledger.
             */
            spans: number;
        };
        /** @description The optional body of a request to keep one trace. */
        KeepTrace: {
            /**
             * @description A LogQL query. Its lines with the id of the trace are kept, too. The default is the queries of the rules.
             * @default null
             */
            with_logs?: string | null;
        };
        /** @description The copy of one trace. */
        KeptTrace: {
            /** @description Whether the trace was kept before, and only its copy is left. */
            has_expired: boolean;
            /**
             * Format: int64
             * @description Lines that this request has copied.
             */
            lines: number;
            /**
             * Format: int64
             * @description The setting `retention.kept`; 0 for ever.
             */
            retention_ms: number;
            /** Format: int64 */
            spans: number;
            trace_id: string;
        };
        /** @description A label whose values name services, pods or namespaces. */
        Label: {
            /** @default  */
            label: string;
            /**
             * @description Whether values have the form `namespace/value`. Match them with `=~"(.*\/)?VALUE"`.
             * @default false
             */
            prefixed: boolean;
            /**
             * @description Whether a selector takes the label. Otherwise it is structured metadata, which needs a filter.
             * @default false
             */
            stream: boolean;
        };
        /** @description An error that a writer got. */
        LastRefusal: {
            text: string;
            /**
             * Format: int64
             * @description Unix ms.
             */
            time_ms: number;
        };
        /** @description Ways from one signal to another, as the data of a tenant have them. */
        Links: {
            /**
             * @default {
             *       "span_attribute": null,
             *       "logs": [],
             *       "metrics": []
             *     }
             */
            namespace: components["schemas"]["Match"];
            /**
             * @default {
             *       "span_attribute": null,
             *       "logs": [],
             *       "metrics": []
             *     }
             */
            pod: components["schemas"]["Match"];
            /**
             * @default {
             *       "span_attribute": null,
             *       "logs": [],
             *       "metrics": []
             *     }
             */
            service: components["schemas"]["Match"];
            /**
             * @default {
             *       "log_field": null,
             *       "exemplar_label": null
             *     }
             */
            trace_id: components["schemas"]["TraceId"];
        };
        /** @description A request and its progress. */
        ListedDeletion: {
            amount: components["schemas"]["Amount"] | null;
            /** Format: int64 */
            cancel_until_ms: number;
            /** @description Ids of the traces that the request still hides, with the spans that arrive for them. */
            hidden_trace_ids?: string[];
            id: string;
            /** Format: int64 */
            made_ms: number;
            /** @description Query of a request for log lines. */
            query: string | null;
            /** @description Hash of the query of a request for traces. */
            query_hash: string | null;
            signal: string;
            /** @description `hiding`, `hidden`, `removing`, `erasing`, `removed` or `cancelling`. */
            state: string;
            /** @description Nodes that have not erased their copies yet. */
            waits_for: string[];
        };
        /** @description A rule, which applies to facts whose own time is in `from_ms..until_ms`. */
        ListedDropRule: {
            /**
             * Format: int64
             * @description Facts that rules of this name have dropped, since the start of each node.
             */
            dropped: number;
            /** Format: int64 */
            from_ms: number;
            /** Format: double */
            keep: number;
            name: string;
            query: string;
            signal: string;
            /**
             * Format: int64
             * @description Null until the rule is removed.
             */
            until_ms: number | null;
        };
        /** @description A rule and its progress. */
        ListedKeepRule: {
            /**
             * Format: int64
             * @description Time up to which all shards have copied. Null while a shard has not begun, or does not answer.
             */
            copied_until_ms: number | null;
            /** @description Reason for which the copying does not advance. */
            error: string | null;
            /** Format: int64 */
            made_ms: number;
            name: string;
            /**
             * Format: double
             * @description Finished share of the pass over the traces that were stored before the rule.
             */
            progress: number;
            /** Format: double */
            share: number;
            traces: string;
            with_logs: string | null;
        };
        /** @description Names of one thing in the three signals. */
        Match: {
            /**
             * @description Labels of log lines, best match first.
             * @default []
             */
            logs: components["schemas"]["Label"][];
            /**
             * @description Labels of metrics, best match first.
             * @default []
             */
            metrics: components["schemas"]["Label"][];
            /**
             * @description Resource attribute of spans.
             * @default null
             */
            span_attribute: string | null;
        };
        /** @description A matcher in the form of Alertmanager's API. */
        Matcher: {
            isEqual?: boolean;
            isRegex?: boolean;
            name: string;
            value: string;
        };
        /** @description Answer for a node that can stop. */
        MayStop: {
            /** @description Always true: a node that may not stop gets a refusal with the reason. */
            may_stop: boolean;
        };
        /** @description A request to delete data. An unknown field is an error, because a misspelt `dry_run` must delete nothing. */
        NewDeletion: {
            /** @default false */
            dry_run?: boolean;
            /**
             * Format: int64
             * @default null
             */
            end_ms?: number | null;
            /**
             * @description Whether to delete expired data, on the disks and after a restore, even if nothing else matches.
             * @default false
             */
            expired?: boolean;
            /**
             * @description Whether the query may match more than is likely meant.
             * @default false
             */
            force?: boolean;
            /**
             * @description Whether to delete as many traces as one request holds, if the query matches more.
             * @default false
             */
            in_parts?: boolean;
            /**
             * @description A selector of series, a LogQL query or a TraceQL query. It may hold a secret.
             * @default null
             */
            query?: string | null;
            /**
             * @description `metrics`, `logs` or `traces`.
             * @default
             */
            signal?: string;
            /**
             * Format: int64
             * @description Range of the query, with both ends. The default is all stored data.
             * @default null
             */
            start_ms?: number | null;
            /**
             * @description Ids in hex, in place of a query and its range.
             * @default []
             */
            trace_ids?: string[];
        };
        /** @description A request for a rule. An unknown field is an error, because a misspelt `dry_run` must drop nothing. */
        NewDropRule: {
            /** @default false */
            dry_run?: boolean;
            /**
             * @description Whether the rule may match data that has readers, or more than is likely meant.
             * @default false
             */
            force?: boolean;
            /**
             * Format: double
             * @description Share of the matching lines that is stored all the same, from 0 to below 1.
             * @default 0
             */
            keep?: number;
            /** @default  */
            name?: string;
            /**
             * @description A selector of series, or a LogQL selector with filters and parsers.
             * @default
             */
            query?: string;
            /**
             * @description `metrics` or `logs`.
             * @default
             */
            signal?: string;
        };
        /** @description A rule to add. An unknown field is an error, because a misspelt `dry_run` must add nothing. */
        NewKeepRule: {
            /** @default false */
            dry_run?: boolean;
            /**
             * @description Whether the rule may keep more than is likely meant.
             * @default false
             */
            force?: boolean;
            /** @default  */
            name?: string;
            /**
             * Format: double
             * @description Share of the matching traces. The default is all.
             * @default null
             */
            share?: number | null;
            /**
             * @description A search in TraceQL.
             * @default
             */
            traces?: string;
            /**
             * @description A LogQL query. Its lines with the id of a kept trace are kept, too.
             * @default null
             */
            with_logs?: string | null;
        };
        /** @description Body of `POST /trine/v1/silences`. */
        NewSilence: {
            comment: string;
            /** @description The name of the request's token takes its place. */
            created_by?: string | null;
            /** Format: int64 */
            duration_ms: number;
            matchers: components["schemas"]["Matcher"][];
        };
        /** @description Replaces the view of the same name, which keeps its id. */
        NewView: {
            address: string;
            name: string;
        };
        /** @description The jobs of one node, by name. */
        NodeJobs: {
            /** @description The reason why the node's jobs are missing. */
            error: string | null;
            jobs: components["schemas"]["JobStatus"][];
            node: string;
        };
        /** @description Maintenance of a node after a change. */
        NodeMaintenance: {
            /**
             * Format: int64
             * @description End of the maintenance, in Unix ms; null if the node is active.
             */
            maintenance_until_unix_ms: number | null;
            name: string;
        };
        /** @description Change of a node. */
        NodeRequest: {
            /**
             * Format: int64
             * @description Length of the maintenance in seconds, at most a week.
             */
            for_s?: number | null;
            state?: components["schemas"]["NodeState"] | null;
            /**
             * Format: int32
             * @description Share of data that the node gets, as a percentage of that of other nodes: 1 to 1000.
             */
            weight?: number | null;
            /** @description Zone of the node. It counts instead of the one in the node's file. */
            zone?: string | null;
        };
        /**
         * @description State that an operator gives to a node.
         * @enum {string}
         */
        NodeState: "active" | "maintenance";
        /**
         * @description Purpose of an operation.
         * @enum {string}
         */
        OperationKind: "rebalance" | "drain" | "replace" | "move" | "repair" | "backfill" | "backup" | "verify" | "restore" | "split" | "keep";
        /** @description Request for an operation, or for its plan. */
        OperationRequest: {
            /** @description Restore without the blocks that are damaged in the backup. `problems` names them. */
            allow_missing?: boolean;
            /** @description Time to restore, in RFC 3339 with or without seconds [default: the newest archived time]. */
            at?: string | null;
            /** @description Id or time of the backup to verify [default: all]. */
            backup?: string | null;
            /** @description Name of the node that replaces another one. */
            by?: string | null;
            /**
             * Format: int64
             * @description Greatest rate at which a node copies, in bytes per second [default: the setting `balance.rate`].
             */
            bytes_per_s?: number | null;
            /** @description Only plan the operation, and change nothing. */
            dry_run?: boolean;
            /**
             * Format: int64
             * @description Last evaluation time of the rules, in Unix ms [default: now].
             */
            end_unix_ms?: number | null;
            /** @description Interval between scheduled backups, such as `15m` [default: the schedule stays as it is]. */
            every?: string | null;
            /** @description For `move` and `replace`: accept that a zone gets one more replica of a shard. */
            force?: boolean;
            /** @description Node that gives the replica away. For `verify` and `restore`: the backup directory. */
            from?: string | null;
            /**
             * Format: int64
             * @description Generation that a dry run has shown. The request is refused if replicas have moved since.
             */
            generation?: number | null;
            /** @description Id for the new operation. It makes a repeated request harmless. */
            id?: string | null;
            /**
             * Format: int32
             * @description Number of shards that a split makes of one [default: 2].
             */
            into?: number | null;
            /** @description Age at which backups expire, such as `30d`, or `forever` [default: `7d` for a new schedule]. */
            keep?: string | null;
            kind: components["schemas"]["OperationKind"];
            /** @description Language of the rule file: `promql` or `logql` [default: `promql`]. */
            language?: string | null;
            /** @description Names of the nodes to drain, or of the one to replace. */
            nodes?: string[];
            /** @description Delete the stored results of the rules first. Otherwise they stay. */
            replace?: boolean;
            /** @description Rule file whose recording rules are evaluated over a past time. */
            rules?: string | null;
            /**
             * Format: int32
             * @description Shard to split, or of the replica to move.
             */
            shard?: number | null;
            /** @description Ids of later deletions that a restore is not to repeat, or `all`. */
            skip_deletions?: string[];
            /**
             * Format: int64
             * @description First evaluation time of the rules, in Unix ms.
             */
            start_unix_ms?: number | null;
            /** @description Tenant of the rules [default: the tenant of requests that name none]. */
            tenant?: string | null;
            /** @description Node that gets the replica. For `backup`: the directory [default: that of the last backup]. */
            to?: string | null;
        };
        /** @description Everything that the web UI needs before it shows a view. */
        Overview: {
            /**
             * @default {
             *       "required": false,
             *       "token": null,
             *       "admin": false,
             *       "all_tenants": false,
             *       "read": false,
             *       "rules": false
             *     }
             */
            access: components["schemas"]["Access"];
            /**
             * @description Tenant of requests that name none.
             * @default
             */
            default_tenant: string;
            /**
             * Format: int64
             * @description Clock of the node, Unix ms.
             * @default 0
             */
            now_ms: number;
            /**
             * @description Tenant of the cluster's own telemetry.
             * @default
             */
            own_tenant: string;
            /** @default false */
            ready: boolean;
            /**
             * @description Whether each request must name its tenant.
             * @default false
             */
            require_tenant: boolean;
            /**
             * @description Tenants that have sent data, and those that the token names, by name. Only an admin gets those that it may not read.
             * @default []
             */
            tenants: components["schemas"]["Tenant"][];
            /**
             * @description Reasons why the node is not ready, and other trouble. Only callers who may read all tenants get the other trouble.
             * @default []
             */
            troubles: string[];
            /** @default  */
            version: string;
        };
        /** @description Values at `start_ms`, `start_ms + step_ms` and so on. */
        Plot: {
            /** Format: int64 */
            start_ms: number;
            /** Format: int64 */
            step_ms: number;
            /** @description Such as "lines per step". */
            title: string;
            values: (number | null)[];
        };
        /**
         * @description One way to look for differences. Clients of 0.3.0 refuse other values, so new checks take one of these.
         * @enum {string}
         */
        Probe: "attributes" | "origin" | "patterns" | "fields" | "breakdown" | "neighbours";
        /** @description A query in the language of the finding's signal, and its time range. */
        Query: {
            /** Format: int64 */
            end_ms: number;
            query: string;
            /** Format: int64 */
            start_ms: number;
        };
        /** @description Somebody whose queries may have matched some data. */
        Reader: {
            /**
             * Format: int64
             * @description Reads, one for each selector of each query.
             * @default 0
             */
            count: number;
            /**
             * @description `rule`, `dashboard`, `token`, or `client` for queries without any of these.
             * @default
             */
            kind: string;
            /**
             * Format: int64
             * @description Unix ms.
             * @default 0
             */
            last_read_ms: number;
            /**
             * @description Empty for a client.
             * @default
             */
            name: string;
        };
        /** @description The data that a request has deleted, or that a dry run would delete. */
        Receipt: {
            amount: components["schemas"]["Amount"];
            /**
             * Format: int64
             * @description Null if the deletion cannot be cancelled.
             */
            cancel_until_ms: number | null;
            copies: components["schemas"]["Copies"] | null;
            dry_run: boolean;
            /** @description Whether the query matches further traces, which need another request. */
            has_more: boolean;
            /** @description Null for series, for a dry run, and if nothing matches. */
            id: string | null;
            /**
             * Format: int64
             * @description Lines or spans that were copied for kept traces, whether or not their originals have expired.
             */
            kept_copies: number;
            needs_force: boolean;
            /** @description Open requests with the same query or ids, if nothing matches. The data that they hide is not counted. */
            same_requests?: string[];
            signal: string;
            tenant: string;
            trace_ids: string[];
            /** @description Ids of the request that have no span. Only a request with `expired` covers them. */
            unknown_trace_ids: string[];
        };
        /** @description Request to let shards continue from their best survivors. */
        RecoveryRequest: {
            /** @description Id of the cluster, as the plan shows it. */
            confirm_cluster: string;
            /** @description Shards to recover [default: all that have no majority]. */
            shards?: number[];
        };
        /** @description Facts of one signal that were refused for one reason. */
        Refused: {
            /** Format: int64 */
            facts: number;
            reason: string;
            signal: string;
        };
        /** @description A node that is being removed. */
        RemovedNode: {
            /** Format: int64 */
            id: number;
            name: string;
            /**
             * Format: int32
             * @description Replicas that move to other nodes first. `GET /admin/v1/healing` shows the progress.
             */
            replicas_count: number;
        };
        /** @description What became of all groups. */
        Report: {
            /** Format: int64 */
            end_ms: number;
            groups: components["schemas"]["GroupReport"][];
            /** Format: int64 */
            start_ms: number;
        };
        /** @description Request to end a demotion, so that samples keep the label again. */
        RestoreRequest: {
            label: string;
            metric: string;
            /** @description Tenant of the metric; `default` if absent. */
            tenant?: string | null;
        };
        /** @description How to rotate a token. */
        RotateRequest: {
            /**
             * Format: int64
             * @description New time in seconds after which the token is refused. Without it, the token keeps its end.
             * @default null
             */
            expires_s?: number | null;
            /**
             * Format: int64
             * @description Time in seconds for which the old value still counts: a day by default.
             * @default null
             */
            overlap_s?: number | null;
        };
        /** @description What became of one rule. */
        RuleReport: {
            /** @description By time. */
            episodes: components["schemas"]["Episode"][];
            /** @description The first error. */
            error: string | null;
            /**
             * Format: int64
             * @description Times at which the rule had no result.
             */
            failures: number;
            is_alert: boolean;
            name: string;
        };
        SentAlert: {
            inhibited: boolean;
            /** @description The labels that the rule gave it. */
            labels: {
                [key: string]: string;
            };
            silenced_by: string[];
        };
        /** @description Request to change settings. */
        SettingsRequest: {
            /** @description New values, by setting, such as `{"retention.logs": "14d"}`. `default` removes a tenant's own value. */
            settings?: {
                [key: string]: string;
            };
            /** @description Tenant whose settings change; the whole cluster if absent. */
            tenant?: string | null;
            /** @description New values of other tenants, by tenant and setting. All values of a request change at once, or none does. */
            tenants?: {
                [key: string]: {
                    [key: string]: string;
                };
            };
        };
        /** @description The answer of `/login/options`, which needs no credentials. */
        SignInOptions: {
            /** @description Address of the cluster for people, without a slash at its end. Absent without a company sign-in. */
            public_url: string | null;
        };
        /** @enum {string} */
        Signal: "spans" | "logs" | "metrics";
        /** @description Times are Unix ms. */
        Silence: {
            comment: string;
            created_by: string;
            /** Format: int64 */
            ends_ms: number;
            id: string;
            matchers: components["schemas"]["Matcher"][];
            /** Format: int64 */
            starts_ms: number;
        };
        /** @description Request to spread a stream. */
        SpreadRequest: {
            /**
             * Format: int64
             * @description Time of the first entry to spread, in Unix ms; as early as possible if absent.
             */
            from_unix_ms?: number | null;
            /**
             * Format: int32
             * @description Number of slots, from 1 to 256. 1 ends a spread.
             */
            slots: number;
            /** @description Labels of the stream as clients push them, such as `{app="shop"}`. */
            stream: string;
            /** @description Tenant of the stream; `default` if absent. */
            tenant?: string | null;
        };
        /** @description Reservation of a stop. */
        StopRequest: {
            /**
             * Format: int64
             * @description Time in seconds after which the permit expires, at most a day.
             */
            for_s: number;
        };
        /** @description A service in which the trouble may begin. */
        Suspect: {
            /** @description New versions, restarts and Kubernetes events, in the range or shortly before it. */
            changes: components["schemas"]["Finding"][];
            /** @description Positions of its evidence in `findings`, from 0. */
            evidence: number[];
            /** @description The services from the subject to the suspect. It has only the suspect if no calls are known between them. */
            path: string[];
            /** @description The kind of its best evidence, in a few words. */
            reason: string;
            service: string;
            /** @description Whether its evidence often occurs without a fault, or in a service that only passes a fault on. */
            weak: boolean;
        };
        /** @description A tenant with its stored and refused facts. */
        Tenant: {
            /** @default null */
            last_refusal: components["schemas"]["LastRefusal"] | null;
            /**
             * Format: int64
             * @default 0
             */
            lines: number;
            /** @default  */
            name: string;
            /**
             * @description Refused facts since the start of each node.
             * @default []
             */
            refused: components["schemas"]["Refused"][];
            /**
             * @description Whether the caller may read only a part of the data. It then gets no counts and no refusals.
             * @default false
             */
            restricted: boolean;
            /**
             * Format: int64
             * @default 0
             */
            samples: number;
            /**
             * Format: int64
             * @default 0
             */
            spans: number;
        };
        /** @description A request to delete a tenant. An unknown field is an error, because a misspelt `dry_run` must delete nothing. */
        TenantDeletionRequest: {
            dry_run?: boolean;
            /** @description Whether to delete a tenant that has no cancel window, or of which nothing is found. */
            force?: boolean;
            tenant: string;
        };
        /** @description A new token. */
        TokenRequest: {
            /**
             * Format: int64
             * @description Time in seconds after which the token is refused. Without it, the token does not expire.
             */
            expires_s?: number | null;
            name: string;
            /** @description Selectors such as `{namespace="shop"}`. The token reads only data that matches one. It needs `read` as its only scope. */
            only?: string[];
            scopes: string[];
            /** @description Whether the token's queries fail instead of giving a partial answer. It needs the scope `read`. */
            strict?: boolean;
            /** @description Names of tenants, or patterns with `*`. Only `admin` needs none. */
            tenants?: string[];
        };
        /** @description The value of a token. No node can show it again. */
        TokenSecret: {
            name: string;
            token: string;
        };
        /** @description Places of trace ids outside traces. */
        TraceId: {
            /**
             * @description Label of exemplars.
             * @default null
             */
            exemplar_label: string | null;
            /**
             * @description Structured metadata of log lines. Without it, search the lines for the id as text.
             * @default null
             */
            log_field: string | null;
        };
        Unfinished: {
            probe: components["schemas"]["Probe"];
            reason: string;
        };
        /** @description The report of one tenant. All bytes are estimates for one replica. */
        UsageReport: {
            /**
             * Format: int64
             * @description Stored bytes of all rows, also of those that are not listed.
             * @default 0
             */
            bytes: number;
            /**
             * Format: int64
             * @default 0
             */
            bytes_per_day: number;
            /**
             * Format: int64
             * @description Rows beyond the limit.
             * @default 0
             */
            more_rows: number;
            /**
             * Format: int64
             * @description Clock of the node, Unix ms.
             * @default 0
             */
            now_ms: number;
            /**
             * Format: int64
             * @description Time whose queries are known. A row without a last read was not read in this time.
             * @default 0
             */
            observed_ms: number;
            /**
             * @description Whether a table of selectors was full, so that rows may have more readers.
             * @default false
             */
            overflowed: boolean;
            /**
             * @description Largest first, by bytes a day.
             * @default []
             */
            rows: components["schemas"]["UsageRow"][];
            /** @default  */
            tenant: string;
            /**
             * @description Sentences about everything that the report may miss, an overflow too.
             * @default []
             */
            warnings: string[];
        };
        /** @description A metric, the lines of a service with one level, or the spans of a service with one name. */
        UsageRow: {
            /**
             * Format: int64
             * @default 0
             */
            bytes: number;
            /**
             * Format: int64
             * @default 0
             */
            bytes_per_day: number;
            /**
             * @description A line for a shell, which saves bytes of this row.
             * @default
             */
            command: string;
            /**
             * @description The effect of the command, as a sentence.
             * @default
             */
            effect: string;
            /**
             * Format: int64
             * @description Unix ms.
             * @default null
             */
            last_read_ms: number | null;
            /**
             * @description A query of these data, in the signal's language.
             * @default
             */
            query: string;
            /**
             * @description All readers in words, such as `3 rules, 1 dashboard`.
             * @default
             */
            read_by: string;
            /**
             * @description The latest ten readers.
             * @default []
             */
            readers: components["schemas"]["Reader"][];
            /**
             * Format: double
             * @description Part of the tenant's bytes a day, from 0 to 1.
             * @default 0
             */
            share: number;
            /**
             * @description `metrics`, `logs` or `traces`.
             * @default
             */
            signal: string;
            /**
             * @description The data in words, such as `frontend, GET /healthz`.
             * @default
             */
            what: string;
        };
        View: {
            /** @description Relative to the root of the web UI. Any client may have written it. */
            address: string;
            /** @description Name of a token; empty without one. */
            created_by: string;
            id: string;
            name: string;
            /**
             * Format: int64
             * @description Unix ms.
             */
            saved_ms: number;
        };
        ViewList: {
            /** @description By name. */
            views: components["schemas"]["View"][];
        };
    };
    responses: never;
    parameters: never;
    requestBodies: never;
    headers: never;
    pathItems: never;
}
export type Access = components['schemas']['Access'];
export type AdminAccess = components['schemas']['AdminAccess'];
export type AdminBackfill = components['schemas']['AdminBackfill'];
export type AdminBackup = components['schemas']['AdminBackup'];
export type AdminBackupSchedule = components['schemas']['AdminBackupSchedule'];
export type AdminBackups = components['schemas']['AdminBackups'];
export type AdminBlock = components['schemas']['AdminBlock'];
export type AdminBlockWindow = components['schemas']['AdminBlockWindow'];
export type AdminBlocks = components['schemas']['AdminBlocks'];
export type AdminBooks = components['schemas']['AdminBooks'];
export type AdminBooksRow = components['schemas']['AdminBooksRow'];
export type AdminCardinality = components['schemas']['AdminCardinality'];
export type AdminChangeState = components['schemas']['AdminChangeState'];
export type AdminCluster = components['schemas']['AdminCluster'];
export type AdminCompaction = components['schemas']['AdminCompaction'];
export type AdminDemotion = components['schemas']['AdminDemotion'];
export type AdminDemotions = components['schemas']['AdminDemotions'];
export type AdminDropped = components['schemas']['AdminDropped'];
export type AdminExpiry = components['schemas']['AdminExpiry'];
export type AdminExpiryNode = components['schemas']['AdminExpiryNode'];
export type AdminForgotten = components['schemas']['AdminForgotten'];
export type AdminGrant = components['schemas']['AdminGrant'];
export type AdminHealing = components['schemas']['AdminHealing'];
export type AdminHealingRecord = components['schemas']['AdminHealingRecord'];
export type AdminImbalance = components['schemas']['AdminImbalance'];
export type AdminIntake = components['schemas']['AdminIntake'];
export type AdminIntakeRow = components['schemas']['AdminIntakeRow'];
export type AdminJobs = components['schemas']['AdminJobs'];
export type AdminKeptReplica = components['schemas']['AdminKeptReplica'];
export type AdminLabelCardinality = components['schemas']['AdminLabelCardinality'];
export type AdminLaterDeletion = components['schemas']['AdminLaterDeletion'];
export type AdminLedger = components['schemas']['AdminLedger'];
export type AdminLedgerRow = components['schemas']['AdminLedgerRow'];
export type AdminLimit = components['schemas']['AdminLimit'];
export type AdminLimits = components['schemas']['AdminLimits'];
export type AdminLogin = components['schemas']['AdminLogin'];
export type AdminLostBlock = components['schemas']['AdminLostBlock'];
export type AdminLostBlocks = components['schemas']['AdminLostBlocks'];
export type AdminLostShard = components['schemas']['AdminLostShard'];
export type AdminMemoryShare = components['schemas']['AdminMemoryShare'];
export type AdminMetricCardinality = components['schemas']['AdminMetricCardinality'];
export type AdminMove = components['schemas']['AdminMove'];
export type AdminMoveState = components['schemas']['AdminMoveState'];
export type AdminNode = components['schemas']['AdminNode'];
export type AdminOffender = components['schemas']['AdminOffender'];
export type AdminOperation = components['schemas']['AdminOperation'];
export type AdminOperationState = components['schemas']['AdminOperationState'];
export type AdminOperations = components['schemas']['AdminOperations'];
export type AdminPairCardinality = components['schemas']['AdminPairCardinality'];
export type AdminPool = components['schemas']['AdminPool'];
export type AdminPoolUse = components['schemas']['AdminPoolUse'];
export type AdminPools = components['schemas']['AdminPools'];
export type AdminQueries = components['schemas']['AdminQueries'];
export type AdminQuery = components['schemas']['AdminQuery'];
export type AdminRecovery = components['schemas']['AdminRecovery'];
export type AdminRefused = components['schemas']['AdminRefused'];
export type AdminRejected = components['schemas']['AdminRejected'];
export type AdminReplacement = components['schemas']['AdminReplacement'];
export type AdminReplica = components['schemas']['AdminReplica'];
export type AdminRestore = components['schemas']['AdminRestore'];
export type AdminRoom = components['schemas']['AdminRoom'];
export type AdminScrub = components['schemas']['AdminScrub'];
export type AdminScrubFinding = components['schemas']['AdminScrubFinding'];
export type AdminScrubNode = components['schemas']['AdminScrubNode'];
export type AdminSettings = components['schemas']['AdminSettings'];
export type AdminSettingsChange = components['schemas']['AdminSettingsChange'];
export type AdminShard = components['schemas']['AdminShard'];
export type AdminShardBlocks = components['schemas']['AdminShardBlocks'];
export type AdminShare = components['schemas']['AdminShare'];
export type AdminSizeLimit = components['schemas']['AdminSizeLimit'];
export type AdminSpread = components['schemas']['AdminSpread'];
export type AdminSpreads = components['schemas']['AdminSpreads'];
export type AdminSurvivor = components['schemas']['AdminSurvivor'];
export type AdminSweep = components['schemas']['AdminSweep'];
export type AdminTenantCardinality = components['schemas']['AdminTenantCardinality'];
export type AdminTenantContents = components['schemas']['AdminTenantContents'];
export type AdminTenantDeletion = components['schemas']['AdminTenantDeletion'];
export type AdminTenantReceipt = components['schemas']['AdminTenantReceipt'];
export type AdminTier = components['schemas']['AdminTier'];
export type AdminTierNode = components['schemas']['AdminTierNode'];
export type AdminTierState = components['schemas']['AdminTierState'];
export type AdminToken = components['schemas']['AdminToken'];
export type AdminTokenValue = components['schemas']['AdminTokenValue'];
export type AdminUpgrade = components['schemas']['AdminUpgrade'];
export type AdminUpgradeNode = components['schemas']['AdminUpgradeNode'];
export type AdminVerification = components['schemas']['AdminVerification'];
export type AdminVerificationNode = components['schemas']['AdminVerificationNode'];
export type AdminVerifiedRow = components['schemas']['AdminVerifiedRow'];
export type Alerting = components['schemas']['Alerting'];
export type Amount = components['schemas']['Amount'];
export type BacktestEvent = components['schemas']['BacktestEvent'];
export type Caller = components['schemas']['Caller'];
export type CallerRight = components['schemas']['CallerRight'];
export type Copies = components['schemas']['Copies'];
export type CreatedSilence = components['schemas']['CreatedSilence'];
export type DeletionList = components['schemas']['DeletionList'];
export type DemotionOutcome = components['schemas']['DemotionOutcome'];
export type DemotionRequest = components['schemas']['DemotionRequest'];
export type DropAmount = components['schemas']['DropAmount'];
export type DropReceipt = components['schemas']['DropReceipt'];
export type DropRuleList = components['schemas']['DropRuleList'];
export type Episode = components['schemas']['Episode'];
export type ExplainOutcome = components['schemas']['ExplainOutcome'];
export type ExplainVerdict = components['schemas']['ExplainVerdict'];
export type Explanation = components['schemas']['Explanation'];
export type Figure = components['schemas']['Figure'];
export type FinalizeRequest = components['schemas']['FinalizeRequest'];
export type Finding = components['schemas']['Finding'];
export type FindingLabel = components['schemas']['FindingLabel'];
export type FlushReport = components['schemas']['FlushReport'];
export type GrantClaim = components['schemas']['GrantClaim'];
export type GrantRequest = components['schemas']['GrantRequest'];
export type GroupReport = components['schemas']['GroupReport'];
export type JobState = components['schemas']['JobState'];
export type JobStatus = components['schemas']['JobStatus'];
export type KeepEstimate = components['schemas']['KeepEstimate'];
export type KeepReceipt = components['schemas']['KeepReceipt'];
export type KeepRuleList = components['schemas']['KeepRuleList'];
export type KeepTrace = components['schemas']['KeepTrace'];
export type KeptTrace = components['schemas']['KeptTrace'];
export type Label = components['schemas']['Label'];
export type LastRefusal = components['schemas']['LastRefusal'];
export type Links = components['schemas']['Links'];
export type ListedDeletion = components['schemas']['ListedDeletion'];
export type ListedDropRule = components['schemas']['ListedDropRule'];
export type ListedKeepRule = components['schemas']['ListedKeepRule'];
export type Match = components['schemas']['Match'];
export type Matcher = components['schemas']['Matcher'];
export type MayStop = components['schemas']['MayStop'];
export type NewDeletion = components['schemas']['NewDeletion'];
export type NewDropRule = components['schemas']['NewDropRule'];
export type NewKeepRule = components['schemas']['NewKeepRule'];
export type NewSilence = components['schemas']['NewSilence'];
export type NewView = components['schemas']['NewView'];
export type NodeJobs = components['schemas']['NodeJobs'];
export type NodeMaintenance = components['schemas']['NodeMaintenance'];
export type NodeRequest = components['schemas']['NodeRequest'];
export type NodeState = components['schemas']['NodeState'];
export type OperationKind = components['schemas']['OperationKind'];
export type OperationRequest = components['schemas']['OperationRequest'];
export type Overview = components['schemas']['Overview'];
export type Plot = components['schemas']['Plot'];
export type Probe = components['schemas']['Probe'];
export type Query = components['schemas']['Query'];
export type Reader = components['schemas']['Reader'];
export type Receipt = components['schemas']['Receipt'];
export type RecoveryRequest = components['schemas']['RecoveryRequest'];
export type Refused = components['schemas']['Refused'];
export type RemovedNode = components['schemas']['RemovedNode'];
export type Report = components['schemas']['Report'];
export type RestoreRequest = components['schemas']['RestoreRequest'];
export type RotateRequest = components['schemas']['RotateRequest'];
export type RuleReport = components['schemas']['RuleReport'];
export type SentAlert = components['schemas']['SentAlert'];
export type SettingsRequest = components['schemas']['SettingsRequest'];
export type SignInOptions = components['schemas']['SignInOptions'];
export type Signal = components['schemas']['Signal'];
export type Silence = components['schemas']['Silence'];
export type SpreadRequest = components['schemas']['SpreadRequest'];
export type StopRequest = components['schemas']['StopRequest'];
export type Suspect = components['schemas']['Suspect'];
export type Tenant = components['schemas']['Tenant'];
export type TenantDeletionRequest = components['schemas']['TenantDeletionRequest'];
export type TokenRequest = components['schemas']['TokenRequest'];
export type TokenSecret = components['schemas']['TokenSecret'];
export type TraceId = components['schemas']['TraceId'];
export type Unfinished = components['schemas']['Unfinished'];
export type UsageReport = components['schemas']['UsageReport'];
export type UsageRow = components['schemas']['UsageRow'];
export type View = components['schemas']['View'];
export type ViewList = components['schemas']['ViewList'];
export type $defs = Record<string, never>;
export type operations = Record<string, never>;
