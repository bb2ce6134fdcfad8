// Home, metrics, and the choices that all pages share.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { address, button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from './support/browser';
import { pushGauge, pushLines } from './support/data';
import { until } from './support/nodes';
import { proxied } from './support/proxy';
import { ALERT_EXPRESSION, type Shop } from './support/shop';

const P95 = 'histogram_quantile(0.95, sum by (le, job) (rate(http_server_request_duration_seconds_bucket[2m])))';

export function exploreTests(shop: Shop): void {
  it("leads in six clicks from home to a failing service, a trace, its slow span, its line and the pod's memory", () =>
    visit(shop.base, async (page) => {
      await page.goto('?tenant=demo');
      const payment = card(page, 'Services').getByRole('row').filter({ hasText: 'payment' });
      await payment.locator('.badge.bad').waitFor();
      await until('all four figures', async () =>
        /\/s\s+[\d.]+ %\s+[\d.]+ m?s\s+[\d.]+ \w*B/.test(await payment.innerText()),
      );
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
      await link(span, 'Lines of the pod').waitFor();
      await looksRight(page, 'trace');

      await link(span, 'Lines of the trace').click();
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

  it('completes PromQL, and underlines a typo in each language', () =>
    visit(
      shop.base,
      async (page) => {
        await page.goto('query?tenant=demo');
        await page.getByLabel('PromQL query').pressSequentially('container_mem');
        await page.getByRole('option', { name: /container_memory_working_set_bytes/ }).click();
        await page.keyboard.press('Enter');
        await seesCurve(page);
        assert.equal(parameter(page, 'g0.expr'), 'container_memory_working_set_bytes');

        const typos = [
          ['Metrics', 'PromQL', 'sum(raet(up[5m]))', 'raet'],
          ['Logs', 'LogQL', 'sum(raet({app="a"}[5m]))', 'raet'],
          ['Traces', 'TraceQL', '{ statsu = error }', 'statsu'],
        ] as const;
        for (const [name, language, query, typo] of typos) {
          await link(page.getByRole('navigation', { name: 'Pages' }), name).click();
          if (language === 'TraceQL') await link(page, language).click();
          await page.getByLabel(`${language} query`).fill(query);
          await page.locator('.cm-lintRange-error').first().waitFor();
          await button(page, 'Run').click();
          await sees(page.getByRole('alert'), 'parse error');
          await until(
            `a mark at ${typo}`,
            async () => (await page.locator('.cm-lintRange-error').allInnerTexts()).join('') === typo,
          );
        }
        await looksRight(page, 'typo');
      },
      { failures: /status of 400/ },
    ));

  it('shows several queries of one address, stacked or as a table, and one series alone', () =>
    visit(shop.base, async (page) => {
      const memory = 'sum by (job) (container_memory_working_set_bytes)';
      await page.goto(
        address('graph', { tenant: 'demo', 'g0.expr': memory, 'g0.stacked': '1', 'g1.expr': '6 * 7', 'g1.tab': '1' }),
      );
      await seesCurve(card(page, 'Query 1'), 100);
      assert.ok(await card(page, 'Query 1').getByLabel('Stacked').isChecked());
      await card(page, 'Query 2').getByRole('cell', { name: '42' }).waitFor();
      await looksRight(page, 'stacked');
      await link(page, '{job="payment"}').click();
      await page.getByRole('figure', { name: 'Graph: 1 series' }).waitFor();
      await link(page, 'Remove').click();
      await card(page, 'Query 2').waitFor({ state: 'detached' });
    }));

  it('leads from an exemplar to its trace', () =>
    visit(shop.base, async (page) => {
      await page.goto(address('graph', { tenant: 'demo', 'g0.expr': P95, 'g0.tab': '0', 'g0.range_input': '1h' }));
      await button(page, 'Last 1h').waitFor();
      await page.getByLabel('Exemplars').check();
      await page.locator('.mark').first().dispatchEvent('click');
      await sees(page, 'Chosen exemplar');
      await link(card(page, 'Exemplars'), 'Metrics of the pod').waitFor();
      const marksOutsideHalf = (chart: HTMLElement) => {
        chart.style.width = '50%';
        const marks = [...chart.querySelectorAll<HTMLElement>('.mark')];
        const outside = marks.filter((mark) => mark.offsetLeft > chart.clientWidth);
        chart.style.width = '';
        return outside.length;
      };
      assert.equal(await page.locator('.chart:has(.mark)').first().evaluate(marksOutsideHalf), 0);
      await looksRight(page, 'metrics');
      await link(card(page, 'Exemplars'), 'Trace').click();
      await rows(page, 'Spans').first().waitFor();
    }));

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
      await link(page, 'Lines around').click();
      await sees(rows(page, 'Lines of the stream'), 'line of team-a');
      await page.keyboard.press('Escape');
      await link(page, 'Live tail').click();
      await sees(page, 'Connected');
      await sees(rows(page, 'Lines'), 'line of team-a');
      await sees(rows(page, 'Lines'), 'line of team-b');
    });
  });
}
