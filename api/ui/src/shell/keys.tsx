// Shortcuts that work on every page, and their list.
import { useEffect, useRef } from 'preact/hooks';
import { change, go } from '../core/address';
import { Store, useStore } from '../core/store';
import { reload, useView, type View } from '../core/view';
import { Dialog } from '../parts/dialog';
import { followExplainLink } from '../parts/explain-link';
import { switchShortcuts, switchTheme, wantsShortcuts } from './preferences';
import { moveRange } from './range-control';
import { ROUTES } from './routes';

export const showsKeys = new Store(false);

const KEYS: Record<string, [meaning: string, act: (view: View) => void]> = {
  '/': ['Go to the query or filter', () => document.querySelector<HTMLElement>('[data-search]')?.focus()],
  t: ['Choose the time range', () => document.getElementById('range')?.click()],
  '[': ['Earlier', ({ range }) => moveRange(range, -0.5, -0.5)],
  ']': ['Later', ({ range }) => moveRange(range, 0.5, 0.5)],
  '-': ['Zoom out', ({ range }) => moveRange(range, -0.5, 0.5)],
  e: ['Explain the time range', followExplainLink],
  r: ['Refresh', reload],
  u: ['Switch between UTC and local time', ({ utc }) => change({ tz: utc ? '' : 'utc' })],
  d: ['Switch the theme', switchTheme],
  j: ['Go to the list of logs or spans', () => document.querySelector<HTMLElement>('[role=listbox]')?.focus()],
  '?': ['Show this list', () => showsKeys.set(true)],
};

const OTHER_KEYS = [
  ['↑ ↓', 'Select a line or span; k and j work, too'],
  ['← →', 'Fold or unfold a span'],
  ['Enter', 'Run the query; with Shift, begin a new line'],
  ['Esc', 'Leave the query, or close the details'],
];

function isTyping({ target }: KeyboardEvent): boolean {
  return target instanceof Element && target.closest('input, select, textarea, [contenteditable], dialog') !== null;
}

export function Keys() {
  const view = useRef<View>(useView());
  view.current = useView();
  const isShown = useStore(showsKeys);
  useEffect(() => {
    let afterG = false;
    const press = (event: KeyboardEvent) => {
      if (!wantsShortcuts()) return;
      // Many keyboards need AltGr for brackets, which Windows reports as Ctrl with Alt.
      if (event.defaultPrevented || event.metaKey || (event.ctrlKey && !event.altKey) || isTyping(event)) return;
      const route = afterG ? ROUTES.find(({ key }) => key === event.key) : undefined;
      const act = afterG ? undefined : KEYS[event.key]?.[1];
      afterG = event.key === 'g';
      if (route) go(view.current.link(route.path));
      act?.(view.current);
      if (route || act) event.preventDefault();
    };
    addEventListener('keydown', press);
    return () => removeEventListener('keydown', press);
  }, []);
  if (!isShown) return null;
  const rows = [
    ...ROUTES.flatMap(({ key, title }) => (key ? [[`g ${key}`, title]] : [])),
    ...Object.entries(KEYS).map(([key, [meaning]]) => [key, meaning]),
    ...OTHER_KEYS,
  ];
  return (
    <Dialog title="Shortcuts" onClose={() => showsKeys.set(false)}>
      <label class="check">
        <input type="checkbox" defaultChecked={wantsShortcuts()} onChange={switchShortcuts} />
        Use single-key shortcuts
      </label>
      <ul class="keys">
        {rows.map(([key, meaning]) => (
          <li key={key}>
            <kbd>{key}</kbd>
            {meaning}
          </li>
        ))}
      </ul>
    </Dialog>
  );
}
