// The button that leads from a query to the form of a new alerting rule.
import { go } from '../../core/address';
import type { Unit } from '../../core/format';
import { useView } from '../../core/view';

interface Props {
  language: 'promql' | 'logql';
  query: string;
  /** Unit of the query's values, if the caller knows it. With `share`, a threshold of 90 % is 0.9. */
  unit?: Unit;
}

export function AlertOnQuery({ language, query, unit }: Props) {
  const { link } = useView();
  const href = link('ui/rule', { signal: language === 'logql' ? 'logs' : '', q: query, unit });
  return (
    <button type="button" onClick={() => go(href)}>
      Alert on this query
    </button>
  );
}
