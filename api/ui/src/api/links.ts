// The labels that match between the signals. The node finds them in the tenant's data.
import { type Ask, get } from '../core/http';
import { type Loaded, useLoad } from '../core/load';
import { widened } from '../core/range';
import type { Links } from '../model/links';
import { rangeParams } from './metrics';

const EVERY_MS = 60_000;
/** A range of a few seconds may have lines and no sample. */
const MARGIN_MS = 300_000;

export const findLinks = (ask: Ask): Promise<Links> =>
  get(ask, 'trine/v1/links', rangeParams({ ...ask, range: widened(ask.range, MARGIN_MS) }));

/** Loads the links of the view's range, or those around a time. */
export function useLinks(timeMs?: number): Loaded<Links> {
  const load = (ask: Ask) => findLinks(timeMs ? { ...ask, range: { startMs: timeMs, endMs: timeMs } } : ask);
  return useLoad([timeMs], load, { everyMs: timeMs ? 0 : EVERY_MS });
}
