// Documents of the admin API, under the names that the pages use.
import type { Changes } from '../core/address';
import { get } from '../core/http';
import { type Loaded, useLoad } from '../core/load';

export type {
  AdminAccess as Access,
  AdminBackup as Backup,
  AdminBackups as Backups,
  AdminCluster as Cluster,
  AdminDemotion as Demotion,
  AdminGrant as Grant,
  AdminHealing as Healing,
  AdminLedger as Ledger,
  AdminLedgerRow as LedgerRow,
  AdminLimit as Limit,
  AdminLogin as Login,
  AdminMemoryShare as MemoryShare,
  AdminNode as ClusterNode,
  AdminOperation as Operation,
  AdminQuery as RunningQuery,
  AdminReplica as Replica,
  AdminSettings as Settings,
  AdminSettingsChange as SettingsChange,
  AdminShard as Shard,
  AdminSweep as Sweep,
  AdminTenantCardinality as TenantCardinality,
  AdminTier as Tier,
  AdminTierNode as TierNode,
  AdminToken as Token,
  AdminVerification as Verification,
  DemotionOutcome,
} from './documents';

/** Loads a document of the admin API again and again. */
export function useAdmin<T>(path: string, everyMs: number, params: Changes = {}): Loaded<T> {
  return useLoad([path, params], ({ signal }) => get<T>({ signal }, `admin/v1/${path}`, params), { everyMs });
}
