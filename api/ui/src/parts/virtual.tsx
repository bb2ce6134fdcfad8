// A long list that draws only the rows in sight. The keyboard moves its selection.
import type { ComponentChildren } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';

interface Props<T> {
  label: string;
  items: T[];
  row(item: T): ComponentChildren;
  /** Index of the selected item; -1 for none. */
  selected: number;
  onSelect(item: T, byKey: boolean): void;
  /** Gets the keys that the list does not use. */
  onKey?(key: string): void;
  /** Keeps the last row in sight. */
  follow?: boolean;
  /** Reports after each scroll whether the last row is in sight. */
  onScroll?(atEnd: boolean): void;
}

const ROW_PX = 24;
const SPARE_ROWS = 12;

function movedTo(key: string, selected: number, length: number): number | undefined {
  const steps: Record<string, number> = { ArrowDown: 1, j: 1, ArrowUp: -1, k: -1, End: length, Home: -length };
  const step = steps[key];
  return step === undefined ? undefined : Math.max(0, Math.min(length - 1, selected + step));
}

export function VirtualList<T>({ label, items, row, selected, onSelect, onKey, follow, onScroll }: Props<T>) {
  const id = useId();
  const box = useRef<HTMLDivElement>(null);
  const [top, setTop] = useState(0);
  const scrollTo = (element: HTMLElement, topPx: number) => {
    element.scrollTop = topPx;
    setTop(element.scrollTop);
  };

  useLayoutEffect(() => {
    const element = box.current;
    if (!element || selected < 0 || follow) return;
    const abovePx = selected * ROW_PX - element.scrollTop;
    if (abovePx < 0 || abovePx + ROW_PX > element.clientHeight)
      scrollTo(element, selected * ROW_PX - element.clientHeight / 2);
  }, [selected]);
  useLayoutEffect(() => {
    if (box.current && follow) scrollTo(box.current, items.length * ROW_PX);
  }, [follow, items]);

  const scrolled = ({ currentTarget }: Event) => {
    const { scrollTop, scrollHeight, clientHeight } = currentTarget as HTMLElement;
    setTop(scrollTop);
    onScroll?.(scrollHeight - scrollTop - clientHeight < ROW_PX);
  };
  const pressed = (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const item = items[movedTo(event.key, selected, items.length) ?? -1];
    if (item === undefined) return onKey?.(event.key);
    event.preventDefault();
    onSelect(item, true);
  };

  // The list is never higher than the window.
  const rowsCount = Math.ceil(innerHeight / ROW_PX) + 2 * SPARE_ROWS;
  const first = Math.max(0, Math.min(Math.floor(top / ROW_PX) - SPARE_ROWS, items.length - rowsCount));
  return (
    <div
      class="virtual"
      ref={box}
      role="listbox"
      aria-label={label}
      aria-activedescendant={selected < 0 ? undefined : `${id}-${selected}`}
      tabIndex={0}
      onScroll={scrolled}
      onKeyDown={pressed}
    >
      <div style={{ height: `${items.length * ROW_PX}px`, paddingTop: `${first * ROW_PX}px` }}>
        {items.slice(first, first + rowsCount).map((item, offset) => {
          const index = first + offset;
          return (
            // biome-ignore lint/a11y/useKeyWithClickEvents lint/a11y/useFocusableInteractive: the list has the focus and takes the keys
            <div
              key={index}
              id={`${id}-${index}`}
              class="row"
              role="option"
              aria-selected={index === selected}
              aria-posinset={index + 1}
              aria-setsize={items.length}
              onClick={() => onSelect(item, false)}
            >
              {row(item)}
            </div>
          );
        })}
      </div>
    </div>
  );
}
