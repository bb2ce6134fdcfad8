// Chromium for the tests. Each visit checks the page's safety: no other host, no error, no data run as script.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import {
  type Browser,
  type BrowserContext,
  type BrowserContextOptions,
  chromium,
  type Locator,
  type Page,
} from 'playwright-core';
import { violations } from './axe';
import { PATIENCE_MS, until } from './nodes';

const FLAGS = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--host-resolver-rules=MAP *.test 127.0.0.1',
  '--no-first-run',
];
const SCREENSHOTS = process.env.TRINE_SCREENSHOTS;
const WIDE = { width: 1440, height: 900 };
export const NARROW = { width: 390, height: 800 };

/** A visit fails at its end, so that one run reports the faults of all its views. */
const faultsOfVisits = new WeakMap<BrowserContext, string[]>();
let browser: Promise<Browser> | undefined;

/** Starts the browser with a new profile, once for all tests. */
export function launched(): Promise<Browser> {
  browser ??= chromium.launch({
    executablePath: process.env.TRINE_CHROMIUM,
    args: FLAGS,
    chromiumSandbox: process.getuid?.() !== 0,
  });
  return browser;
}

export async function closeBrowser(): Promise<void> {
  await (await browser)?.close();
}

interface Options extends BrowserContextOptions {
  /** Failed requests that the test brings about. Chromium itself logs each of them in the console. */
  failures?: RegExp;
  /** Address of a provider at which the test signs in. */
  provider?: string;
}

/** Runs a test in a window of its own, in which `page.goto` takes paths below `base`. */
export async function visit(
  base: string,
  test: (page: Page) => Promise<void>,
  { failures, provider, ...options }: Options = {},
): Promise<void> {
  const permissions = ['clipboard-read', 'clipboard-write'];
  const context = await (await launched()).newContext({ baseURL: `${base}/`, viewport: WIDE, permissions, ...options });
  context.setDefaultTimeout(PATIENCE_MS);
  const faults: string[] = [];
  faultsOfVisits.set(context, faults);
  const checkHost = (url: string) => {
    const plain = url.replace(/^blob:/, '').replace(/^ws/, 'http');
    if (![base, provider ?? base].some((known) => plain.startsWith(`${known}/`))) faults.push(`request to ${url}`);
  };
  context.on('request', (request) => checkHost(request.url()));
  context.on('page', (opened) => opened.on('websocket', (socket) => checkHost(socket.url())));
  context.on('weberror', (error) => faults.push(`exception: ${error.error().stack}`));
  context.on('dialog', (dialog) => {
    faults.push(`a script has opened the dialog ${dialog.message()}`);
    void dialog.dismiss();
  });
  context.on('console', (message) => {
    const isOfNetwork = /^(Failed to load resource|WebSocket connection to)/.test(message.text());
    if (message.type() !== 'error' || (isOfNetwork && failures?.test(message.text()))) return;
    faults.push(`console: ${message.text()} (${message.location().url})`);
  });
  const page = await context.newPage();
  let found: string;
  try {
    await test(page);
  } catch (error) {
    const shown = await page.locator('body').innerText({ timeout: 5000 }).catch(String);
    console.error(`${page.url()} shows:\n${shown.slice(0, 3000)}\n${faults.join('\n')}`);
    throw error;
  } finally {
    found = faults.join('\n');
    await context.close();
  }
  assert.ok(!found, found);
}

/** Waits until the text is visible in a page or a part of it. */
export async function sees(place: Page | Locator, text: string | RegExp): Promise<void> {
  await place.getByText(text).filter({ visible: true }).first().waitFor();
}

export const link = (place: Page | Locator, name: string | RegExp): Locator =>
  place.getByRole('link', { name, exact: true }).first();
export const button = (place: Page | Locator, name: string | RegExp): Locator =>
  place.getByRole('button', { name, exact: true }).first();
export const card = (page: Page, name: string): Locator => page.getByRole('region', { name, exact: true });
export const rows = (page: Page, list: string): Locator =>
  page.getByRole('listbox', { name: list, exact: true }).getByRole('option');
export const parameter = (page: Page, name: string): string | null => new URL(page.url()).searchParams.get(name);

export const address = (path: string, params: Record<string, string>): string =>
  `${path}?${new URLSearchParams(params)}`;

/** Waits until a chart in this place has colour in so many columns of pixels. Its axes and its grid are grey. */
export async function seesCurve(place: Page | Locator, columnsLeast = 1): Promise<void> {
  const coloredColumns = (canvas: HTMLCanvasElement) => {
    const pixels = canvas.getContext('2d')?.getImageData(0, 0, canvas.width, canvas.height).data ?? [];
    const columns = new Set<number>();
    for (let index = 0; index < pixels.length; index += 4) {
      if ((pixels[index + 3] ?? 0) < 100) continue;
      const channels = pixels.slice(index, index + 3);
      if (Math.max(...channels) - Math.min(...channels) > 80) columns.add((index / 4) % canvas.width);
    }
    return columns.size;
  };
  await until('a curve', async () => (await place.locator('canvas').first().evaluate(coloredColumns)) >= columnsLeast);
}

const overflows = () =>
  [...document.querySelectorAll('html, main, .side')].some((box) => box.scrollWidth > box.clientWidth + 1);

/** Paths below the UI's root that `looksRight` has checked. */
export const checkedPaths = new Set<string>();

/** The last look is the one that each test begins with. axe-core is slow, so it sees each size and scheme once. */
const LOOKS = [
  { size: 'narrow', viewport: NARROW, colorScheme: 'light', isChecked: false },
  { size: 'narrow', viewport: NARROW, colorScheme: 'dark', isChecked: true },
  { size: 'wide', viewport: WIDE, colorScheme: 'dark', isChecked: false },
  { size: 'wide', viewport: WIDE, colorScheme: 'light', isChecked: true },
] as const;

/** Checks that the page fits a wide and a narrow window and meets WCAG 2.1 AA. Takes screenshots if they are wanted. */
export async function looksRight(page: Page, name: string): Promise<void> {
  const pending = page.locator('.loading, [aria-busy="true"], .empty:text-is("Loading…")');
  const faults: string[] = [];
  for (const { size, viewport, colorScheme, isChecked } of LOOKS.filter((look) => SCREENSHOTS || look.isChecked)) {
    const look = `${name}-${size}-${colorScheme}`;
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    await until('all answers', async () => (await pending.count()) === 0);
    if (SCREENSHOTS) await page.screenshot({ path: join(SCREENSHOTS, `${look}.png`) });
    if (!isChecked) continue;
    faults.push(...(await violations(page)).map((text) => `${look}: ${text}`));
    if (await page.evaluate(overflows)) faults.push(`${look}: the page is wider than the window`);
  }
  checkedPaths.add(await page.evaluate(() => location.pathname.slice(new URL(document.baseURI).pathname.length)));
  const ofVisit = faultsOfVisits.get(page.context());
  assert.ok(ofVisit, 'looksRight needs a page of visit()');
  ofVisit.push(...faults);
}

/** Returns the size of the document, its scripts and its styles, as they were sent. */
export function loadedBytes(page: Page): Promise<number> {
  return page.evaluate(() => {
    const entries = ['navigation', 'resource'].flatMap(
      (type) => performance.getEntriesByType(type) as PerformanceResourceTiming[],
    );
    return entries
      .filter((entry) => entry.initiatorType !== 'fetch')
      .reduce((sum, entry) => sum + entry.encodedBodySize, 0);
  });
}
