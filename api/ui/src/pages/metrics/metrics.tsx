// PromQL, with the parameters of Prometheus' page: `g0.expr`, `g0.tab`, and the same for `g1` and further queries.
import { here } from '../../core/address';
import { useView } from '../../core/view';
import { Panel } from './panel';

const PANELS_MAX = 10;

export function MetricsPage() {
  const { params } = useView();
  const prefixes = Array.from({ length: PANELS_MAX }, (_, index) => `g${index}.`);
  const shown = prefixes.filter(
    (prefix) => prefix === 'g0.' || [...params.keys()].some((name) => name.startsWith(prefix)),
  );
  const free = prefixes.find((prefix) => !shown.includes(prefix));
  return (
    <>
      {shown.map((prefix) => (
        <Panel key={prefix} prefix={prefix} isAlone={shown.length === 1} />
      ))}
      {free && params.get('g0.expr') && (
        <div>
          <a class="button" href={here({ [`${free}tab`]: 'graph' })}>
            Add a query
          </a>
        </div>
      )}
    </>
  );
}
