// The usage report, keep rules and drop rules.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { DROP_RULES, type DropRule, KEEP_RULES, type KeepRule } from '../../src/api/usage';
import { address, button, card, link, looksRight, rows, sees, visit } from './support/browser';
import { numbered, pushGauge, pushLines, pushTrace } from './support/data';
import { until } from './support/nodes';
import type { Shop } from './support/shop';

const MARKUP = '<img src=x onerror=alert(1)>';
const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';

export function usageTests(shop: Shop): void {
  async function rulesOf<Rule>(tenant: string, path: string): Promise<Rule[]> {
    const response = await fetch(`${shop.node.url}/${path}`, { headers: { 'x-scope-orgid': tenant } });
    return (await response.json()).rules;
  }

  it('shows read and unread data, and counts no preview as a read', async () => {
    for (const name of ['cart', MARKUP])
      await pushLines(shop.node, 'used', { service_name: name }, numbered('line', 200));
    await pushGauge(shop.node, 'used', 'idle_items', [{}], 5);
    await visit(shop.base, async (page) => {
      await page.goto('?tenant=used');
      await sees(card(page, 'Services'), 'cart');
      await page.goto('graph?tenant=used');
      await card(page, 'idle_items').locator('canvas').waitFor();
      for (const q of ['', '{service_name="cart"}']) {
        await page.goto(address('ui/logs', { tenant: 'used', q }));
        await sees(rows(page, 'Lines'), 'line 200');
      }
      await link(page, 'Storage').click();
      const row = (name: string) => page.getByRole('row', { name });
      await sees(row('"cart"'), /ago$/);
      for (const name of [MARKUP, 'idle_items']) await sees(row(name), 'unread');
      await looksRight(page, 'usage');
      await page.getByLabel('Reads').selectOption('Only unread');
      await row('"cart"').waitFor({ state: 'detached' });
      await page.locator('.share.warn', { hasText: MARKUP }).click();
      await button(page, 'Copy').click();
      await sees(page, 'Copied');
      assert.match(await page.evaluate(() => navigator.clipboard.readText()), /^trine .*<img.*used/);
      await looksRight(page, 'usage-row');
      await link(page, 'try a drop rule').click();
      await page.getByLabel('Name', { exact: true }).fill('markup');
      await page.keyboard.press('Enter');
      await sees(page, 'matches 200 of the 400 lines');

      await page.goto('ui/usage?tenant=used|nobody');
      await link(page, 'nobody').click();
      await sees(page, 'No rows match.');
    });
  });

  it('adds a drop rule after its dry run, and shows it in queries and in the ledger', async () => {
    const [tenant, q] = ['dropping', '{app="cart"}'];
    await pushLines(shop.node, tenant, { app: 'cart' }, numbered('line', 5));
    await visit(
      shop.base,
      async (page) => {
        await page.goto(address('ui/logs', { tenant, q }));
        await sees(rows(page, 'Lines'), 'line 5');
        await page.goto(address('ui/drop', { tenant, q: '{app=' }));
        await page.getByLabel('Name', { exact: true }).fill('first');
        await button(page, 'Dry run').click();
        await card(page, 'New rule').getByRole('alert').waitFor();
        await page.getByLabel('Data to drop').fill(q);
        await button(page, 'Dry run').click();
        await sees(page, 'read by unnamed clients');
        await page.getByLabel('Name', { exact: true }).fill('cart-noise');
        await button(page, 'Add anyway').waitFor({ state: 'detached' });
        await button(page, 'Dry run').click();
        await button(page, 'Add anyway').click();
        assert.deepEqual(await rulesOf(tenant, DROP_RULES), []);
        await button(page, 'Yes').click();
        await sees(card(page, 'Drop rules'), 'cart-noise');

        const fromMs = (await rulesOf<DropRule>(tenant, DROP_RULES))[0]?.from_ms ?? 0;
        await pushLines(shop.node, tenant, { app: 'cart' }, numbered('noise', 7), BigInt(fromMs) * 1_000_000n);
        await sees(card(page, 'Drop rules'), /^7$/);
        await looksRight(page, 'drop-rules');
        await button(page, 'Remove').click();
        await button(page, 'Yes').click();
        await page.getByRole('cell', { name: /Remove|Yes/ }).waitFor({ state: 'detached' });
        await page.goto(address('ui/logs', { tenant, q, from: 'now-1h', to: String(fromMs + 1000) }));
        await sees(page.getByRole('status'), 'cart-noise');
        await page.goto('ui/ledger');
        await page.getByRole('row', { name: 'dropping logs 12 5 0 cart-noise 7 0 0' }).waitFor();
      },
      { failures: /status of 400/ },
    );
  });

  it('keeps one trace beyond its expiry, and adds and removes a keep rule', async () => {
    await pushTrace(shop.node, 'keeping', TRACE, { 'service.name': 'cart' }, [
      { id: 1, name: 'buy', startMs: 0, endMs: 5 },
    ]);
    await visit(shop.base, async (page) => {
      await page.goto(`ui/trace/${TRACE}?tenant=keeping`);
      await button(page, 'Keep').click();
      await button(page, 'Keep trace').click();
      await sees(page, 'Kept 1 span and 0 log lines.');
      await looksRight(page, 'keep-trace');

      await page.goto('ui/keep?tenant=keeping');
      await page.getByLabel('Name', { exact: true }).fill('buying');
      await page.getByLabel('Traces (TraceQL)').fill('{ name = "buy" }');
      await button(page, 'Dry run').click();
      await sees(page, "100 % of the last day's bytes: 1 trace with 1 span");
      await button(page, 'Add anyway').click();
      await button(page, 'Yes').click();
      await sees(card(page, 'Keep rules'), /^copied$/);
      const [rule] = await rulesOf<KeepRule>('keeping', KEEP_RULES);
      assert.deepEqual([rule?.traces, rule?.with_logs, rule?.share], ['{ name = "buy" }', null, 1]);
      await sees(page, 'Kept in all: 1 span and 0 log lines.');
      await looksRight(page, 'keep-rules');
      await button(page, 'Remove').click();
      await button(page, 'Yes').click();
      await sees(page, 'The tenant has no keep rules.');

      await shop.node.set({ 'retention.delay': '0s' });
      await shop.node.admin('settings', { tenant: 'keeping', settings: { 'retention.traces': '1s' } }, 'PATCH');
      await until('the warning of kept traces', async () => {
        await page.goto('ui/traces?tenant=keeping');
        await page.locator(`a[href*="${TRACE}"]`).first().waitFor();
        return page.getByRole('status').filter({ hasText: 'kept' }).count();
      });
    });
  });
}
