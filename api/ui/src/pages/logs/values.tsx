// The most frequent values of a field. The node counts them over the whole range.
import { countLines } from '../../api/logs';
import { change, here } from '../../core/address';
import { count, cut } from '../../core/format';
import { useParam } from '../../core/view';
import type { LineField } from '../../model/line';
import { rateByQuery, valuesQuery, withFilter } from '../../model/logql';
import { Empty, Result, Text } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { FilterLink } from '../../parts/filters';
import { Filter } from '../../parts/forms';
import { useCounts } from './counted';

interface Props {
  query: string;
  field: LineField;
}

const VALUES_MAX = 200;
const CLOSED = { field: '', value: '', line: '' };

export const filterHref = (query: string, name: string, value: string, keep: boolean, isStream: boolean): string =>
  here({ ...CLOSED, q: withFilter(query, name, value, { keep, isStream }) });

export function Values({ query, field: { name, isStream }, max, part = '' }: Props & { max: number; part?: string }) {
  const loaded = useCounts([query, name, part], (ask) =>
    countLines(ask, (rangeMs) => valuesQuery(query, name, part, max + 1, rangeMs)),
  );
  const row = (value: string, lines: number, linesMax: number) => {
    const hrefOf = (keep: boolean) => filterHref(query, name, value, keep, isStream);
    return (
      <div key={value} class="value" style={{ '--share': `${(100 * lines) / linesMax}%` }}>
        <a class="grow" href={hrefOf(true)}>
          <Text value={value || '(none)'} max={120} />
        </a>
        <span class="dim">{count(lines)}</span>
        <FilterLink name={name} value={value} hrefOf={hrefOf} keep={false} />
      </div>
    );
  };
  return (
    <Result of={loaded}>
      {(counts) => (
        <div>
          {counts
            .slice(0, max)
            .map(({ labels, lines }) => row(Object.values(labels)[0] ?? '', lines, counts[0]?.lines ?? 1))}
          {counts.length === 0 && <Empty>No value matches.</Empty>}
          {counts.length > max && <p class="dim">These are the top {max} values.</p>}
        </div>
      )}
    </Result>
  );
}

export function AllValues({ query, field }: Props) {
  return (
    <Dialog title={`Values of ${cut(field.name, 60)}`} onClose={() => change(CLOSED)}>
      <div class="tools">
        <Filter parameter="value" label="Filter values" />
        <a class="button" href={here({ ...CLOSED, q: rateByQuery(query, field.name) })}>
          Graph the top 10
        </a>
      </div>
      <div class="all-values">
        <Values query={query} field={field} max={VALUES_MAX} part={useParam('value')} />
      </div>
    </Dialog>
  );
}
