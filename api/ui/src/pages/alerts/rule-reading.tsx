// The rule of the form in one sentence, with the present value of its query beside the threshold.
import { countLines } from '../../api/logs';
import { labelValues, queryInstant } from '../../api/metrics';
import { count, counted, inUnit } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { metricSelector } from '../../core/quote';
import { useView } from '../../core/view';
import { type Condition, gapsOf, hasThreshold, holds, isCondition, limitOf } from '../../model/condition';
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
  const { signal } = draft;
  const query = useDebounced(draft.query);
  const skip = !query.trim() || (signal === 'logs' && isLinesQuery(query));
  const loaded = useLoad([signal, query], (ask) => loadValues(ask, { signal, query }), { skip });
  const values = query === draft.query ? loaded.data : undefined;
  const boundWarning = useBoundWarning(draft, query);
  const fault = faultOf(draft);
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
        {!skip && !loaded.error && (
          <p aria-busy={!values}>
            <strong>{range.to === 'now' ? 'Now' : 'At the end of the range'}:</strong>{' '}
            {values ? valuesText(values, draft, utc) : '…'}
          </p>
        )}
        {isUnfinished && <p class="dim">{fault}</p>}
      </section>
      <Notices tone="warn" texts={warnings} />
    </>
  );
}
