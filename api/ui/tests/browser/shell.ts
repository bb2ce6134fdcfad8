// The frame of all pages: its size, the menu on a phone, and the look of every route.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import {
  button,
  card,
  checkedPaths,
  link,
  loadedBytes,
  looksRight,
  NARROW,
  parameter,
  sees,
  visit,
} from './support/browser';
import type { Shop } from './support/shop';

/** Reads the source of `ROUTES`, because its pages cannot be imported without a browser. */
function routePaths(): string[] {
  const table = /const ROUTES.*?^\];/ms.exec(readFileSync('api/ui/src/shell/routes.ts', 'utf8'))?.[0] ?? '';
  const paths = [...table.matchAll(/\bpath: '(.*?)'/g)].map(([, path = '']) => path);
  assert.equal(paths.length, table.match(/\bpage:/g)?.length);
  return paths;
}

export function shellTests(shop: Shop): void {
  it('loads the first page in under 300 KB', (test) =>
    visit(shop.base, async (page) => {
      await page.goto('?tenant=demo');
      await link(card(page, 'Services'), 'payment').waitFor();
      const bytes = await loadedBytes(page);
      test.diagnostic(`${bytes} bytes`);
      assert.ok(bytes > 10_000 && bytes < 300_000, `the page has ${bytes} bytes`);
    }));

  it('has two rows of controls on a phone, and a menu with all pages and the count of firing alerts', () =>
    visit(
      shop.base,
      async (page) => {
        await page.goto('ui/logs?tenant=default');
        assert.ok((await page.getByRole('banner').evaluate((bar) => bar.clientHeight)) < 3 * 32);
        await button(page, 'Menu').click();
        const menu = page.getByRole('dialog', { name: 'Menu' });
        await sees(link(menu, /^Alerts/), /^[1-9]/);
        assert.ok(
          await menu.evaluate((box) => box.scrollHeight <= box.clientHeight && box.scrollWidth <= box.clientWidth),
        );
        await button(menu, 'Local time').click();
        await looksRight(page, 'menu');
        await link(menu, 'Access').click();
        await menu.waitFor({ state: 'detached' });
        await card(page, 'New token').waitFor();
        assert.equal(parameter(page, 'tz'), 'utc');
      },
      { viewport: NARROW },
    ));

  it('reaches each page for operators through four entries of the menu', () =>
    visit(shop.base, async (page) => {
      await page.goto('?tenant=demo');
      const sections = {
        Cluster: ['Cluster', 'Rebalance', 'Memory', 'Queries'],
        Ingest: ['Targets', 'Cardinality', 'Ledger'],
        Storage: ['Usage', 'Keep rules', 'Drop rules', 'Retention', 'Backups'],
        Access: ['Tokens', 'Limits'],
      };
      for (const [section, titles] of Object.entries(sections)) {
        const entry = link(page.getByRole('navigation', { name: 'Pages', exact: true }), section);
        await entry.click();
        for (const title of titles) {
          await link(page.getByRole('navigation', { name: `Tabs of ${section}` }), title).click();
          await page.getByRole('heading', { level: 1, name: title }).waitFor();
          assert.equal(await entry.getAttribute('aria-current'), 'page');
        }
      }
    }));

  it('shows trouble of the node as a badge, and its text only on the pages for operators', () =>
    visit(shop.base, async (page) => {
      await page.route('**/trine/v1/overview', async (route) => {
        const overview = await (await fetch(route.request().url())).json();
        await route.fulfill({ json: { ...overview, troubles: ['A receiver refuses samples.'] } });
      });
      await page.goto('ui/logs?tenant=demo');
      await sees(page, '1 problem');
      assert.equal(await page.getByText('A receiver refuses samples.').count(), 0);
      await link(page, 'Ingest').click();
      await sees(page, 'A receiver refuses samples.');
      await looksRight(page, 'trouble');
      await page.unrouteAll({ behavior: 'wait' });
    }));

  it('keeps the shortcuts off once the user has switched them off', () =>
    visit(shop.base, async (page) => {
      for (const wanted of [false, true]) {
        await page.goto('ui/memory');
        await button(page, 'Shortcuts').click();
        const box = page.getByLabel('Use single-key shortcuts');
        assert.equal(await box.isChecked(), !wanted);
        await box.click();
        await page.keyboard.press('Escape');
        await box.waitFor({ state: 'detached' });
        await page.keyboard.press('u');
        assert.equal(await page.evaluate(() => location.search), wanted ? '?tz=utc' : '');
      }
    }));

  it('checks the look of each route that no earlier test has checked', () =>
    visit(shop.base, async (page) => {
      for (const path of routePaths().filter((one) => !checkedPaths.has(one))) {
        if (path.endsWith('*')) {
          assert.ok(
            [...checkedPaths].some((one) => one.startsWith(path.slice(0, -1))),
            `call looksRight in a test of ${path}`,
          );
          continue;
        }
        await page.goto(`${path}?tenant=demo`);
        await page.getByRole('heading', { level: 1 }).waitFor();
        await looksRight(page, `route-${path.replaceAll('/', '-')}`);
      }
    }));
}
