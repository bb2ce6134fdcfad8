// The page of metrics.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { address, button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from './support/browser';
import { numbered, pushGauge, pushHistograms } from './support/data';
import { download } from './support/download';
import { until } from './support/nodes';
import type { Shop } from './support/shop';

const MEMORY = 'container_memory_working_set_bytes';
const P95 = 'histogram_quantile(0.95, sum by (le, job) (rate(http_server_request_duration_seconds_bucket[2m])))';

export function metricsTests(shop: Shop): void {
  it('leads from the cards to a split and filtered graph without typing, and remembers its queries', () =>
    visit(shop.base, async (page) => {
      await page.goto('graph?tenant=demo');
      await seesCurve(card(page, MEMORY), 100);
      await sees(card(page, MEMORY), 'gauge');
      await looksRight(page, 'catalog');
      await link(page, MEMORY).click();
      await link(page, 'By job').click();
      await link(page, 'Only job payment').click();
      await page.getByLabel('Split by').selectOption('pod');
      await page.getByRole('figure', { name: 'Graph: 2 series' }).waitFor();
      const query = `sum by (pod) (${MEMORY}{job="payment"})`;
      assert.equal(parameter(page, 'g0.expr'), query);
      await sees(page.getByRole('table'), /^[\d.]+ MiB$/);
      await looksRight(page, 'split');

      await link(page, 'Remove job="payment"').click();
      await button(page, 'Add filter').click();
      await page.getByLabel('Label', { exact: true }).selectOption('job');
      await page.getByLabel('Value', { exact: true }).selectOption('checkout');
      await looksRight(page, 'add-filter');
      await button(page, 'Exclude').click();
      await page.getByLabel('Function').selectOption('max');
      await sees(page.getByLabel('PromQL query'), `max by (pod) (${MEMORY}{job!="checkout"})`);

      await page.reload();
      await button(page, 'History').click();
      await looksRight(page, 'history');
      await link(page.getByRole('dialog'), query).click();
      await button(page, 'Alert on this query').click();
      assert.equal(parameter(page, 'q'), query);
    }));

  it('loads a preview only when its card is in sight', async () => {
    await Promise.all([...numbered('a', 20), 'last'].map((name) => pushGauge(shop.node, 'cards', name, [{}], 5)));
    await visit(shop.base, async (page) => {
      const queries: (string | null)[] = [];
      page.on('request', (request) => queries.push(new URL(request.url()).searchParams.get('query')));
      await page.goto('graph?tenant=cards');
      await seesCurve(page);
      assert.ok(!queries.includes('avg(last)'));
      await card(page, 'last').scrollIntoViewIfNeeded();
      await seesCurve(card(page, 'last'));
      assert.ok(queries.includes('avg(last)'));
    });
  });

  it('draws heat maps of a classic and a native histogram', async () => {
    await pushHistograms(shop.node, 'heat', 'job_seconds', 'wait_seconds');
    await visit(shop.base, async (page) => {
      await page.goto('graph?tenant=heat&type=histogram');
      for (const [name, help] of [
        ['job_seconds_bucket', 'Time of a job.'],
        ['wait_seconds', 'Time in the queue.'],
      ] as const) {
        await page.getByLabel('Filter metrics').fill(help);
        await sees(card(page, name), help);
        await sees(page, /^1 metric$/);
        await link(page, name).click();
        await sees(page.getByRole('table'), /^3\.\d+ s$/);
        await link(page, 'Heat map').click();
        const map = page.getByRole('figure', { name: /^Heat map/ });
        await map.press('ArrowUp');
        await sees(map, /2 s to 4 s\s*1\/s/);
        await map.press('ArrowDown');
        await sees(map, /1 s to 2 s\s*3\/s/);
        await link(page, 'All metrics').click();
      }
      await page.goto(address('graph', { tenant: 'demo', 'g0.expr': P95, 'g0.display_mode': 'heatmap' }));
      await seesCurve(page, 100);
      await page.locator('.u-over').hover();
      await sees(page.locator('.tip'), /s to /);
      await looksRight(page, 'heatmap');
    });
  });

  it('downloads a graph and a table as CSV without formulas', async () => {
    await pushGauge(shop.node, 'sheet', 'cells', [{ a: '=1+2', b: '@SUM(1,2)' }]);
    await visit(shop.base, async (page) => {
      for (const tab of ['graph', 'table']) {
        await page.goto(address('graph', { tenant: 'sheet', 'g0.expr': '-cells', 'g0.tab': tab }));
        assert.match((await download(page, 'CSV')).text, /^time,a,b,value\n(\S+Z,'=1\+2,"'@SUM\(1,2\)",-1\n)+$/);
      }
    });
  });

  it("names the pods in the legends of a service's metrics", () =>
    visit(shop.base, async (page) => {
      await page.goto('ui/metrics?tenant=demo&service=payment');
      await card(page, MEMORY)
        .locator('.legend')
        .getByText(/payment-/)
        .nth(1)
        .waitFor();
      await looksRight(page, 'service-metrics');
    }));

  it('completes PromQL, and underlines a typo in each language', () =>
    visit(
      shop.base,
      async (page) => {
        await page.goto('query?tenant=demo');
        await page.getByLabel('PromQL query').pressSequentially('container_mem');
        await page
          .locator('.cm-tooltip-autocomplete')
          .getByRole('option', { name: /container_memory_working_set_bytes/ })
          .click();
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
}
