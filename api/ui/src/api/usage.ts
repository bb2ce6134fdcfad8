// Documents of the usage report, of keep rules and of drop rules. Shares run from 0 to 1.

export const USAGE = 'trine/v1/usage';
export const KEEP_RULES = 'trine/v1/keep/rules';
export const KEEP_TRACES = 'trine/v1/keep/traces';
export const DROP_RULES = 'trine/v1/drop/rules';

export type {
  DropReceipt,
  KeepReceipt,
  KeepRuleList,
  KeptTrace,
  ListedDropRule as DropRule,
  ListedKeepRule as KeepRule,
  UsageReport,
  UsageRow,
} from './documents';
