// The choices that all pages share: tenants, time range, time zone and refresh.
import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import { type Changes, change } from './address';
import type { RangeText } from './range';
import { Store } from './store';

export interface View {
  path: string;
  params: URLSearchParams;
  /** One tenant, or several as `a|b`. */
  tenant: string;
  range: RangeText;
  utc: boolean;
  /** Time between two loads; 0 for none. */
  refreshMs: number;
  /** Whether the page shows all data, because the user has chosen none. */
  isPreview: boolean;
  /** Returns the address of another page, with the shared choices. */
  link(path: string, changes?: Changes): string;
}

export const ViewContext = createContext<View | undefined>(undefined);

export function useView(): View {
  const view = useContext(ViewContext);
  if (!view) throw new Error('the component is outside of the app');
  return view;
}

export const useParam = (name: string): string => useView().params.get(name) ?? '';

/** Rises each time that the user asks for fresh data. */
export const reloads = new Store(0);
export const reload = (): void => reloads.set(reloads.value + 1);

export function setRange({ from, to }: RangeText): void {
  change({ from, to, 'g0.range_input': '', 'g0.end_input': '', 'g0.moment_input': '' });
}

/** Changes parameters. If they have these values already, it loads the page's data again. */
export function submit(changes: Changes): void {
  const before = location.href;
  change(changes);
  if (location.href === before) reload();
}
