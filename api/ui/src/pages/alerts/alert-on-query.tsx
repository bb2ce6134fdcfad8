// The button that leads from a query to the form of a new alerting rule.
import { go } from '../../core/address';
import { useView } from '../../core/view';

export function AlertOnQuery({ language, query }: { language: 'promql' | 'logql'; query: string }) {
  const { link } = useView();
  const href = link('ui/rule', { signal: language === 'logql' ? 'logs' : '', q: query });
  return (
    <button type="button" onClick={() => go(href)}>
      Alert on this query
    </button>
  );
}
