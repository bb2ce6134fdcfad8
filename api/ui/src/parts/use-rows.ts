// The rows of a long list that are in sight. Rows may differ in height, and each one is measured when it is drawn.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

/** Min height of a row, and the guess for a row that was never drawn. */
export const ROW_PX = 24;
const SPARE_ROWS = 16;

class Heights {
  private readonly knownPx: number[] = [];

  between(first: number, end: number): number {
    let sumPx = 0;
    for (let index = first; index < end; index += 1) sumPx += this.knownPx[index] ?? ROW_PX;
    return sumPx;
  }

  indexAt(topPx: number): number {
    let index = -1;
    for (let restPx = topPx; restPx >= 0; restPx -= this.knownPx[index] ?? ROW_PX) index += 1;
    return index;
  }

  /** Notes the heights of the drawn rows. Returns the growth of those above the top of the list. */
  measure(list: HTMLElement, first: number): number {
    const top = this.indexAt(list.scrollTop);
    const beforePx = this.between(first, top);
    for (const [offset, row] of rowsIn(list).entries()) this.knownPx[first + offset] = row.offsetHeight || ROW_PX;
    return this.between(first, top) - beforePx;
  }
}

const rowsIn = (list: HTMLElement) => [...list.querySelectorAll<HTMLElement>('[role=option]')];

function reveal(list: HTMLElement, row: HTMLElement): void {
  const abovePx = row.getBoundingClientRect().top - list.getBoundingClientRect().top;
  const roomPx = Math.max(0, list.clientHeight - row.offsetHeight);
  if (abovePx < 0 || abovePx > roomPx) list.scrollTop += abovePx - roomPx / 2;
}

/** Scrolls to the row `selected` when it changes, or with `follow` to the end. */
export function useRows(length: number, selected: number, follow: boolean) {
  const box = useRef<HTMLDivElement>(null);
  const [heights] = useState(() => new Heights());
  const [top, setTop] = useState(0);
  const [, setSize] = useState<unknown>();
  const revealed = useRef(-1);
  const endPx = useRef(0);
  const scrolled = () => setTop(heights.indexAt(box.current?.scrollTop ?? 0));

  // The list is never higher than the window.
  const rowsCount = Math.ceil(innerHeight / ROW_PX) + 2 * SPARE_ROWS;
  const first = Math.max(0, Math.min(follow ? length : top - SPARE_ROWS, length - rowsCount));
  const end = Math.min(length, first + rowsCount);

  useLayoutEffect(() => {
    const observer = new ResizeObserver(setSize);
    if (box.current) observer.observe(box.current);
    return () => observer.disconnect();
  }, []);
  useLayoutEffect(() => {
    const list = box.current;
    if (!list) return;
    const grownPx = heights.measure(list, first);
    if (!follow && grownPx !== 0) list.scrollTop += grownPx;
    // Only a new end scrolls the list, because the user may just have begun to scroll up.
    const wantedPx = follow ? list.scrollHeight - list.clientHeight : -1;
    if (follow && wantedPx !== endPx.current) list.scrollTop = wantedPx;
    endPx.current = wantedPx;
    if (!follow && selected >= 0 && selected !== revealed.current) {
      const row = rowsIn(list)[selected - first];
      if (!row) return setTop(selected);
      reveal(list, row);
    }
    revealed.current = selected;
    scrolled();
  });
  return { box, first, end, scrolled, padding: `${heights.between(0, first)}px 0 ${heights.between(end, length)}px` };
}
