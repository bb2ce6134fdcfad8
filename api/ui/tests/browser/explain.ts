// Explain: the ways to it, its findings, and its answers without findings.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { address, button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from './support/browser';
import { nsAgo, pushLines } from './support/data';
import { trine, until } from './support/nodes';
import { ALERT_EXPRESSION, type Shop } from './support/shop';

const MARKUP = '<img/src=x/onerror=alert(document.domain)>';

/** Drags over the last part of a graph. */
async function drag(page: Page, graph: Locator): Promise<void> {
  await seesCurve(graph);
  await graph.scrollIntoViewIfNeeded();
  const { x = 0, y = 0, width = 0 } = (await graph.locator('.u-over').boundingBox()) ?? {};
  await page.mouse.move(x + 0.3 * width, y + 40);
  await page.mouse.down();
  await page.mouse.move(x + width - 1, y + 40, { steps: 3 });
  await page.mouse.up();
}

const answered = (page: Page) => link(page, 'Link with fixed times').waitFor();

async function plant({ node }: Shop) {
  const flags = '--once --tenant drill --incident leak --seed 2'.split(' ');
  const { stdout } = await trine('demo', '--url', node.url, ...flags);
  const [, pod = '', from = '', to = ''] = /"(.+?)".*--start (\S+) --end (\S+)/s.exec(stdout) ?? [];
  assert.ok(pod, stdout);
  return { pod, view: { tenant: 'drill', from, to } };
}

export function explainTests(shop: Shop): void {
  let planted: ReturnType<typeof plant> | undefined;
  const incident = () => (planted ??= plant(shop));

  it('explains an alert since its start, and fixes the times for a link', () =>
    visit(shop.base, async (page) => {
      await page.goto('alerts?tenant=default');
      await link(card(page, 'Alert TargetDown').getByRole('listitem'), 'Explain').click();
      await button(page, 'Since the alert began').waitFor();
      await link(page, 'severity=page ×').click();
      await answered(page);
      await looksRight(page, 'explain-alert');
      await link(page, 'Link with fixed times').click();
      assert.match(
        decodeURIComponent(page.url()),
        /alert=TargetDown&label=instance=[\d.:]+&label=job=shop&from=2.*&to=2/,
      );
    }));

  it('leads by the keyboard from a service to its leaking pod', () =>
    visit(shop.base, async (page) => {
      const { pod, view } = await incident();
      await page.goto(address('ui/service', { ...view, service: 'frontend' }));
      await seesCurve(page);
      await page.keyboard.press('e');
      await sees(card(page, 'Finding 1').getByRole('heading'), pod);
      await seesCurve(card(page, 'Finding 1'));
      const paths = page.getByRole('figure', { name: 'Paths from the subject to the suspects' });
      assert.equal(await paths.getByRole('link').first().innerText(), 'frontend');
      await sees(card(page, 'Suspect 1'), pod.replace(/-\w+-\w+$/, ''));
      await card(page, 'Finding 1').getByText('Counts and their queries').click();
      await looksRight(page, 'explain');
      await card(page, 'Finding 1').getByTitle('Show the spans').click();
      await card(page, 'Traces').getByRole('link').first().waitFor();
    }));

  it('explains the range of a drag over a graph of each signal', () =>
    visit(shop.base, async (page) => {
      for (const [path, name, kind, query, graph] of [
        ['graph', 'g0.expr', 'promql', 'container_memory_working_set_bytes', /^Graph/],
        ['ui/logs', 'q', 'logql', '{service_name="payment"}', /^Volume/],
        ['ui/traces', 'q', 'traceql', '{ status = error }', /^Durations/],
      ] as const) {
        await page.goto(address(path, { ...(await incident()).view, [name]: query }));
        await drag(page, page.getByRole('figure', { name: graph }));
        const offer = page.getByRole('link', { name: 'Explain this range' });
        await offer.waitFor();
        if (kind === 'traceql') await looksRight(page, 'explain-drag');
        const times = [parameter(page, 'from'), parameter(page, 'to')];
        await offer.click();
        await answered(page);
        assert.deepEqual(
          [kind, 'from', 'to'].map((one) => parameter(page, one)),
          [query, ...times],
        );
      }
    }));

  it('is reached from the links in a notification and in a panel of Grafana', async () => {
    const alert = await until('an alert', () => shop.alerts.find(({ labels }) => labels.alertname === 'TargetDown'));
    const { pathname, search } = new URL(alert.generatorURL, shop.base);
    const { panels } = JSON.parse(readFileSync('deploy/grafana/provisioning/dashboards/trine/cluster.json', 'utf8'));
    const values: Record<string, unknown> = { 'ui:raw': shop.base, __from: Date.now() - 60_000, __to: Date.now() };
    await visit(shop.base, async (page) => {
      await page.goto(pathname + search);
      await link(page.getByRole('main'), 'Explain').click();
      await answered(page);
      assert.deepEqual([parameter(page, 'promql'), parameter(page, 'tenant')], [ALERT_EXPRESSION, 'default']);
      await page.goto(String(panels[4].links[0].url).replace(/\$\{(.*?)\}/g, (_, name) => String(values[name])));
      await answered(page);
      await sees(card(page, 'Subject'), 'trine_api_facts_total');
    });
  });

  it('shows stored markup as text, and tells a quiet service from a missing one', async () => {
    const push = (service_name: string, line: string, length: number, agoMs: number) =>
      pushLines(shop.node, 'markup', { service_name }, Array(length).fill(line), nsAgo(agoMs));
    for (let minutes = 65; minutes > 0; minutes -= 10)
      for (const service of ['calm', MARKUP]) await push(service, 'the job is done', 30, minutes * 60_000);
    await push(MARKUP, `cannot render ${MARKUP} for the user`, 200, 60_000);
    await visit(shop.base, async (page) => {
      const choose = async (name: string) => {
        await page.getByLabel('Name', { exact: true }).fill(name);
        await button(page, 'Explain').click();
      };
      await page.goto('ui/explain?tenant=markup');
      await choose('calm');
      await card(page, 'Nothing stands out').waitFor();
      await choose('clam');
      await sees(page, 'The subject has no data.');
      await choose(MARKUP);
      await sees(card(page, 'Finding 1').getByRole('heading'), '<img');
      assert.equal(await page.locator('main img').count(), 0);
      await sees(card(page, 'Suspect 1'), '<img');
      await page.getByTitle('Show the logs').first().click();
      await sees(rows(page, 'Lines').first(), 'cannot render');
      await page.goBack();
      await page.getByLabel('Baseline').selectOption('1d');
      await until('the baseline of the day before', async () => {
        const [range = '', baseline] = await page.locator('p.dim > strong').allInnerTexts();
        return range.slice(11, 19) === baseline?.slice(11, 19) && range !== baseline;
      });
    });
  });

  it('says when an answer is incomplete', () =>
    visit(shop.base, async (page) => {
      const times = { start_ms: 2000, end_ms: 3000, baseline_start_ms: 1000, baseline_end_ms: 2000 };
      const unfinished = [{ probe: 'fields', reason: 'out of time' }];
      const json = { ...times, services: [], signals: [], findings: [], left_out: 0, unfinished };
      await page.route(/trine\/v1\/explain/, (route) => route.fulfill({ json }));
      await page.goto('ui/explain?tenant=demo&service=cart');
      await sees(page, 'The probe “fields” did not finish: out of time');
      await sees(page, 'the answer is incomplete');
    }));
}
