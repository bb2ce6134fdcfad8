// The ways from Home to the cause of an error, and to the reason for refused data.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from './support/browser';
import { nsAgo, numbered, post } from './support/data';
import { until } from './support/nodes';
import type { Shop } from './support/shop';

const POD = 'payment-7d9b8c6f54-x7l2m';
const ERROR = 'card authorization timed out: the process paused for garbage collection';

const pair = (key: string, stringValue: string) => ({ key, value: { stringValue } });

/** Sends one failed request of the service `jobs` for each name. Only its exception has the text. */
async function pushFailures(shop: Shop, tenant: string, names: string[], text: string): Promise<void> {
  // Older spans make no span metrics.
  const startNs = nsAgo(300_000);
  const spans = names.map((name, index) => ({
    traceId: String(index + 1).padStart(32, 'f'),
    spanId: 'ab'.repeat(8),
    name,
    kind: 2,
    startTimeUnixNano: String(startNs),
    endTimeUnixNano: String(startNs + 100_000_000n),
    status: { code: 2 },
    events: [{ name: 'exception', timeUnixNano: String(startNs), attributes: [pair('exception.message', text)] }],
  }));
  const resourceSpans = [{ resource: { attributes: [pair('service.name', 'jobs')] }, scopeSpans: [{ spans }] }];
  await until('stored spans', async () => (await post(shop.node, tenant, 'v1/traces', { resourceSpans })).ok);
}

export function incidentTests(shop: Shop): void {
  it('leads from a query to its partners in the other signals', () =>
    visit(shop.base, async (page) => {
      await page.goto(`ui/traces?tenant=demo&q=${encodeURIComponent('{ status = error }')}`);
      await link(page, 'Logs of these traces').click();
      await rows(page, 'Lines').first().waitFor();
      assert.match(parameter(page, 'q') ?? '', /__traceql__/);
      await page.goto(`ui/logs?tenant=demo&q=${encodeURIComponent('{service_name="payment"}')}`);
      await link(page, 'Traces of these lines').click();
      await page.locator('a[href*="ui/trace/"]').first().waitFor();
      await page.goBack();
      await link(page, 'Metrics of these pods').click();
      await page.locator('main canvas').first().waitFor();
      await page.goto('graph?tenant=demo&g0.expr=container_memory_working_set_bytes');
      await link(page, 'Logs of these pods').click();
      await rows(page, 'Lines').first().waitFor();
    }));

  it('leads by clicks from the graph on Home to the failing pod, its logs, its metrics and its whole error', () =>
    visit(shop.base, async (page) => {
      await page.goto('?tenant=demo');
      await card(page, 'Firing alerts').waitFor();
      await page.locator('.node.failing', { hasText: 'checkout' }).click();
      await card(page, 'Callees').locator('tbody a').first().click();
      await link(card(page, 'Errors'), ERROR).waitFor();
      const worst = card(page, 'Pods').locator('tbody tr').first();
      await link(worst, 'Logs').click();
      await rows(page, 'Lines').first().waitFor();
      assert.ok(parameter(page, 'q')?.includes(POD));
      await page.goBack();
      await link(worst, 'Metrics').click();
      await seesCurve(card(page, 'container_memory_working_set_bytes'));
      assert.deepEqual([parameter(page, 'pod'), parameter(page, 'namespace')], [POD, 'shop']);
      await page.goBack();
      await link(card(page, 'Callees'), 'postgresql').click();
      await card(page, 'Traces').getByRole('link').first().waitFor();
      await page.goBack();
      await link(card(page, 'Callers'), /%$/).click();
      await seesCurve(card(page, 'Durations'));
      await card(page, 'Traces').getByRole('link').first().click();

      const details = page.getByRole('complementary', { name: 'Details of the span' });
      await sees(details.getByRole('figure', { name: 'Exception' }), ERROR);
      await sees(details, POD);
      await link(page, '5 errors').click();
      await sees(details.getByRole('alert'), 'payment answered 500');
      await link(details, 'Close').click();
      await details.waitFor({ state: 'detached' });
      await link(page, '5 errors').click();
      await sees(details.getByRole('figure', { name: 'Exception' }), ERROR);
    }));

  it('opens the service graph on the failing service in a narrow window', () =>
    visit(
      shop.base,
      async (page) => {
        await page.goto('?tenant=demo');
        const { x = -1, width = 0 } = (await page.locator('.node.failing', { hasText: 'payment' }).boundingBox()) ?? {};
        assert.ok(x > 0 && x + width < 390, `the box begins at ${x}`);
      },
      { viewport: { width: 390, height: 800 } },
    ));

  it('shows the whole text of a long exception, finds its trace, and says when it leaves out groups', async () => {
    const text = `<b>"C:\\jobs" (1) } //\n${numbered('  at frame', 200).join('\n')}\nCaused by: disk full`;
    await pushFailures(shop, 'stack', ['run'], text);
    await pushFailures(shop, 'many', numbered('job', 2001), 'late');
    await visit(shop.base, async (page) => {
      await page.goto('ui/service?tenant=stack&service=jobs');
      await sees(card(page, 'p95'), '100 ms (max 100 ms)');
      await sees(card(page, 'Pods'), 'These spans name no pod.');
      await sees(card(page, 'Failed traces'), 'at frame 1');
      await page.getByText('Whole text').click();
      assert.equal(await card(page, 'Errors').locator('details p').innerText(), text);
      await link(card(page, 'Errors'), /^<b>/).click();
      assert.equal(await card(page, 'Stack trace').locator('pre').innerText(), text);
      await link(page, 'Show the traces').click();
      await sees(card(page, 'Traces'), /^1 trace$/);
      await link(page, 'Failed vs. good').click();
      await sees(page, 'The search has no good span to compare with.');

      await page.goto('ui/service?tenant=many&service=jobs');
      await sees(card(page, 'Operations'), 'The rarest are left out');
      await link(card(page, 'Errors'), '2,001').waitFor();
      await sees(card(page, 'Errors'), 'and at least 497 more');
    });
  });

  it('has a banner for refused data of the chosen tenant only, which stays closed', async () => {
    const streams = [{ stream: { app: 'early' }, values: [[String(nsAgo(-86_400_000)), 'too early']] }];
    for (const tenant of ['early-a', 'early-b'])
      assert.equal((await post(shop.node, tenant, 'loki/api/v1/push', { streams })).status, 400);
    await visit(shop.base, async (page) => {
      const banners = page.getByRole('status').filter({ hasText: 'Trine refused data' });
      const others = page.getByText(/refused data for \d+ other tenant/);
      await page.goto('?tenant=early-a');
      await sees(banners, 'early-a. 1 line: too far in future');
      await others.click();
      await link(page, 'early-b').waitFor();
      assert.equal(await banners.count(), 1);
      await looksRight(page, 'refusals');
      await button(banners, 'Close').click();
      await banners.waitFor({ state: 'detached' });
      await page.reload();
      await others.click();
      assert.equal(await banners.count(), 0);
      await link(page, 'early-b').click();
      await sees(banners, 'for the tenant early-b.');
    });
  });
}
