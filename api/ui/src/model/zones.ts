// The traffic between zones, from the nodes' own metrics.
import { digits } from '../core/format';

/**
 * Bytes a second that all nodes send to other zones. An hour also has the bursts of fetched blocks.
 * One rate over the whole hour would be far too low in a younger cluster.
 */
export const ZONE_TRAFFIC_QUERY = 'avg_over_time(sum(rate(trine_peer_sent_bytes_total{zone="other"}[5m]))[1h:1m])';
const SECONDS_PER_DAY = 86_400;
/** Clouds price traffic by the GB. */
const GB = 1e9;

/** Whether the nodes are in two zones or more. A node without a zone is in none. */
export const spansZones = (nodes: { zone: string }[]): boolean =>
  new Set(nodes.map(({ zone }) => zone).filter((zone) => zone)).size > 1;

/** Returns the text for the answer to the query, unless it shows no traffic. */
export function trafficPerDay(rows: { value: string }[]): string | undefined {
  const gigabytes = (Number(rows[0]?.value) * SECONDS_PER_DAY) / GB;
  if (!Number.isFinite(gigabytes) || gigabytes <= 0) return undefined;
  return `${gigabytes < 0.01 ? '< 0.01' : digits(gigabytes)} GB`;
}
