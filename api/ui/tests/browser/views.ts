// Saved views.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Page } from 'playwright-core';
import { address, button, link, looksRight, parameter, sees, visit } from './support/browser';
import { pushLines } from './support/data';
import { proxied } from './support/proxy';
import type { Shop } from './support/shop';

const NAME = '<b>Late</b> & lost';
const QUERY = '{app="post"} |= "late & #1"';

async function save(page: Page): Promise<string> {
  await button(page, 'Save').click();
  const url = await page.getByLabel('Address', { exact: true }).inputValue();
  await button(page.getByRole('dialog'), 'Copy').click();
  await button(page, 'Copied').waitFor();
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), url);
  await page.keyboard.press('Escape');
  return url;
}

export function viewsTests(shop: Shop): void {
  it('saves, shares, replaces and deletes a view, below a path prefix', async () => {
    await pushLines(shop.node, 'post', { app: 'post' }, ['parcel is late & #1']);
    const base = proxied(shop.node, '/tools/trine');
    await visit(
      base,
      async (page) => {
        await page.goto(address('ui/logs', { tenant: 'post', q: QUERY, from: 'now-1h' }));
        await button(page, 'Save view').click();
        await page.keyboard.type(NAME);
        const url = await save(page);
        assert.match(url, /\/tools\/trine\/ui\/view\/[\w-]+\?tenant=post$/);
        await visit(base, async (other) => {
          await other.goto(url);
          await sees(other, 'parcel is late');
          assert.deepEqual([parameter(other, 'q'), parameter(other, 'from')], [QUERY, 'now-1h']);
          await other.goto('?tenant=demo&from=now-5m');
          await button(other, 'Save view').click();
          await other.keyboard.type('Shop');
          await other.goto(await save(other));
          await other.waitForURL(`${base}/?tenant=demo&from=now-5m`);
        });

        await button(page, 'Save view').click();
        await page.keyboard.type(NAME);
        await sees(page, 'Saving replaces it.');
        await page.getByLabel('Lock the time range').check();
        await looksRight(page, 'save-view');
        assert.equal(await save(page), url);
        await link(page, 'Saved views').click();
        await sees(page, `Logs · ${QUERY}`);
        await looksRight(page, 'views');
        await link(page, NAME).click();
        await sees(page, 'parcel is late');
        assert.equal(Date.parse(parameter(page, 'to') ?? '') - Date.parse(parameter(page, 'from') ?? ''), 3_600_000);

        await page.goBack();
        await button(page, 'Delete').click();
        await button(page, 'Yes').click();
        await sees(page, 'No view is saved yet.');
        await page.goto(url);
        await sees(page.getByRole('alert'), 'view');
        await looksRight(page, 'view-deleted');
      },
      { failures: /status of 404/ },
    );
  });

  it('opens no saved view that leads out of the UI', () => {
    const base = proxied(shop.node, '/trine');
    // Behind the proxy, the node's own port is another site.
    const { href, host } = new URL(`${shop.node.url}/trine/ui/logs`);
    const addresses = [
      href,
      `//${host}/trine/`,
      `\\\\${host}`,
      'javascript:alert(1)',
      'http://',
      '../other/ui/logs',
      'ui/trace/%2e%2e/../logout',
      'ui/view/1',
    ];
    return visit(base, async (page) => {
      for (const address of addresses) {
        await page.route('**/v1/views/1', (route) => route.fulfill({ json: { id: '1', name: 'odd', address } }));
        await page.goto('ui/view/1?tenant=demo');
        await sees(page, 'This view does not lead to a page of Trine.');
        assert.equal(page.url(), `${base}/ui/view/1?tenant=demo`);
      }
    });
  });
}
