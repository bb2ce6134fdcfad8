// Chromium for the tests. Each visit checks the page's safety: no other host, no error, no data run as script.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from 'playwright-core';
import { PATIENCE_MS, until } from './nodes';

const FLAGS = [
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
  '--disable-quic',
  '--no-first-run',
];
const SCREENSHOTS = process.env.TRINE_SCREENSHOTS;
const WIDE = { width: 1440, height: 900 };
const NARROW = { width: 390, height: 800 };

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
}

/** Runs a test in a window of its own, in which `page.goto` takes paths below `base`. */
export async function visit(
  base: string,
  test: (page: Page) => Promise<void>,
  { failures, ...options }: Options = {},
): Promise<void> {
  const permissions = ['clipboard-read', 'clipboard-write'];
  const context = await (await launched()).newContext({ baseURL: `${base}/`, viewport: WIDE, permissions, ...options });
  context.setDefaultTimeout(PATIENCE_MS);
  const faults: string[] = [];
  const checkHost = (url: string) => {
    if (
      !url
        .replace(/^blob:/, '')
        .replace(/^ws/, 'http')
        .startsWith(`${base}/`)
    )
      faults.push(`request to ${url}`);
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
  try {
    await test(page);
    assert.deepEqual(faults, []);
  } catch (error) {
    const shown = await page.locator('body').innerText({ timeout: 5000 }).catch(String);
    console.error(`${page.url()} shows:\n${shown.slice(0, 3000)}\n${faults.join('\n')}`);
    throw error;
  } finally {
    await context.close();
  }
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

async function assertFits(page: Page): Promise<void> {
  const overflows = () =>
    [...document.querySelectorAll('html, main, .side')].some((box) => box.scrollWidth > box.clientWidth + 1);
  assert.equal(await page.evaluate(overflows), false, `${page.url()} is wider than the window`);
}

/** Checks that the page fits a wide and a narrow window, and takes the screenshots if they are wanted. */
export async function looksRight(page: Page, name: string): Promise<void> {
  if (SCREENSHOTS) await until('all answers', async () => (await page.locator('.loading').count()) === 0);
  for (const [size, viewport] of [
    ['narrow', NARROW],
    ['wide', WIDE],
  ] as const) {
    await page.setViewportSize(viewport);
    await assertFits(page);
    for (const colorScheme of SCREENSHOTS ? (['dark', 'light'] as const) : []) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: join(SCREENSHOTS ?? '', `${name}-${size}-${colorScheme}.png`) });
    }
  }
}
