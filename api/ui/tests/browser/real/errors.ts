// The page of errors, on real data.
import type { Real } from '../support/real';

export function realErrorsTests(_real: Real): void {}
