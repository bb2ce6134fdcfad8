// The UI behind nginx, and exports from pages of other origins.
import assert from 'node:assert/strict';
import { after, before, it } from 'node:test';
import type { Page } from 'playwright-core';
import { address, button, card, launched, link, rows, sees, visit } from './support/browser';
import { nsAgo, pushLines } from './support/data';
import { PREFIX, passTo, startNginx, USER } from './support/nginx';
import { type Node, startNode, until } from './support/nodes';

const LOGS = address('ui/logs', { tenant: 'post', q: '{app="post"}' });

async function saveView(page: Page): Promise<void> {
  await page.goto(LOGS);
  await sees(rows(page, 'Lines'), 'parcel is late');
  await button(page, 'Save view').click();
  await page.keyboard.type('Parcels');
  await button(page, 'Save').click();
}

async function usePages(page: Page, base: string): Promise<void> {
  await saveView(page);
  const url = await page.getByLabel('Address', { exact: true }).inputValue();
  assert.ok(url.startsWith(`${base}/ui/view/`), url);
  await page.goto(url);
  await link(page, 'Live tail').click();
  await sees(page, 'Connected');
  await sees(page, 'parcel is late');
  for (const path of ['', 'graph', 'rules']) {
    await page.goto(`${path}?tenant=post`);
    await button(page, 'Tenant post').waitFor();
  }
}

function exportOf(traceId: string): string {
  const time = String(nsAgo(1000));
  const span = { traceId, spanId: traceId.slice(16), name: 'click', startTimeUnixNano: time, endTimeUnixNano: time };
  return JSON.stringify({ resourceSpans: [{ scopeSpans: [{ spans: [span] }] }] });
}

export function proxiesTests(): void {
  let node: Node;
  before(async () => {
    node = await startNode([
      'cluster.shards=2',
      `prometheus.external_url=http://proxy.test${PREFIX}`,
      'otlp.allowed_origins=["*", "http://shop.test:*"]',
    ]);
    await pushLines(node, 'post', { app: 'post' }, ['parcel is late']);
  });
  after(() => node.kill());

  for (const [treatment, end] of Object.entries({ keeps: '', removes: '/' })) {
    it(`works behind an nginx that ${treatment} the prefix`, async () => {
      const base = (await startNginx(passTo(node.url + end))) + PREFIX;
      await visit(base, (page) => usePages(page, base));
    });
  }

  it('names both hosts if nginx drops the port', async () => {
    const proxy = await startNginx(passTo(node.url, '$host'));
    const test = async (page: Page) => {
      await saveView(page);
      await sees(page, `the page is at ${proxy}, but the header Host is proxy.test;`);
      await page.keyboard.press('Escape');
      await link(page, 'Live tail').click();
      await sees(page, 'does not pass WebSockets and the header Host');
    };
    await visit(proxy + PREFIX, test, { failures: /status of 403|WebSocket/ });
  });

  it('takes a beacon from a listed origin, and only requests without credentials from others', async () => {
    const site = await startNginx('default_type text/html; return 200 "<title>Shop</title>";', 'shop.test');
    const url = `${node.url}/v1/traces`;
    const traceId = 'beac'.repeat(8);
    const page = await (await launched()).newPage();
    await page.goto(site);
    const beacon = (sent: { url: string; body: string }) =>
      navigator.sendBeacon(sent.url, new Blob([sent.body], { type: 'application/json' }));
    assert.ok(await page.evaluate(beacon, { url, body: exportOf(traceId) }));
    await until('the span of the beacon', async () => (await fetch(`${node.url}/api/traces/${traceId}`)).ok);

    // A beacon never tells its outcome, but this is the same request.
    await page.goto(site.replace('shop.test', 'other.test'));
    const statuses = await page.evaluate((to) => {
      const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' };
      const send = (credentials: RequestCredentials) =>
        fetch(to, { ...init, credentials }).then(
          (answer) => answer.status,
          () => 0,
        );
      return Promise.all([send('include'), send('omit')]);
    }, url);
    assert.deepEqual(statuses, [0, 200]);
    await page.close();
  });

  // This one is last, because it makes the node ask for tokens.
  it('signs in behind an nginx that asks for a password of its own', async () => {
    const asking = `auth_basic proxy; auth_basic_user_file users; ${passTo(node.url)}`;
    const base = (await startNginx(asking)) + PREFIX;
    const test = async (page: Page) => {
      await page.goto('ui/tokens');
      const form = card(page, 'New token');
      await form.getByLabel('Name').fill('ada');
      await form.getByLabel('Tenants').fill('post');
      for (const label of ['read', 'rules', 'no partial answers']) await form.getByLabel(label).check();
      await button(form, 'Create').click();
      const token = await page.locator('.copyable pre').innerText();
      await page.getByRole('row', { name: /^ada read, rules strict/ }).waitFor();

      await node.admin('tokens', { name: 'operator', scopes: ['admin'] });
      await node.set({ 'access.mode': 'required' });
      await until('the node to ask for tokens', async () => (await fetch(`${node.url}/api/v1/labels`)).status === 401);
      await page.goto(LOGS);
      await page.getByLabel('Token').fill(token);
      await button(page, 'Sign in').click();
      await sees(rows(page, 'Lines'), 'parcel is late');
      await usePages(page, base);
      await button(page, /^Sign out/).click();
      await sees(page, 'This cluster asks for a token.');
    };
    await visit(base, test, { httpCredentials: USER, failures: /status of 401/ });
  });
}
