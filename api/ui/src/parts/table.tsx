// A table that shows its first rows, and more on request.
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { count } from '../core/format';
import { Empty } from './basics';

export interface Column<T> {
  name: string;
  cell(row: T): ComponentChildren;
  /** `number` aligns to the right. `wide` may break within words. `minor` is hidden on narrow screens. */
  look?: 'number' | 'wide' | 'minor' | 'number minor';
}

interface Props<T> {
  rows: T[];
  columns: Column<T>[];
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
            {columns.map(({ name, look }) => (
              <th key={name} scope="col" class={look}>
                {name}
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
