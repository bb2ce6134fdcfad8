// The differences between a range and its baseline. All texts quote stored values.
import { type Ask, get } from '../core/http';
import type { Range } from '../core/range';
import type { Subject } from '../model/subject';
import type { Explanation as Answer } from './documents';

export type { Finding, Plot, Query, Signal, Suspect } from './documents';

export interface Explanation extends Answer {
  /** Whether all probes have finished on all shards. */
  isComplete: boolean;
}

const times = (prefix: string, range?: Range) =>
  range && { [`${prefix}start`]: String(range.startMs / 1000), [`${prefix}end`]: String(range.endMs / 1000) };

/** The node chooses a range or a baseline that is missing. */
export async function explain(ask: Ask, subject: Subject, range?: Range, baseline?: Range): Promise<Explanation> {
  let hasAllShards = true;
  const note: Ask['note'] = (notes) => {
    hasAllShards = notes.shards.length === 0;
    ask.note?.(notes);
  };
  const params = { ...subject, ...times('', range), ...times('baseline_', baseline) };
  const answer = await get<Answer>({ ...ask, note }, 'trine/v1/explain', params);
  return { ...answer, isComplete: hasAllShards && answer.unfinished.length === 0 };
}
