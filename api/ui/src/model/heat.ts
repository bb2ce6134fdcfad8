// Counts by time and bucket, as a heat map draws them.
import type { Range } from '../core/range';

export interface Bucket {
  /** Bounds of the bucket. They may be infinite. */
  low: number;
  high: number;
  /** One value for each time; null or 0 for an empty cell. */
  values: (number | null)[];
}

export interface Heat {
  range: Range;
  /** End of each column. A column starts at the time before it. */
  timesMs: number[];
  /** Rows of equal height, the lowest first. */
  buckets: Bucket[];
}

export interface Cell extends Range {
  low: number;
  high: number;
}
