// A table that shows its first rows, and more on request.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { here } from '../core/address';
import { count } from '../core/format';
import { useParam } from '../core/view';
import { Empty } from './basics';

export interface Column<T> {
  name: string;
  cell(row: T): ComponentChildren;
  /** `number` aligns to the right. `wide` may break within words. `minor` is hidden on narrow screens. */
  look?: 'number' | 'wide' | 'minor' | 'number minor';
  /** The address that sorts by this column, and the present order if the rows are sorted by it. */
  sort?: { href: string; order?: 'ascending' | 'descending' };
}

export interface SortedColumn<T> extends Column<T> {
  value(row: T): string | number | undefined;
}

interface Props<T, C = Column<T>> {
  rows: T[];
  columns: C[];
  empty?: ComponentChildren;
  first?: number;
  keyOf?(row: T): string;
}

const MORE = 500;

export function Table<T>({ rows, columns, empty = 'None.', first = 100, keyOf }: Props<T>) {
  const [shown, setShown] = useState(first);
  if (rows.length === 0) return <Empty>{empty}</Empty>;
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a wide table
    <div class="table" tabIndex={0}>
      <table>
        <thead>
          <tr>
            {columns.map(({ name, look, sort }) => (
              <th key={name} scope="col" class={look} aria-sort={sort?.order}>
                {sort ? (
                  <a class="sort" href={sort.href}>
                    {name}
                  </a>
                ) : (
                  name
                )}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.slice(0, shown).map((row, index) => (
            <tr key={keyOf?.(row) ?? index}>
              {columns.map(({ name, look, cell }) => (
                <td key={name} class={look}>
                  {cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      <More hidden={rows.length - shown} onClick={() => setShown(shown + MORE)} />
    </div>
  );
}

const BY_TEXT = new Intl.Collator('en', { numeric: true });

/**
 * A table that a click on a title sorts. The parameter `sort` names the column, with a minus for the largest first.
 * Rows without a value come last in both orders.
 */
export function SortedTable<T>({ rows, columns, ...others }: Props<T, SortedColumn<T>>) {
  const asked = useParam('sort');
  const idOf = ({ name }: Column<T>) => name.toLowerCase().replace(/\W+/g, '-');
  const sign = asked.startsWith('-') ? -1 : 1;
  const chosen = columns.find((column) => idOf(column) === asked.replace(/^-/, ''));
  const compare = (first: T, second: T) => {
    const [a, b] = [chosen?.value(first), chosen?.value(second)];
    if (a === undefined || b === undefined) return Number(a === undefined) - Number(b === undefined);
    return sign * (typeof a === 'string' ? BY_TEXT.compare(a, String(b)) : a - Number(b));
  };
  const titled = columns.map((column): Column<T> => {
    const nextDescends = column === chosen ? sign > 0 : column.look?.startsWith('number');
    const href = here({ sort: `${nextDescends ? '-' : ''}${idOf(column)}` });
    const order = sign > 0 ? 'ascending' : 'descending';
    return { ...column, sort: { href, order: column === chosen ? order : undefined } };
  });
  return <Table {...others} rows={chosen ? [...rows].sort(compare) : rows} columns={titled} />;
}

export function More({ hidden, onClick }: { hidden: number; onClick: () => void }) {
  return hidden > 0 ? (
    <button type="button" class="more" onClick={onClick}>
      Show more ({count(hidden)} hidden)
    </button>
  ) : null;
}

const PAGE = 30;

/** Shows the first of many large items, and more on request. */
export function Paged<T>({
  items,
  first = PAGE,
  children,
}: {
  items: T[];
  first?: number;
  children(item: T): ComponentChildren;
}) {
  const [shown, setShown] = useState(first);
  return (
    <>
      {items.slice(0, shown).map(children)}
      <More hidden={items.length - shown} onClick={() => setShown(shown + 3 * PAGE)} />
    </>
  );
}
