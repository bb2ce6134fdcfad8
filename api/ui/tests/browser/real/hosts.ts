// The page of hosts, on real data.
import type { Real } from '../support/real';

export function realHostsTests(_real: Real): void {}
