// Documents of the admin API, with the fields that the pages use. `/admin/v1/openapi.json` describes them.
import type { Changes } from '../core/address';
import { get } from '../core/http';
import { type Loaded, useLoad } from '../core/load';

export interface Cluster {
  id: string;
  node: string;
  replicas: number;
  shards_count: number;
  metadata_leader: string | null;
  shards_without_leader: number[];
  warnings: string[];
}

export interface MemoryShare {
  name: string;
  used_bytes: number;
  max_bytes: number | null;
}

export interface ClusterNode {
  id: number;
  name: string;
  address: string;
  zone: string;
  version: string;
  alive: boolean;
  ready: boolean;
  memory_bytes: number;
  memory_budget_bytes: number;
  memory_shares: MemoryShare[];
  disk_used_bytes: number;
  disk_free_bytes: number;
  disk_full: boolean;
  maintenance_until_unix_ms: number | null;
  draining: boolean;
  drained: boolean;
}

export interface Replica {
  replica: number;
  node: string;
  voter: boolean;
  matched: number | null;
}

export interface Shard {
  shard: number;
  leader: string | null;
  replicas: Replica[];
  committed: number | null;
  head_bytes: number | null;
  blocks_count: number | null;
  blocks_bytes: number | null;
}

export interface Healing {
  records: {
    node: string;
    found_ms: number;
    kind: string;
    state: string;
    shard: number | null;
    what: string;
    reason: string;
    detail: string;
  }[];
  replacing: {
    shard: number | null;
    replica: number;
    node: string;
    lost: boolean;
    successor_node: string | null;
    matched: number | null;
    last_log: number | null;
  }[];
  silent: string[];
}

export interface TierNode {
  node: string;
  reachable: boolean;
  local_bytes: number;
  cold_bytes: number;
  stored_bytes: number;
  backlog_bytes: number;
  fetch_bytes: number;
  cache_bytes: number;
  cache_bytes_max: number;
  problem: string | null;
}

export interface Sweep {
  time_ms: number;
  missing: number;
  problem: string | null;
}

export interface Tier {
  cluster: string;
  state: 'off' | 'on' | 'disabled' | 'halted';
  folder: string | null;
  nodes: TierNode[];
  last_sweep: Sweep | null;
}

export interface Operation {
  id: string | null;
  kind: string;
  nodes: string[];
  state: 'planned' | 'running' | 'paused' | 'done' | 'cancelled' | 'failed';
  automatic: boolean;
  began_unix_ms: number;
  generation: number;
  bytes: number;
  bytes_done: number;
  bytes_per_s: number;
  eta_s: number | null;
  problems: string[];
  moves: { shard: number; from: string; to: string; bytes: number; state: string; why: string }[];
  shares: {
    name: string;
    bytes: number;
    bytes_after: number;
    replicas: number;
    replicas_after: number;
    leaders: number;
    leaders_after: number;
  }[];
  backfill?: { done_percent: number };
  done_percent?: number;
}

export interface TenantCardinality {
  tenant: string;
  series: number;
  growth: number;
  metrics: { metric: string; series: number; growth: number; label: string; values: number }[];
  labels: { label: string; values: number; series: number }[];
  pairs: { label: string; value: string; series: number }[];
  warnings: string[];
}

export interface Demotion {
  tenant: string;
  metric: string;
  label: string;
  from_unix_ms: number;
  until_unix_ms: number | null;
  in_effect: boolean;
}

export interface DemotionOutcome {
  series: number;
  series_left: number;
  shared: number;
  objection: string | null;
  warnings: string[];
}

export interface LedgerRow {
  tenant: string;
  signal: string;
  received: number;
  acknowledged: number;
  rejected: number;
  rejected_by_reason: { reason: string; facts: number }[];
  dropped_by_rule?: { rule: string; facts: number }[];
  unclear: number;
  in_flight: number;
  applied: number;
  deduplicated: number;
  conflicting: number;
  in_heads: number;
  sealed: number;
  folded: number;
  expired: number;
  deleted: number;
}

export interface Ledger {
  facts: LedgerRow[];
  nodes: { node: string; unreachable: string | null }[];
}

export interface Verification {
  balanced: boolean | null;
  nodes: {
    node: string;
    unreachable: string | null;
    running: boolean;
    finished_unix_ms: number | null;
    shards_total: number;
    shards_done: number;
    facts_counted: number;
    errors: string[];
  }[];
  imbalances: {
    shard: number | null;
    node: string;
    tenant: string;
    signal: string;
    rule: string;
    books: number;
    counted: number;
  }[];
}

export interface Limit {
  tenant: string | null;
  name: string;
  value: string;
  description: string;
  /** The node's own bound, if the value is `off`. */
  applies?: string | null;
  used?: number;
}

export interface Settings {
  cluster: Record<string, string>;
  tenants: Record<string, Record<string, string>>;
  changes: SettingsChange[];
}

export interface SettingsChange {
  id: number;
  tenant: string | null;
  settings: Record<string, string>;
  before: Record<string, string>;
  tenants?: Settings['tenants'];
  state: 'waiting' | 'in_force' | 'undone';
  in_force_unix_ms: number;
  frees_bytes: number;
  not_counted?: string[];
}

export interface Backup {
  id: string;
  time_ms: number;
  bytes: number;
  copied_bytes: number;
  log_bytes: number;
  restorable_from_ms: number;
  damaged: boolean;
}

export interface Backups {
  directory: string;
  schedule: { to: string; every_ms: number; keep_ms: number } | null;
  backups: Backup[];
  problems: string[];
  archived_until_ms: number | null;
  damaged_files: string[];
}

export interface RunningQuery {
  id: string;
  node: string;
  tenant: string;
  language: 'promql' | 'logql' | 'traceql';
  query: string;
  running_ms: number;
}

export interface Token {
  name: string;
  scopes: string[];
  tenants: string[];
  expires_unix_ms: number | null;
  values: { last_used_unix_ms: number | null; last_used_from: string | null }[];
}

export interface Access {
  mode: string;
  refused: {
    from: string | null;
    client: string;
    tenant: string;
    path: string;
    reason: string;
    count: number;
    last_unix_ms: number;
  }[];
  weak_points: string[];
}

/** Loads a document of the admin API again and again. */
export function useAdmin<T>(path: string, everyMs: number, params: Changes = {}): Loaded<T> {
  return useLoad([path, params], ({ signal }) => get<T>({ signal }, `admin/v1/${path}`, params), { everyMs });
}
