// Documents of the usage report, of keep rules and of drop rules. Shares run from 0 to 1.

export const USAGE = 'trine/v1/usage';
export const KEEP_RULES = 'trine/v1/keep/rules';
export const KEEP_TRACES = 'trine/v1/keep/traces';
export const DROP_RULES = 'trine/v1/drop/rules';

export interface UsageRow {
  signal: string;
  what: string;
  query: string;
  bytes: number;
  bytes_per_day: number;
  share: number;
  last_read_ms: number | null;
  read_by: string;
  readers: { kind: string; name: string; count: number; last_read_ms: number }[];
  command: string;
  effect: string;
}

export interface UsageReport {
  observed_ms: number;
  bytes: number;
  bytes_per_day: number;
  rows: UsageRow[];
  more_rows: number;
}

export interface KeepRule {
  name: string;
  traces: string;
  with_logs: string | null;
  share: number;
  progress: number;
  copied_until_ms: number | null;
  error: string | null;
}

export interface KeepRuleList {
  rules: KeepRule[];
  spans: number;
  lines: number;
  retention_ms: number;
}

export interface KeepReceipt {
  estimate: { traces: number; spans: number; share: number } | null;
  needs_force: boolean;
  warnings: string[];
}

export interface KeptTrace {
  spans: number;
  lines: number;
  retention_ms: number;
}

export interface DropRule {
  name: string;
  signal: string;
  query: string;
  keep: number;
  from_ms: number;
  until_ms: number | null;
  dropped: number;
}

export interface DropReceipt {
  amount: { unit: 'nothing' } | { unit: 'series' | 'lines'; matched: number; all: number } | null;
  readers: string[];
  objections: string[];
  warnings: string[];
}
