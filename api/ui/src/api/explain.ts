// The differences between a range and its baseline. All texts quote stored values.
import { type Ask, get } from '../core/http';
import type { Range } from '../core/range';
import type { Subject } from '../model/subject';

export type Signal = 'spans' | 'logs' | 'metrics';

export interface Query {
  query: string;
  start_ms: number;
  end_ms: number;
}

export interface Plot {
  title: string;
  start_ms: number;
  step_ms: number;
  values: (number | null)[];
}

export interface Finding {
  signal: Signal;
  text: string;
  labels: { name: string; value: string }[];
  show: Query;
  counts: (Query & { name: string; value: number })[];
  plot?: Plot;
}

export interface Explanation {
  start_ms: number;
  end_ms: number;
  baseline_start_ms: number;
  baseline_end_ms: number;
  services: string[];
  signals: Signal[];
  findings: Finding[];
  left_out: number;
  unfinished: { probe: string; reason: string }[];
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
  const answer = await get<Omit<Explanation, 'isComplete'>>({ ...ask, note }, 'trine/v1/explain', params);
  return { ...answer, isComplete: hasAllShards && answer.unfinished.length === 0 };
}
