// The rule of the form in one sentence, with the present value of its query beside the threshold.
import { countLines } from '../../api/logs';
import { labelValues, queryInstant } from '../../api/metrics';
import { count, counted, inUnit } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { metricSelector } from '../../core/quote';
import { useView } from '../../core/view';
import {
  ABSENT,
  type Condition,
  comparedOf,
  expressionOf,
  gapsOf,
  hasThreshold,
  holds,
  isCondition,
  limitOf,
} from '../../model/condition';
import { parsed, selectorsOf } from '../../model/expression';
import { isLinesQuery } from '../../model/logql';
import { type Draft, faultOf } from '../../model/rule-draft';
import { splitSelector } from '../../model/selector';
import { sentenceOf } from '../../model/sentence';
import { readThreshold } from '../../model/threshold';
import { Notices, Text } from '../../parts/basics';
import { useDebounced } from './use-debounced';

const TWO_CONDITIONS =
  'The query has a condition of its own, and both must hold. Remove it, or choose “has any result”.';

async function loadValues(ask: Ask, { signal, query }: Pick<Condition, 'signal' | 'query'>): Promise<number[]> {
  const values =
    signal === 'logs'
      ? (await countLines(ask, () => query)).map(({ lines }) => lines)
      : (await queryInstant(ask, query)).map(({ value }) => Number(value.replace('Inf', 'Infinity')));
  return values.filter((value) => !Number.isNaN(value)).sort((a, b) => a - b);
}

function valuesText(values: number[], condition: Condition, utc: boolean): string {
  const [least] = values;
  if (least === undefined) return condition.signal === 'logs' ? 'no lines.' : 'no data.';
  const reading = hasThreshold(condition) ? readThreshold(condition.threshold, condition.unit) : undefined;
  const show =
    reading && reading.fault === undefined ? reading.show : (value: number) => inUnit(value, condition.unit, utc);
  const span = [...new Set([show(least), show(values.at(-1) ?? least)])].join(' to ');
  const metCount = values.filter((value) => holds(condition, value)).length;
  const hasLimit = limitOf(condition) !== undefined;
  if (values.length === 1)
    return hasLimit ? `${span}, which ${metCount ? 'meets' : 'does not meet'} the condition.` : `${span}.`;
  const verdict = hasLimit
    ? `, of which ${metCount ? count(metCount) : 'none'} ${metCount > 1 ? 'meet' : 'meets'} the condition`
    : '';
  return `${span} in ${counted(values.length, 'series', 'series')}${verdict}.`;
}

/** Loads the present values, and for “has no data” the number of series that have stopped. */
function usePresent(draft: Draft, fault?: string) {
  const { signal } = draft;
  const wanted = {
    query: fault ? draft.query : comparedOf(draft),
    absence: !fault && draft.operator === ABSENT ? expressionOf(draft) : undefined,
  };
  const { query, absence } = useDebounced(wanted);
  const skip = !query.trim() || (signal === 'logs' && isLinesQuery(query));
  const load = async (ask: Ask) => {
    const values = await loadValues(ask, { signal, query });
    const stopped = absence && values.length > 0 ? await loadValues(ask, { signal, query: absence }) : [];
    return { values, stoppedCount: stopped.length };
  };
  const { data, error } = useLoad([signal, query, absence], load, { skip });
  const isSettled = query === wanted.query && absence === wanted.absence;
  return { isShown: !skip && !error, data: isSettled ? data : undefined };
}

/** A quantile of a classic histogram never exceeds its highest bound, however slow the requests are. */
function useBoundWarning(condition: Condition, query: string): string | undefined {
  const root = condition.signal === 'metrics' ? parsed(query, 'metrics') : undefined;
  const [buckets] = root?.name === 'histogram_quantile' ? selectorsOf(root.args[1]) : [];
  const matchers = (splitSelector(buckets?.text ?? '')?.matchers ?? []).filter(
    (one) => !/^("[^"]*"$|__name__)/.test(one),
  );
  const selector = buckets?.name.endsWith('_bucket') ? metricSelector(buckets.name, matchers) : undefined;
  const bounds = useLoad([selector], (ask) => labelValues(ask, 'le', selector), { skip: !selector, everyMs: 0 });
  const finite = (bounds.data ?? []).map(Number).filter(Number.isFinite);
  const highest = Math.max(...finite);
  const isBeyond =
    finite.length > 0 &&
    condition.operator.startsWith('>') &&
    limitOf(condition) !== undefined &&
    !holds(condition, highest);
  return isBeyond
    ? `The highest bucket of this histogram ends at ${inUnit(highest, condition.unit)}, so the rule can never fire. Choose a lower threshold.`
    : undefined;
}

export function RuleReading({ draft }: { draft: Draft }) {
  const { range, utc } = useView();
  const fault = faultOf(draft);
  const { isShown, data } = usePresent(draft, fault);
  const boundWarning = useBoundWarning(draft, useDebounced(draft.query));
  const isUnfinished = !draft.query.trim() || (hasThreshold(draft) && !draft.threshold.trim());
  const missesZeros = gapsOf(draft).needsZeros && !draft.fillsGaps;
  const warnings = [
    isUnfinished ? undefined : fault,
    draft.operator && isCondition(draft.query) ? TWO_CONDITIONS : undefined,
    missesZeros ? 'A count without data has no value, so this rule does not fire when the data stops.' : undefined,
    boundWarning,
  ];
  return (
    <>
      <section class="rule-reading" aria-label="Rule in words">
        {draft.query.trim() && (
          <p>
            <Text value={sentenceOf(draft)} max={1000} />
          </p>
        )}
        {isShown && (
          <p aria-busy={!data}>
            <strong>{range.to === 'now' ? 'Now' : 'At the end of the range'}:</strong>{' '}
            {data ? valuesText(data.values, draft, utc) : '…'}
            {data?.stoppedCount
              ? ` ${counted(data.stoppedCount, 'other series has', 'other series have')} stopped.`
              : ''}
          </p>
        )}
        {isUnfinished && <p class="dim">{fault}</p>}
      </section>
      <Notices tone="warn" texts={warnings} />
    </>
  );
}
