// The page of alerts, on real data.
import type { Real } from '../support/real';

export function realAlertsTests(_real: Real): void {}
