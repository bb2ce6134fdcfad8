// A long list that draws only the rows in sight. The keyboard moves its selection.
import type { ComponentChildren } from 'preact';
import { useId } from 'preact/hooks';
import { ROW_PX, useRows } from './use-rows';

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

function movedTo(key: string, selected: number, length: number): number | undefined {
  const steps: Record<string, number> = { ArrowDown: 1, j: 1, ArrowUp: -1, k: -1, End: length, Home: -length };
  const step = steps[key];
  return step === undefined ? undefined : Math.max(0, Math.min(length - 1, selected + step));
}

export function VirtualList<T>({ label, items, row, selected, onSelect, onKey, follow, onScroll }: Props<T>) {
  const id = useId();
  const { box, first, end, padding, scrolled } = useRows(items.length, selected, follow ?? false);
  const moved = ({ currentTarget }: Event) => {
    const { scrollTop, scrollHeight, clientHeight } = currentTarget as HTMLElement;
    scrolled();
    onScroll?.(scrollHeight - scrollTop - clientHeight < ROW_PX);
  };
  const pressed = (event: KeyboardEvent) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const item = items[movedTo(event.key, selected, items.length) ?? -1];
    if (item === undefined) return onKey?.(event.key);
    event.preventDefault();
    onSelect(item, true);
  };

  return (
    <div
      class="virtual"
      ref={box}
      role="listbox"
      aria-label={label}
      aria-activedescendant={selected < first || selected >= end ? undefined : `${id}-${selected}`}
      tabIndex={0}
      onScroll={moved}
      onKeyDown={pressed}
    >
      <div style={{ padding }}>
        {items.slice(first, end).map((item, offset) => {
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
