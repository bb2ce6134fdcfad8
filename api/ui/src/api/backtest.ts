// Evaluation of one rule over the page's range.
import { type Ask, sendForText } from '../core/http';
import type { StoredGroup } from './ruler';
import type { Signal } from './rules';

/** One alert from its start to its end. */
export interface Episode {
  labels: [name: string, value: string][];
  /** Null if the alert was only pending. */
  fired_ms: number | null;
  ended_ms: number | null;
}

export interface Backtest {
  endMs: number;
  failures: number;
  /** Error of the first failed evaluation. */
  error: string | null;
  episodes: Episode[];
}

interface LastLine {
  report?: { groups: { rules: Omit<Backtest, 'endMs'>[] }[] };
  error?: string;
}

export async function backtest(ask: Ask, signal: Signal, group: StoredGroup): Promise<Backtest> {
  const { startMs, endMs } = ask.range;
  const language = signal === 'logs' ? 'logql' : 'promql';
  const params = { language, start_unix_ms: String(startMs), end_unix_ms: String(endMs) };
  const lines = await sendForText('POST', 'trine/v1/backtest', { groups: [group] }, ask, params);
  const { report, error }: LastLine = JSON.parse(lines.trim().split('\n').at(-1) || '{}');
  const rule = report?.groups[0]?.rules[0];
  if (!rule) throw new Error(error ?? 'The backtest ended without a result. Refresh to retry.');
  return { ...rule, endMs };
}
