// The page of logs, on real data.
import type { Real } from '../support/real';

export function realLogsTests(_real: Real): void {}
