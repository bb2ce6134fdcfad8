// Wrong addresses, odd data, a wrong clock, and a node that dies.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { address, button, card, link, looksRight, rows, sees, seesCurve, visit } from './support/browser';
import { pushGauge, pushLines, pushTrace } from './support/data';
import type { Shop } from './support/shop';

const HTML = '<img src=x onerror=alert(1)><script>alert(2)</script>"\\';
const ODD = `${HTML} שלום مرحبا \u202eevil \u001b[31m\u0007`;
const LONG = 'x'.repeat(2000);

export function badInputTests(shop: Shop): void {
  it('says that a tenant has no data, and lists those that have some', () =>
    visit(shop.base, async (page) => {
      await page.goto('ui/logs?tenant=nobody');
      const notice = page.getByRole('status').filter({ hasText: 'The tenant nobody has no data, or does not exist.' });
      await link(notice, 'demo').click();
      await rows(page, 'Lines').first().waitFor();
    }));

  it('opens the view of a wrong address, and names the parameter', () =>
    visit(
      shop.base,
      async (page) => {
        const cases = [
          ['graph', { 'g0.expr': 'sum(' }, 'g0.expr'],
          ['graph', { 'g0.expr': 'up', 'g0.range_input': '10y' }, 'g0.range_input'],
          ['ui/logs', { q: '{app=' }, 'q'],
          ['ui/logs', { from: 'now-10y' }, 'from'],
          ['ui/logs', { tenant: 'a/ä' }, 'tenant'],
          ['ui/traces', { q: '{ .a = }' }, 'q'],
          ['ui/traces', { from: 'now-1h', to: 'now-2h' }, 'to'],
          ['ui/traces', { min: 'long' }, 'min'],
        ] as const;
        for (const [path, params, name] of cases) {
          await page.goto(address(path, params));
          await sees(page.getByRole('alert'), `parameter “${name}”`);
          await button(page, /^(Run|Search)$/).waitFor();
        }
      },
      { failures: /status of 400/ },
    ));

  it('shows long values, right-to-left text, control characters and HTML as text', async () => {
    const id = 'd3'.repeat(16);
    await pushLines(shop.node, 'odd', { service_name: ODD, long: LONG }, [`${ODD} ${LONG}`]);
    await pushLines(shop.node, 'odd', { service_name: 'other' }, ['other']);
    await pushGauge(shop.node, 'odd', 'odd', [{ odd: ODD, long: LONG }]);
    await pushTrace(shop.node, 'odd', id, { 'service.name': ODD, long: LONG }, [
      { id: 1, name: ODD + LONG, startMs: 0, endMs: 5 },
    ]);
    await visit(shop.base, async (page) => {
      const holds = async (name: string, text = HTML) => {
        await sees(page, text);
        assert.equal(await page.locator('[onerror], body script').count(), 0);
        await looksRight(page, name);
      };
      await page.goto('?tenant=odd');
      await link(card(page, 'Services'), /^<img/).waitFor();
      await holds('odd-home');
      await link(card(page, 'Services'), /^<img/).click();
      await sees(card(page, 'Latest logs'), '\\u202eevil \\x07');
      await holds('odd-service');

      await page.goto('ui/logs?tenant=odd');
      await sees(page, '2 lines');
      await link(page.getByRole('complementary', { name: 'Fields' }), /^<img/).click();
      await sees(page, /^1 line$/);
      await rows(page, 'Lines').click();
      await holds('odd-logs');
      await page.goto(`ui/trace/${id}?tenant=odd&span=0000000000000001`);
      await holds('odd-trace');
      await page.goto('graph?tenant=odd&g0.expr=odd');
      await holds('odd-metrics', 'long="xxx');
    });
  });

  it('draws a trace without a root and a span that ends before it starts, with marks', async () => {
    const id = 'e4'.repeat(16);
    await pushTrace(shop.node, 'broken', id, { 'service.name': 'broken' }, [
      { id: 2, parent: 1, name: 'orphan', startMs: 0, endMs: 90 },
      { id: 3, parent: 2, name: 'reversed', startMs: 50, endMs: 20 },
      { id: 4, parent: 2, name: 'sound', startMs: 60, endMs: 70 },
    ]);
    await visit(shop.base, async (page) => {
      await page.goto(`ui/trace/${id}?tenant=broken`);
      await sees(page, 'This trace has no root span.');
      const marks = (name: string) => rows(page, 'Spans').filter({ hasText: name }).getByRole('img');
      assert.match((await marks('orphan').getAttribute('title')) ?? '', /parent .* is missing/);
      assert.equal(await marks('reversed').getAttribute('title'), 'This span ends before it starts.');
      assert.equal(await marks('sound').count(), 0);
      await looksRight(page, 'broken-trace');
    });
  });

  it("goes by the node's clock, and connects a live tail again after the node has died", async () => {
    await pushLines(shop.node, 'mortal', { app: 'mortal', level: 'info' }, ['before']);
    await visit(
      shop.base,
      async (page) => {
        await page.addInitScript(() => {
          const aheadMs = 3 * 86_400_000;
          const now = Date.now.bind(Date);
          Date.now = () => now() + aheadMs;
          window.Date = new Proxy(Date, {
            construct: (real, args) => Reflect.construct(real, args.length > 0 ? args : [Date.now()]),
          });
        });
        await page.goto('ui/logs?tenant=mortal&tab=live&from=now-15m');
        await seesCurve(page);
        await sees(page.getByRole('listbox'), 'before');

        await shop.node.kill();
        await sees(page, 'Connecting…');
        await sees(page, 'The node does not answer.');
        await shop.node.start().ready();
        await pushLines(shop.node, 'mortal', { app: 'mortal', level: 'info' }, ['after']);
        await sees(page.getByRole('listbox'), 'after');
        await sees(page, 'Connected');
        assert.deepEqual(await rows(page, 'Lines').locator('.text').allInnerTexts(), ['before', 'after']);
      },
      { failures: /net::ERR_|status of 503|WebSocket/ },
    );
  });
}
