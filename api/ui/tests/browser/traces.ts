// The pages of traces.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { incidentTests } from './incident';
import { address, button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from './support/browser';
import { nsAgo, pushGauge, pushLargeTrace, pushLines, pushTrace } from './support/data';
import { cellsOf, numberOf } from './support/figures';
import { until } from './support/nodes';
import type { Shop } from './support/shop';

/** Sets the max range of graphs. A node applies it within a second, so this waits for the status of a graph of two days. */
async function limitGraphs(shop: Shop, max: string, status: number): Promise<void> {
  await shop.node.set({ 'traces.max_metrics_duration': max });
  const graph = new URL('api/metrics/query_range?since=48h&q={}|rate()', shop.base);
  await until(`the limit ${max}`, async () => (await fetch(graph)).status === status);
}

export function tracesTests(shop: Shop): void {
  incidentTests(shop);

  it('lists the traces of a cell of the heat map, and still searches a range that is too long for it', () =>
    visit(
      shop.base,
      async (page) => {
        await page.goto('ui/traces?tenant=demo');
        await seesCurve(card(page, 'Span rate'), 100);
        await seesCurve(card(page, 'Durations'), 100);
        await card(page, 'Durations').getByRole('figure').press('ArrowUp');
        await sees(card(page, 'Durations'), '2.15 s to 4.29 s');
        await page.keyboard.press('Enter');
        await link(page, 'Show all').waitFor();
        await page.reload();
        await sees(page, 'Only traces with a span of 2.15 s to 4.29 s');
        const durations = (await cellsOf(card(page, 'Traces'))).map((cells) => numberOf(cells.at(-1)));
        assert.ok(durations.length > 0 && durations.length < 25 && Math.min(...durations) > 2.14, String(durations));
        await looksRight(page, 'durations');
        await link(page, 'Show all').click();
        await sees(page, 'Newest 50 traces');

        await limitGraphs(shop, '1d', 400);
        await page.goto('ui/traces?tenant=demo&from=now-2d&cell=x&show=groups&by=a,b');
        for (const text of ['This search has no graphs', 'parameter “cell”', 'parameter “by”']) await sees(page, text);
        await link(page, 'List').click();
        await sees(page, 'Newest 50 traces');
        await limitGraphs(shop, 'off', 200);
      },
      { failures: /status of 400/ },
    ));

  it('finds traces by form and by TraceQL, and draws the service graph', () =>
    visit(shop.base, async (page) => {
      const found = card(page, 'Traces').locator('tbody tr');
      await page.goto('ui/traces?tenant=demo');
      await page.getByLabel('Service').selectOption('payment');
      await page.getByLabel('Status').selectOption('error');
      await page.getByLabel('Min duration').fill('100ms');
      await button(page, 'Search').click();
      await until('only failed traces', async () => {
        const texts = await found.allInnerTexts();
        return texts.length > 0 && texts.every((text) => /\d errors?/.test(text));
      });
      await looksRight(page, 'traces');
      await link(page, 'TraceQL').click();
      await sees(
        page.getByLabel('TraceQL query'),
        '{ resource.service.name = "payment" && status = error && duration >= 100ms }',
      );
      await found.first().waitFor();

      await page.getByLabel('TraceQL query').fill('{ status = error } | rate() by (resource.service.name)');
      await button(page, 'Run').click();
      await seesCurve(page);

      await link(page, 'Service graph').click();
      await page
        .getByRole('row', { name: /^frontend \w+/ })
        .first()
        .waitFor();
      await looksRight(page, 'service-graph');
      await page.locator('.service-graph a', { hasText: 'frontend' }).click();
      await card(page, 'Rate').waitFor();
      assert.equal(parameter(page, 'service'), 'frontend');
    }));

  it('draws the service graph from traces that are too old for metrics, and opens a trace by its id', async () => {
    const id = 'a9'.repeat(16);
    const span = { name: 'call', startMs: -600_000, endMs: -599_000 };
    await pushTrace(shop.node, 'old', id, { 'service.name': 'caller' }, [{ ...span, id: 1 }]);
    await pushTrace(shop.node, 'old', id, { 'service.name': 'callee' }, [{ ...span, id: 2, parent: 1 }]);
    await visit(shop.base, async (page) => {
      await page.goto('ui/traces?tenant=old&tab=graph');
      await sees(page, 'the arrows come from the latest 1 trace');
      await page.getByRole('row', { name: 'caller callee 1 0 %' }).waitFor();
      await link(page, 'TraceQL').click();
      await page.getByLabel('TraceQL query').fill(id);
      await button(page, 'Run').click();
      await sees(page, '2 services');
    });
  });

  it('draws a trace of 10,000 spans, folds it and finds spans in it', async () => {
    const id = 'b1'.repeat(16);
    await pushLargeTrace(shop.node, 'large', id, 10_000);
    await visit(shop.base, async (page) => {
      await page.goto(`ui/trace/${id}?tenant=large`);
      await sees(page, '10,000 spans');
      assert.ok((await rows(page, 'Spans').count()) < 100);
      await page.getByRole('listbox').press('End');
      await page.locator('[aria-posinset="10000"][aria-selected=true]').waitFor();
      await page.keyboard.press('Home');
      await page.locator('[aria-posinset="1"][aria-selected=true]').waitFor();
      await page.keyboard.press('ArrowLeft');
      await until('one row', async () => (await rows(page, 'Spans').count()) === 1);
      await page.getByLabel('Find spans').fill('step 7');
      await page.locator('[aria-setsize="500"]').first().waitFor();
    });
  });

  it("links a span, pod logs with Promtail's labels and the id in their text, and the pod's metrics", async () => {
    const id = 'c2'.repeat(16);
    const resource = { 'service.name': 'mail', 'k8s.pod.name': 'mail-0', 'k8s.namespace.name': 'office' };
    await pushTrace(shop.node, 'pods', id, resource, [{ id: 1, name: 'send', startMs: 0, endMs: 80 }]);
    const stream = (pod: string) => ({ job: 'office/mail', pod, namespace: 'office' });
    await pushLines(shop.node, 'pods', stream('mail-0'), [`sent traceID=${id}`, 'queue is empty'], nsAgo(20_000));
    await pushLines(shop.node, 'pods', stream('mail-1'), ['another pod'], nsAgo(20_000));
    await pushGauge(shop.node, 'pods', 'queue_length', [stream('mail-0')], 3);
    await visit(shop.base, async (page) => {
      const lines = () => rows(page, 'Lines').locator('.text').allInnerTexts();
      await page.goto(address(`ui/trace/${id}`, { tenant: 'pods', span: '0000000000000001' }));
      await link(page, 'Logs of the trace').click();
      await rows(page, 'Lines').click();
      assert.deepEqual(await lines(), [`sent traceID=${id}`]);
      await link(page, 'Trace').click();
      await rows(page, 'Spans').click();
      await link(page, 'Logs of the pod').click();
      await rows(page, 'Lines').first().click();
      assert.deepEqual(await lines(), [`sent traceID=${id}`, 'queue is empty']);
      await link(page, 'Metrics of the service').click();
      await seesCurve(card(page, 'queue_length'));
    });
  });
}
