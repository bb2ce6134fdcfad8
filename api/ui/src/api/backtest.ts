// Evaluation of one rule over the page's range.
import { type Ask, sendForText } from '../core/http';
import type { Report, RuleReport } from './documents';
import type { StoredGroup } from './ruler';
import type { Signal } from './rules';

export type { Episode } from './documents';

export interface Backtest extends RuleReport {
  endMs: number;
}

interface LastLine {
  report?: Report;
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
