// The browser's address, which holds the whole view. Paths are relative to the root, which may lie below any prefix.
import { Store } from './store';

export interface Address {
  /** Path below the root, without slashes at its ends. */
  path: string;
  params: URLSearchParams;
}

/** New values of parameters. An empty or undefined value removes the parameter, and a list repeats it. */
export type Changes = Record<string, string | string[] | undefined>;

/** Address of the node's root, with a slash at its end. */
export const ROOT = new URL('.', document.baseURI);

const pathOf = (url: URL): string => url.pathname.slice(ROOT.pathname.length).replace(/\/+$/, '');

function read(): Address {
  const url = new URL(location.href);
  return { path: pathOf(url), params: url.searchParams };
}

export const address = new Store(read());

export function urlOf(path: string, changes: Changes = {}, kept?: URLSearchParams): string {
  const params = new URLSearchParams(kept);
  for (const [name, value] of Object.entries(changes)) {
    const [first, ...more] = [value].flat();
    if (first) params.set(name, first);
    else params.delete(name);
    for (const one of more) params.append(name, one ?? '');
  }
  const query = params.toString();
  return `${ROOT.href}${path}${query && `?${query}`}`;
}

/** Returns the present address with some parameters changed. */
export const here = (changes: Changes): string => urlOf(address.value.path, changes, address.value.params);

/** Opens an address. With `replace`, the back button skips the present one. */
export function go(url: string, replace = false): void {
  if (url === location.href) return;
  if (replace) history.replaceState(null, '', url);
  else history.pushState(null, '', url);
  address.set(read());
}

export const change = (changes: Changes, replace = false): void => go(here(changes), replace);

let titleOf: (path: string) => string | undefined;

/** Returns the page that an address leads to. Returns nothing for any other place, such as an API or another site. */
export function pageAt(href: string): (Address & { title: string }) | undefined {
  try {
    const url = new URL(href, ROOT);
    const title = url.href.startsWith(ROOT.href) && titleOf(pathOf(url));
    return title ? { path: pathOf(url), params: url.searchParams, title } : undefined;
  } catch {
    return undefined;
  }
}

/** Opens links to pages without loading the document again. Only the paths of pages have a title. */
export function followLinks(titles: typeof titleOf): void {
  titleOf = titles;
  // The relative base would point elsewhere after a step to a deeper path.
  document.querySelector('base')?.setAttribute('href', ROOT.href);
  addEventListener('popstate', () => address.set(read()));
  document.addEventListener('click', (event) => {
    if (event.defaultPrevented || event.ctrlKey || event.metaKey || event.shiftKey || event.altKey) return;
    const anchor = event.target instanceof Element ? event.target.closest('a') : null;
    const href = anchor?.getAttribute('href');
    if (!href?.startsWith(ROOT.href) || !pageAt(href)) return;
    event.preventDefault();
    go(href);
  });
}
