// Home, and the choices that all pages share.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { address, button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from './support/browser';
import { pushGauge, pushLines } from './support/data';
import { until } from './support/nodes';
import { proxied } from './support/proxy';
import { ALERT_EXPRESSION, type Shop } from './support/shop';

export function exploreTests(shop: Shop): void {
  it("leads in six clicks from home to a failing service, a trace, its slow span, its line and the pod's memory", () =>
    visit(shop.base, async (page) => {
      await page.goto('?tenant=demo');
      const payment = card(page, 'Services').getByRole('row').filter({ hasText: 'payment' });
      await payment.locator('.badge.bad').waitFor();
      await until('all four figures', async () =>
        /\/s\s+[\d.]+ %\s+[\d.]+ m?s\s+[\d.]+ \w*B/.test(await payment.innerText()),
      );
      await card(page, 'Service graph').waitFor();
      await looksRight(page, 'home');

      await link(payment, 'payment').click();
      const failed = card(page, 'Failed traces').getByRole('cell').getByRole('link').first();
      await failed.waitFor();
      await looksRight(page, 'service');

      await failed.click();
      await rows(page, 'Spans').filter({ hasText: 'slowest' }).click();
      const traceId = new URL(page.url()).pathname.slice(-32);
      const span = page.getByRole('complementary', { name: 'Details of the span' });
      const pod = await span.locator('div:has(> dt:has-text("k8s.pod.name")) > dd').innerText();
      assert.match(pod, /^payment-/);
      await link(span, 'Logs of the pod').waitFor();
      await looksRight(page, 'trace');

      await link(span, 'Logs of the trace').click();
      await rows(page, 'Lines')
        .filter({ has: page.locator('.error .source', { hasText: 'payment' }) })
        .first()
        .click();
      const line = page.getByRole('complementary', { name: 'Details of the line' });
      assert.match((await link(line, 'Trace').getAttribute('href')) ?? '', new RegExp(`/ui/trace/${traceId}`));
      await link(line, 'Metrics of the service').waitFor();
      await looksRight(page, 'line');

      await link(line, 'Metrics of the pod').click();
      await seesCurve(card(page, 'container_memory_working_set_bytes'), 100);
      assert.equal(parameter(page, 'pod'), pod);
      await looksRight(page, 'pod');
    }));

  it('fits a range with two dates into a narrow window', () =>
    visit(shop.base, async (page) => {
      await page.goto('ui/logs?tenant=demo&from=2026-01-01T12:00:00Z&to=2026-01-02T12:00:00Z');
      await page.locator('#range', { hasText: / to 2026-/ }).waitFor();
      await looksRight(page, 'range');
    }));

  it("opens an alert's link with its expression", async () => {
    const { generatorURL } = await until('an alert', () =>
      shop.alerts.find(({ labels }) => labels.alertname === 'TargetDown'),
    );
    const { pathname, search } = new URL(generatorURL, shop.base);
    await visit(shop.base, async (page) => {
      await page.goto(pathname + search);
      await sees(page.getByLabel('PromQL query'), ALERT_EXPRESSION);
      await sees(page.getByRole('table'), /^up\{instance="127\.0\.0\.1:\d+", job="shop"\}$/);
    });
  });

  it('keeps the view through reload, back and a second window, below a path prefix', () =>
    visit(proxied(shop.node, '/tools/trine'), async (page) => {
      await page.goto(address('ui/logs', { tenant: 'demo', q: '{service_name="payment"}', limit: '100' }));
      await button(page, 'Last 30m').click();
      await button(page, 'Last 1h').click();
      await button(page, 'Local time').click();
      await rows(page, 'Lines').nth(3).click();
      const viewOf = async (shown: typeof page) => {
        const selected = await shown.getByRole('option', { selected: true }).and(shown.locator('.row')).innerText();
        return [
          shown.url(),
          selected,
          await shown.getByLabel('LogQL query').innerText(),
          await shown.locator('.top').innerText(),
        ];
      };
      const view = await viewOf(page);
      assert.match(view.join(), /Last 1h[^,]*UTC/);

      await page.reload();
      assert.deepEqual(await viewOf(page), view);
      const second = await page.context().newPage();
      await second.goto(page.url());
      assert.deepEqual(await viewOf(second), view);
      await second.close();
      await link(page.getByRole('navigation', { name: 'Pages' }), 'Traces').click();
      await card(page, 'Traces').getByRole('link').first().click();
      await page.reload();
      await rows(page, 'Spans').first().waitFor();
      await page.goBack();
      await button(page, 'Last 1h').waitFor();
      await page.goBack();
      assert.deepEqual(await viewOf(page), view);
    }));

  it('follows the keyboard, the time zone and a drag over a graph', async () => {
    await pushLines(shop.node, 'clock', { app: 'clock', level: 'info' }, ['tick', 'tock']);
    await visit(
      shop.base,
      async (page) => {
        await page.goto('ui/traces?tenant=clock');
        await sees(page, 'No trace matches');
        for (const key of ['g', 'l']) await page.keyboard.press(key);
        const hour = async () => Number(/(\d\d):\d\d:/.exec(await rows(page, 'Lines').first().innerText())?.[1]);
        const tokyo = await hour();
        await page.keyboard.press('u');
        await until('the time in UTC', async () => ((await hour()) + 9) % 24 === tokyo);
        for (const key of ['j', 'ArrowDown', 'ArrowDown']) await page.keyboard.press(key);
        await sees(page.getByRole('complementary', { name: 'Details of the line' }), 'tick');

        const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
        const light = await background();
        await page.keyboard.press('d');
        await page.reload();
        await seesCurve(page);
        assert.notEqual(await background(), light);

        const { x = 0, y = 0 } = (await page.locator('.u-over').boundingBox()) ?? {};
        await page.mouse.move(x + 200, y + 20);
        await page.mouse.down();
        await page.mouse.move(x + 400, y + 20, { steps: 3 });
        await page.mouse.up();
        await sees(page, 'No line matches in this range.');
        const lengthMs = Date.parse(parameter(page, 'to') ?? '') - Date.parse(parameter(page, 'from') ?? '');
        assert.ok(lengthMs > 4 * 60_000 && lengthMs < 7 * 60_000, `the range has ${lengthMs} ms`);
      },
      { timezoneId: 'Asia/Tokyo' },
    );
  });

  it('queries several tenants at once', async () => {
    for (const tenant of ['team-a', 'team-b']) {
      await pushGauge(shop.node, tenant, 'queue_length', [{ queue: 'mail' }]);
      await pushLines(shop.node, tenant, { app: `app-of-${tenant}` }, [`line of ${tenant}`]);
    }
    await visit(shop.base, async (page) => {
      await page.goto(address('graph', { tenant: 'team-a', 'g0.expr': 'queue_length', 'g0.tab': 'table' }));
      await button(page, 'Tenant team-a').click();
      await page.getByLabel('Include team-b').check();
      await looksRight(page, 'tenants');
      await page.keyboard.press('Escape');
      await sees(page, '__tenant_id__="team-a"');
      await sees(page, '__tenant_id__="team-b"');

      await link(page, 'Home').click();
      for (const name of ['app-of-team-a', 'app-of-team-b']) await link(card(page, 'Services'), name).waitFor();
      await link(page, 'Logs').click();
      await rows(page, 'Lines').filter({ hasText: 'line of team-a' }).click();
      await link(page, 'Context').click();
      await sees(rows(page, 'Lines of the stream'), 'line of team-a');
      await page.keyboard.press('Escape');
      await link(page, 'Live tail').click();
      await sees(page, 'Connected');
      await sees(rows(page, 'Lines'), 'line of team-a');
      await sees(rows(page, 'Lines'), 'line of team-b');
    });
  });
}
