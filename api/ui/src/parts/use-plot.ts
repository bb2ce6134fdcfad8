// The life of a uPlot inside a component. Dragging over the plot sets the page's range.
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { type RangeText, textOf } from '../core/range';
import { setRange, useView } from '../core/view';

/** The last drag. It outlives its plot, because a page may make a new plot for the new range. */
let dragged: (RangeText & { name: string }) | undefined;

function zoom(plot: uPlot, name: string): void {
  const { left, width } = plot.select;
  if (width === 0) return;
  const startMs = Math.floor(plot.posToVal(left, 'x'));
  const endMs = Math.max(startMs + 1000, Math.ceil(plot.posToVal(left + width, 'x')));
  dragged = { name, ...textOf({ startMs, endMs }) };
  setRange(dragged);
  plot.setSelect({ left: 0, top: 0, width: 0, height: 0 }, false);
}

/** A canvas does not follow the style sheet. Returns the function that ends the subscription. */
function onTheme(redraw: () => void): () => void {
  const system = matchMedia('(prefers-color-scheme: dark)');
  const chosen = new MutationObserver(redraw);
  system.addEventListener('change', redraw);
  chosen.observe(document.documentElement, { attributeFilter: ['data-theme'] });
  return () => {
    system.removeEventListener('change', redraw);
    chosen.disconnect();
  };
}

/**
 * Draws into the element that gets `box`. New `inputs` make a new plot, and new data only a new drawing.
 * `name` tells the plots of a page apart.
 */
export function usePlot(
  name: string,
  optionsOf: () => Omit<uPlot.Options, 'width'>,
  inputs: unknown[],
  data: uPlot.AlignedData,
) {
  const { range } = useView();
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  const [, setDrawings] = useState(0);
  useLayoutEffect(() => {
    const element = box.current;
    if (!element) return;
    const options = optionsOf();
    const setSelect = (selected: uPlot) => zoom(selected, name);
    const plugins = [{ hooks: { setSelect, draw: () => setDrawings((drawings) => drawings + 1) } }];
    const made = new uPlot({ ...options, plugins, width: element.clientWidth }, data, element);
    plot.current = made;
    const observer = new ResizeObserver(() => {
      if (element.clientWidth !== made.width) made.setSize({ width: element.clientWidth, height: options.height });
    });
    observer.observe(element);
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, [name, ...inputs]);
  useLayoutEffect(() => plot.current?.setData(data), [data]);
  useLayoutEffect(() => onTheme(() => plot.current?.redraw(false)), []);

  /** Places a value in percent, so that marks stay inside a plot that has shrunk and is not drawn again yet. */
  const percent = (value: number, scale: 'x' | 'y') => {
    const sizePx = (scale === 'x' ? plot.current?.width : plot.current?.height) || 1;
    return (100 * (plot.current?.valToPos(value, scale, true) ?? 0)) / uPlot.pxRatio / sizePx;
  };
  const isDragged = dragged?.name === name && dragged.from === range.from && dragged.to === range.to;
  return { box, isDragged, isDrawn: plot.current !== undefined, percent };
}

/** Returns the style that puts a tooltip on the wider side of a place. */
export const beside = (percent: number) =>
  percent < 50 ? { left: `calc(${percent}% + 12px)` } : { right: `calc(${100 - percent}% + 12px)` };
