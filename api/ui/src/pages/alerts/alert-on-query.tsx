// The button that leads from a query to the form of a new alerting rule.
import { useRestricted } from '../../api/overview';
import { go } from '../../core/address';
import type { Unit } from '../../core/format';
import { useView } from '../../core/view';

interface Props {
  /** A metrics query of TraceQL becomes a rule on the span metrics. */
  language: 'promql' | 'logql' | 'traceql';
  query: string;
  /** Unit of the query's values, if the caller knows it. With `share`, a threshold of 90 % is 0.9. */
  unit?: Unit;
  /** Whether the rule is about the share of failed spans among those of a `rate()` of TraceQL. */
  isErrorShare?: boolean;
}

export function AlertOnQuery({ language, query, unit, isErrorShare }: Props) {
  const { link } = useView();
  if (useRestricted()) return null;
  const href =
    language === 'traceql'
      ? link('ui/rule', { traceql: query, errors: isErrorShare ? 'share' : '' })
      : link('ui/rule', { signal: language === 'logql' ? 'logs' : '', q: query, unit });
  return (
    <button type="button" onClick={() => go(href)}>
      Alert on this query
    </button>
  );
}
