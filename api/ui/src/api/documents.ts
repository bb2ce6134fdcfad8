// Generated from api/openapi.json by `.ci/ui --fix`. Do not edit.
export type paths = Record<string, never>;
export type webhooks = Record<string, never>;
export interface components {
    schemas: {
        Access: {
            admin: boolean;
            all_tenants: boolean;
            read: boolean;
            required: boolean;
            rules: boolean;
            token: string | null;
        };
        AdminAccess: {
            mode: string;
            refused: components["schemas"]["AdminRefused"][];
            silent: string[];
            weak_points: string[];
        };
        AdminBackfill: {
            done_percent: number;
            end_unix_ms: number;
            gaps: number;
            gaps_s: number;
            replace: boolean;
            samples: number;
            start_unix_ms: number;
            tenant: string;
        };
        AdminBackup: {
            bytes: number;
            copied_bytes: number;
            damaged: boolean;
            id: string;
            level: number;
            log_bytes: number;
            restorable_from_ms: number;
            shards: number;
            time_ms: number;
        };
        AdminBackupSchedule: {
            every_ms: number;
            keep_ms: number;
            to: string;
        };
        AdminBackups: {
            archived_until_ms: number | null;
            backups: components["schemas"]["AdminBackup"][];
            cluster: string;
            damaged_files: string[];
            directory: string;
            problems: string[];
            schedule: components["schemas"]["AdminBackupSchedule"] | null;
        };
        AdminBlock: {
            bytes: number;
            digest: string;
            file: string;
            made_at: number;
            max_unix_ms: number;
            min_unix_ms: number;
            rows: number;
            series: number;
        };
        AdminBlockWindow: {
            blocks: components["schemas"]["AdminBlock"][];
            blocks_count: number;
            bytes: number;
            damaged: number;
            length_s: number;
            level: number;
            max_unix_ms: number;
            min_unix_ms: number;
            rows: number;
            signal: string;
            start_unix_ms: number;
            tombstones: number;
        };
        AdminBlocks: {
            room: components["schemas"]["AdminRoom"][];
            shards: components["schemas"]["AdminShardBlocks"][];
            silent_shards: number[];
        };
        AdminBooks: {
            closed: string | null;
            leads: boolean;
            node: string;
            position: number;
            replica: number;
            rows: components["schemas"]["AdminBooksRow"][];
            shard: number;
            since: number;
        };
        AdminBooksRow: {
            applied: number;
            conflicting: number;
            deduplicated: number;
            deleted: number;
            expired: number;
            folded: number;
            inherited: number;
            lost: number;
            moved: number;
            sealed: number;
            signal: string;
            tenant: string;
        };
        AdminCardinality: {
            tenants: components["schemas"]["AdminTenantCardinality"][];
            tenants_left_out: number;
        };
        /** @enum {string} */
        AdminChangeState: "waiting" | "in_force" | "undone";
        AdminCluster: {
            feature_level: number;
            id: string;
            metadata_leader: string | null;
            node: string;
            nodes_count: number;
            replicas: number;
            shards_count: number;
            shards_without_leader: number[];
            version: string;
            warnings: string[];
        };
        AdminCompaction: {
            index: number;
            inputs: number;
            length_s: number;
            node: string;
            ready: boolean;
            signal: string;
        };
        AdminDemotion: {
            from_unix_ms: number;
            in_effect: boolean;
            label: string;
            metric: string;
            tenant: string;
            until_unix_ms: number | null;
        };
        AdminDemotions: {
            demotions: components["schemas"]["AdminDemotion"][];
        };
        AdminDropped: {
            facts: number;
            rule: string;
        };
        AdminExpiry: {
            clock_unix_ms: number;
            nodes: components["schemas"]["AdminExpiryNode"][];
        };
        AdminExpiryNode: {
            clock_unix_ms: number;
            error: string | null;
            jump_s: number;
            node: string;
            size_limits: components["schemas"]["AdminSizeLimit"][];
            warnings: string[];
        };
        AdminForgotten: {
            done: boolean;
        };
        AdminHealing: {
            drained: string[];
            records: components["schemas"]["AdminHealingRecord"][];
            replacing: components["schemas"]["AdminReplacement"][];
            retiring: string[];
            silent: string[];
        };
        AdminHealingRecord: {
            changed_ms: number;
            detail: string;
            files: string | null;
            found_ms: number;
            id: number;
            kind: string;
            node: string;
            reason: string;
            shard: number | null;
            state: string;
            what: string;
        };
        AdminImbalance: {
            books: number;
            counted: number;
            node: string;
            rule: string;
            shard: number | null;
            signal: string;
            tenant: string;
        };
        AdminIntake: {
            node: string;
            rows: components["schemas"]["AdminIntakeRow"][];
            since_unix_ms: number | null;
            unreachable: string | null;
        };
        AdminIntakeRow: {
            acknowledged: number;
            dropped: components["schemas"]["AdminDropped"][];
            in_flight: number;
            received: number;
            rejected: components["schemas"]["AdminRejected"][];
            signal: string;
            tenant: string;
            unclear: number;
        };
        AdminKeptReplica: {
            node: string;
            replica: number;
            shard: number;
        };
        AdminLabelCardinality: {
            label: string;
            series: number;
            values: number;
        };
        AdminLaterDeletion: {
            cancelled?: boolean;
            id: string;
            open?: boolean;
            query: string;
            signal: string;
            skipped: boolean;
            tenant: string;
            time_ms: number;
        };
        AdminLedger: {
            counted_unix_ms: number | null;
            facts: components["schemas"]["AdminLedgerRow"][];
            nodes: components["schemas"]["AdminIntake"][];
            replicas: components["schemas"]["AdminBooks"][];
        };
        AdminLedgerRow: {
            acknowledged: number;
            applied: number;
            conflicting: number;
            deduplicated: number;
            deleted: number;
            dropped: number;
            dropped_by_rule: components["schemas"]["AdminDropped"][];
            expired: number;
            folded: number;
            in_flight: number;
            in_heads: number;
            lost: number;
            readable: number | null;
            received: number;
            rejected: number;
            rejected_by_reason: components["schemas"]["AdminRejected"][];
            sealed: number;
            shadowed: number | null;
            signal: string;
            tenant: string;
            unclear: number;
        };
        AdminLimit: {
            applies?: string;
            description: string;
            name: string;
            tenant: string | null;
            used?: number;
            value: string;
        };
        AdminLimits: {
            limits: components["schemas"]["AdminLimit"][];
        };
        AdminLostBlock: {
            end_ms: number;
            file: string;
            given_up: boolean;
            items: number;
            may_heal: boolean;
            shard: number;
            signal: string;
            start_ms: number;
            tenants: string[];
        };
        AdminLostBlocks: {
            blocks: components["schemas"]["AdminLostBlock"][];
        };
        AdminLostShard: {
            lost: string[];
            missing_from_ms: number;
            shard: number;
            survivors: components["schemas"]["AdminSurvivor"][];
        };
        AdminMemoryShare: {
            max_bytes: number | null;
            name: string;
            used_bytes: number;
        };
        AdminMetricCardinality: {
            growth: number;
            label: string;
            metric: string;
            series: number;
            values: number;
        };
        AdminMove: {
            bytes: number;
            from: string;
            shard: number;
            state: components["schemas"]["AdminMoveState"];
            to: string;
            why: string;
        };
        /** @enum {string} */
        AdminMoveState: "planned" | "copying" | "done" | "cancelled";
        AdminNode: {
            address: string;
            alive: boolean;
            disk_free_bytes: number;
            disk_full: boolean;
            disk_used_bytes: number;
            drained: boolean;
            draining: boolean;
            http_address: string | null;
            id: number;
            leaders_count: number;
            maintenance_until_unix_ms: number | null;
            memory_budget_bytes: number;
            memory_bytes: number;
            memory_shares: components["schemas"]["AdminMemoryShare"][];
            name: string;
            ready: boolean;
            replicas_count: number;
            version: string;
            weight: number;
            zone: string;
        };
        AdminOffender: {
            label: string;
            metric: string;
            series: number;
            values: number;
        };
        AdminOperation: {
            at_ms?: number;
            automatic: boolean;
            backfill?: components["schemas"]["AdminBackfill"];
            backup?: string;
            began_unix_ms: number;
            bytes: number;
            bytes_done: number;
            bytes_least: number;
            bytes_per_s: number;
            copied_bytes?: number;
            deletions?: components["schemas"]["AdminLaterDeletion"][];
            directory?: string;
            done_percent?: number;
            ended_unix_ms: number | null;
            eta_s: number | null;
            generation: number;
            id: string | null;
            keep_rule?: string;
            kind: components["schemas"]["OperationKind"];
            moves: components["schemas"]["AdminMove"][];
            new_shards?: number[];
            nodes: string[];
            problems: string[];
            shard?: number;
            shards?: number;
            shares: components["schemas"]["AdminShare"][];
            state: components["schemas"]["AdminOperationState"];
            warnings?: string[];
        };
        /** @enum {string} */
        AdminOperationState: "planned" | "running" | "paused" | "done" | "cancelled" | "failed";
        AdminOperations: {
            balancing_paused: string | null;
            operations: components["schemas"]["AdminOperation"][];
        };
        AdminPairCardinality: {
            label: string;
            series: number;
            value: string;
        };
        AdminQueries: {
            queries: components["schemas"]["AdminQuery"][];
            silent: string[];
        };
        AdminQuery: {
            id: string;
            language: string;
            node: string;
            query: string;
            running_ms: number;
            tenant: string;
        };
        AdminRecovery: {
            cluster: string;
            kept_aside: components["schemas"]["AdminKeptReplica"][];
            shards: components["schemas"]["AdminLostShard"][];
        };
        AdminRefused: {
            client: string;
            count: number;
            from: string | null;
            last_unix_ms: number;
            node: string;
            path: string;
            reason: string;
            tenant: string;
        };
        AdminRejected: {
            facts: number;
            reason: string;
        };
        AdminReplacement: {
            last_log: number | null;
            lost: boolean;
            matched: number | null;
            node: string;
            replica: number;
            shard: number | null;
            successor: number;
            successor_node: string | null;
        };
        AdminReplica: {
            matched: number | null;
            node: string;
            replica: number;
            voter: boolean;
        };
        AdminRestore: {
            at_ms: number | null;
            confirmed: boolean;
            from: string | null;
            held_tokens: number;
            restored: boolean;
        };
        AdminRoom: {
            from_unix_ms: number;
            signal: string;
        };
        AdminScrub: {
            nodes: components["schemas"]["AdminScrubNode"][];
        };
        AdminScrubFinding: {
            file: string;
            shard: number;
            text: string;
        };
        AdminScrubNode: {
            blocks_done: number;
            blocks_total: number;
            bytes_done: number;
            bytes_total: number;
            damaged: number;
            disagreeing: number;
            errors: string[];
            findings: components["schemas"]["AdminScrubFinding"][];
            finished_unix_ms: number | null;
            node: string;
            running: boolean;
            runs: number;
            scheduled: boolean;
            shards_done: number;
            shards_total: number;
            started_unix_ms: number | null;
            unreachable: string | null;
        };
        AdminSettings: {
            changes: components["schemas"]["AdminSettingsChange"][];
            cluster: {
                [key: string]: string;
            };
            tenants: {
                [key: string]: {
                    [key: string]: string;
                };
            };
        };
        AdminSettingsChange: {
            before: {
                [key: string]: string;
            };
            frees_bytes: number;
            id: number;
            in_force_unix_ms: number;
            not_counted?: string[];
            settings: {
                [key: string]: string;
            };
            state: components["schemas"]["AdminChangeState"];
            tenant: string | null;
            tenants?: {
                [key: string]: {
                    [key: string]: string;
                };
            };
            warnings?: string[];
        };
        AdminShard: {
            applied: number | null;
            blocks_bytes: number | null;
            blocks_count: number | null;
            committed: number | null;
            head_bytes: number | null;
            last_log: number | null;
            leader: string | null;
            replicas: components["schemas"]["AdminReplica"][];
            shard: number;
            slots_count: number;
            term: number;
        };
        AdminShardBlocks: {
            compactions: components["schemas"]["AdminCompaction"][];
            node: string;
            position: number;
            shard: number;
            tombstones: number;
            windows: components["schemas"]["AdminBlockWindow"][];
        };
        AdminShare: {
            bytes: number;
            bytes_after: number;
            leaders: number;
            leaders_after: number;
            name: string;
            replicas: number;
            replicas_after: number;
        };
        AdminSizeLimit: {
            bytes: number;
            in_force_bytes: number | null;
            key: string;
            state: string;
            wait_s: number | null;
        };
        AdminSpread: {
            begun: boolean;
            from_unix_ms: number;
            from_unix_ns: number;
            slots: number;
            stream: string;
            tenant: string;
        };
        AdminSpreads: {
            bytes_per_second: number;
            earliest_unix_ms: number;
            settled_unix_ms: number;
            spreads: components["schemas"]["AdminSpread"][];
        };
        AdminSurvivor: {
            bytes: number;
            chosen: boolean;
            last_entry_ms: number;
            last_index: number;
            newest_fact_ms: number;
            node: string;
            replica: number;
            term: number;
        };
        AdminSweep: {
            bytes: number;
            deleted: number;
            missing: number;
            objects: number;
            problem: string | null;
            time_ms: number;
            unused_bytes: number;
        };
        AdminTenantCardinality: {
            growth: number;
            label_names: number;
            label_pairs: number;
            labels: components["schemas"]["AdminLabelCardinality"][];
            metrics: components["schemas"]["AdminMetricCardinality"][];
            offender: components["schemas"]["AdminOffender"] | null;
            pairs: components["schemas"]["AdminPairCardinality"][];
            series: number;
            tenant: string;
            warnings: string[];
        };
        AdminTier: {
            backups_to: string | null;
            borrows_from: string[];
            cluster: string;
            folder: string | null;
            last_sweep: components["schemas"]["AdminSweep"] | null;
            local: {
                [key: string]: string;
            };
            nodes: components["schemas"]["AdminTierNode"][];
            pins: string[] | null;
            state: components["schemas"]["AdminTierState"];
        };
        AdminTierNode: {
            backlog_bytes: number;
            borrowed_bytes: number;
            cache_bytes: number;
            cache_bytes_max: number;
            cold_blocks: number;
            cold_bytes: number;
            fetch_bytes: number;
            local_bytes: number;
            node: string;
            outline_bytes: number;
            problem: string | null;
            reachable: boolean;
            read_bytes: number;
            read_requests: number;
            stored_bytes: number;
        };
        /** @enum {string} */
        AdminTierState: "off" | "on" | "disabled" | "halted";
        AdminToken: {
            expires_unix_ms: number | null;
            name: string;
            scopes: string[];
            tenants: string[];
            values: components["schemas"]["AdminTokenValue"][];
        };
        AdminTokenValue: {
            ends_unix_ms: number | null;
            last_used_from: string | null;
            last_used_unix_ms: number | null;
            made_unix_ms: number;
        };
        AdminUpgrade: {
            finalize_unix_ms: number | null;
            held: boolean;
            level: number;
            newest_level: number;
            nodes: components["schemas"]["AdminUpgradeNode"][];
        };
        AdminUpgradeNode: {
            blocks: string | null;
            level: number;
            name: string;
            version: string;
        };
        AdminVerification: {
            balanced: boolean | null;
            facts: components["schemas"]["AdminVerifiedRow"][];
            imbalances: components["schemas"]["AdminImbalance"][];
            nodes: components["schemas"]["AdminVerificationNode"][];
            shards_without_leader: number[];
        };
        AdminVerificationNode: {
            bytes_done: number;
            bytes_total: number;
            errors: string[];
            facts_counted: number;
            finished_unix_ms: number | null;
            node: string;
            running: boolean;
            runs: number;
            shards_done: number;
            shards_total: number;
            started_unix_ms: number | null;
            unreachable: string | null;
        };
        AdminVerifiedRow: {
            applied: number;
            conflicting: number;
            deduplicated: number;
            deleted: number;
            expired: number;
            in_blocks: number;
            readable: number;
            shadowed: number;
            signal: string;
            tenant: string;
        };
        Alerting: {
            alertmanagers: number;
            alerts: components["schemas"]["SentAlert"][];
            problem: string | null;
            silences: components["schemas"]["Silence"][];
        };
        CreatedSilence: {
            id: string;
        };
        DemotionOutcome: {
            demotion: components["schemas"]["AdminDemotion"] | null;
            objection: string | null;
            series: number;
            series_left: number;
            shared: number;
            sources_most: number;
            warnings: string[];
        };
        DemotionRequest: {
            dry_run?: boolean;
            force?: boolean;
            label: string;
            metric: string;
            tenant?: string | null;
        };
        DropAmount: {
            /** @enum {string} */
            unit: "nothing";
        } | {
            all: number;
            matched: number;
            /** @enum {string} */
            unit: "series";
        } | {
            all: number;
            matched: number;
            /** @enum {string} */
            unit: "lines";
        };
        DropReceipt: {
            amount: components["schemas"]["DropAmount"] | null;
            dry_run: boolean;
            from_ms: number | null;
            name: string;
            objections: string[];
            readers: string[];
            warnings: string[];
        };
        DropRuleList: {
            rules: components["schemas"]["ListedDropRule"][];
        };
        FinalizeRequest: {
            lost?: string[];
        };
        FlushReport: {
            blocks_count: number;
            bytes: number;
            shards: number[];
        };
        KeepEstimate: {
            bytes: number;
            share: number;
            spans: number;
            traces: number;
        };
        KeepReceipt: {
            dry_run: boolean;
            estimate: components["schemas"]["KeepEstimate"] | null;
            existed: boolean;
            name: string;
            needs_force: boolean;
            retention_ms: number;
            tenant: string;
            warnings: string[];
        };
        KeepRuleList: {
            lines: number;
            retention_ms: number;
            rules: components["schemas"]["ListedKeepRule"][];
            spans: number;
        };
        KeepTrace: {
            with_logs?: string | null;
        };
        KeptTrace: {
            has_expired: boolean;
            lines: number;
            retention_ms: number;
            spans: number;
            trace_id: string;
        };
        Label: {
            label: string;
            prefixed: boolean;
            stream: boolean;
        };
        LastRefusal: {
            text: string;
            time_ms: number;
        };
        Links: {
            namespace: components["schemas"]["Match"];
            pod: components["schemas"]["Match"];
            service: components["schemas"]["Match"];
            trace_id: components["schemas"]["TraceId"];
        };
        ListedDropRule: {
            dropped: number;
            from_ms: number;
            keep: number;
            name: string;
            query: string;
            signal: string;
            until_ms: number | null;
        };
        ListedKeepRule: {
            copied_until_ms: number | null;
            error: string | null;
            made_ms: number;
            name: string;
            progress: number;
            share: number;
            traces: string;
            with_logs: string | null;
        };
        Match: {
            logs: components["schemas"]["Label"][];
            metrics: components["schemas"]["Label"][];
            span_attribute: string | null;
        };
        Matcher: {
            isEqual?: boolean;
            isRegex?: boolean;
            name: string;
            value: string;
        };
        MayStop: {
            may_stop: boolean;
        };
        NewDropRule: {
            dry_run?: boolean;
            force?: boolean;
            keep?: number;
            name?: string;
            query?: string;
            signal?: string;
        };
        NewKeepRule: {
            dry_run?: boolean;
            force?: boolean;
            name?: string;
            share?: number | null;
            traces?: string;
            with_logs?: string | null;
        };
        NewSilence: {
            comment: string;
            created_by?: string | null;
            duration_ms: number;
            matchers: components["schemas"]["Matcher"][];
        };
        NewView: {
            address: string;
            name: string;
        };
        NodeMaintenance: {
            maintenance_until_unix_ms: number | null;
            name: string;
        };
        NodeRequest: {
            for_s?: number | null;
            state?: components["schemas"]["NodeState"] | null;
            weight?: number | null;
            zone?: string | null;
        };
        /** @enum {string} */
        NodeState: "active" | "maintenance";
        /** @enum {string} */
        OperationKind: "rebalance" | "drain" | "replace" | "move" | "repair" | "backfill" | "backup" | "verify" | "restore" | "split" | "keep";
        OperationRequest: {
            allow_missing?: boolean;
            at?: string | null;
            backup?: string | null;
            by?: string | null;
            bytes_per_s?: number | null;
            dry_run?: boolean;
            end_unix_ms?: number | null;
            every?: string | null;
            force?: boolean;
            from?: string | null;
            generation?: number | null;
            id?: string | null;
            into?: number | null;
            keep?: string | null;
            kind: components["schemas"]["OperationKind"];
            language?: string | null;
            nodes?: string[];
            replace?: boolean;
            rules?: string | null;
            shard?: number | null;
            skip_deletions?: string[];
            start_unix_ms?: number | null;
            tenant?: string | null;
            to?: string | null;
        };
        Overview: {
            access: components["schemas"]["Access"];
            default_tenant: string;
            now_ms: number;
            own_tenant: string;
            ready: boolean;
            require_tenant: boolean;
            tenants: components["schemas"]["Tenant"][];
            troubles: string[];
            version: string;
        };
        Reader: {
            count: number;
            kind: string;
            last_read_ms: number;
            name: string;
        };
        RecoveryRequest: {
            confirm_cluster: string;
            shards?: number[];
        };
        Refused: {
            facts: number;
            reason: string;
            signal: string;
        };
        RemovedNode: {
            id: number;
            name: string;
            replicas_count: number;
        };
        RestoreRequest: {
            label: string;
            metric: string;
            tenant?: string | null;
        };
        RotateRequest: {
            expires_s?: number | null;
            overlap_s?: number | null;
        };
        SentAlert: {
            inhibited: boolean;
            labels: {
                [key: string]: string;
            };
            silenced_by: string[];
        };
        SettingsRequest: {
            settings?: {
                [key: string]: string;
            };
            tenant?: string | null;
            tenants?: {
                [key: string]: {
                    [key: string]: string;
                };
            };
        };
        Silence: {
            comment: string;
            created_by: string;
            ends_ms: number;
            id: string;
            matchers: components["schemas"]["Matcher"][];
            starts_ms: number;
        };
        SpreadRequest: {
            from_unix_ms?: number | null;
            slots: number;
            stream: string;
            tenant?: string | null;
        };
        StopRequest: {
            for_s: number;
        };
        Tenant: {
            last_refusal: components["schemas"]["LastRefusal"] | null;
            lines: number;
            name: string;
            refused: components["schemas"]["Refused"][];
            samples: number;
            spans: number;
        };
        TokenRequest: {
            expires_s?: number | null;
            name: string;
            scopes: string[];
            tenants?: string[];
        };
        TokenSecret: {
            name: string;
            token: string;
        };
        TraceId: {
            exemplar_label: string | null;
            log_field: string | null;
        };
        UsageReport: {
            bytes: number;
            bytes_per_day: number;
            more_rows: number;
            now_ms: number;
            observed_ms: number;
            overflowed: boolean;
            rows: components["schemas"]["UsageRow"][];
            tenant: string;
            warnings: string[];
        };
        UsageRow: {
            bytes: number;
            bytes_per_day: number;
            command: string;
            effect: string;
            last_read_ms: number | null;
            query: string;
            read_by: string;
            readers: components["schemas"]["Reader"][];
            share: number;
            signal: string;
            what: string;
        };
        View: {
            address: string;
            created_by: string;
            id: string;
            name: string;
            saved_ms: number;
        };
        ViewList: {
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
export type AdminHealing = components['schemas']['AdminHealing'];
export type AdminHealingRecord = components['schemas']['AdminHealingRecord'];
export type AdminImbalance = components['schemas']['AdminImbalance'];
export type AdminIntake = components['schemas']['AdminIntake'];
export type AdminIntakeRow = components['schemas']['AdminIntakeRow'];
export type AdminKeptReplica = components['schemas']['AdminKeptReplica'];
export type AdminLabelCardinality = components['schemas']['AdminLabelCardinality'];
export type AdminLaterDeletion = components['schemas']['AdminLaterDeletion'];
export type AdminLedger = components['schemas']['AdminLedger'];
export type AdminLedgerRow = components['schemas']['AdminLedgerRow'];
export type AdminLimit = components['schemas']['AdminLimit'];
export type AdminLimits = components['schemas']['AdminLimits'];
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
export type CreatedSilence = components['schemas']['CreatedSilence'];
export type DemotionOutcome = components['schemas']['DemotionOutcome'];
export type DemotionRequest = components['schemas']['DemotionRequest'];
export type DropAmount = components['schemas']['DropAmount'];
export type DropReceipt = components['schemas']['DropReceipt'];
export type DropRuleList = components['schemas']['DropRuleList'];
export type FinalizeRequest = components['schemas']['FinalizeRequest'];
export type FlushReport = components['schemas']['FlushReport'];
export type KeepEstimate = components['schemas']['KeepEstimate'];
export type KeepReceipt = components['schemas']['KeepReceipt'];
export type KeepRuleList = components['schemas']['KeepRuleList'];
export type KeepTrace = components['schemas']['KeepTrace'];
export type KeptTrace = components['schemas']['KeptTrace'];
export type Label = components['schemas']['Label'];
export type LastRefusal = components['schemas']['LastRefusal'];
export type Links = components['schemas']['Links'];
export type ListedDropRule = components['schemas']['ListedDropRule'];
export type ListedKeepRule = components['schemas']['ListedKeepRule'];
export type Match = components['schemas']['Match'];
export type Matcher = components['schemas']['Matcher'];
export type MayStop = components['schemas']['MayStop'];
export type NewDropRule = components['schemas']['NewDropRule'];
export type NewKeepRule = components['schemas']['NewKeepRule'];
export type NewSilence = components['schemas']['NewSilence'];
export type NewView = components['schemas']['NewView'];
export type NodeMaintenance = components['schemas']['NodeMaintenance'];
export type NodeRequest = components['schemas']['NodeRequest'];
export type NodeState = components['schemas']['NodeState'];
export type OperationKind = components['schemas']['OperationKind'];
export type OperationRequest = components['schemas']['OperationRequest'];
export type Overview = components['schemas']['Overview'];
export type Reader = components['schemas']['Reader'];
export type RecoveryRequest = components['schemas']['RecoveryRequest'];
export type Refused = components['schemas']['Refused'];
export type RemovedNode = components['schemas']['RemovedNode'];
export type RestoreRequest = components['schemas']['RestoreRequest'];
export type RotateRequest = components['schemas']['RotateRequest'];
export type SentAlert = components['schemas']['SentAlert'];
export type SettingsRequest = components['schemas']['SettingsRequest'];
export type Silence = components['schemas']['Silence'];
export type SpreadRequest = components['schemas']['SpreadRequest'];
export type StopRequest = components['schemas']['StopRequest'];
export type Tenant = components['schemas']['Tenant'];
export type TokenRequest = components['schemas']['TokenRequest'];
export type TokenSecret = components['schemas']['TokenSecret'];
export type TraceId = components['schemas']['TraceId'];
export type UsageReport = components['schemas']['UsageReport'];
export type UsageRow = components['schemas']['UsageRow'];
export type View = components['schemas']['View'];
export type ViewList = components['schemas']['ViewList'];
export type $defs = Record<string, never>;
export type operations = Record<string, never>;
