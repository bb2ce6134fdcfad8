// An incident from the first look to the handover, with a real Alertmanager and without typing a query.
import assert from 'node:assert/strict';
import { after, before, it } from 'node:test';
import type { Page } from 'playwright-core';
import { input, storeGroup } from './alerts';
import { type Alertmanager, startAlertmanager } from './support/alertmanager';
import { button, card, link, looksRight, rows, sees, seesCurve, visit } from './support/browser';
import { type Node, startNode, trine, until } from './support/nodes';
import { addressOf } from './support/proxy';

const POD = 'payment-7d9b8c6f54-x7l2m';
const ERROR = 'card authorization timed out: the process paused for garbage collection';
const MEMORY = 'container_memory_working_set_bytes';
const ALERT = 'PaymentLeaks';
const RUNBOOK = 'https://runbooks.example/leak';
const COMMENT = 'The rollback is under way';

/** Makes the node ask for tokens, and returns those of two users. */
async function requireTokens(node: Node): Promise<{ onCall: string; reader: string }> {
  const create = async (name: string, scopes: string[], tenants?: string[]) =>
    (await node.admin<{ token: string }>('tokens', { name, scopes, tenants })).token;
  const onCall = await create('on-call', ['read', 'rules'], ['demo']);
  const reader = await create('reader', ['read'], ['demo']);
  await create('operator', ['admin']);
  await node.set({ 'access.mode': 'required' });
  await until('the node to ask for tokens', async () => (await fetch(`${node.url}/api/v1/labels`)).status === 401);
  return { onCall, reader };
}

async function signIn(page: Page, url: string, token: string): Promise<void> {
  await page.goto(url);
  await page.getByLabel('Token').fill(token);
  await button(page, 'Sign in').click();
}

async function findFailingPod(page: Page): Promise<void> {
  await link(
    card(page, 'Services')
      .getByRole('row')
      .filter({ has: page.locator('.badge.bad') }),
    'payment',
  ).click();
  await sees(card(page, 'Errors'), ERROR);
  const failing = card(page, 'Pods')
    .getByRole('row')
    .filter({ has: page.locator('.badge') });
  await sees(failing, POD);
  assert.equal(await failing.count(), 1);
  await link(failing, 'Logs').click();
}

async function readWholeError(page: Page): Promise<void> {
  const line = rows(page, 'Lines').filter({ hasText: ERROR }).first();
  const isCut = (row: HTMLElement) =>
    [row, ...row.querySelectorAll('.text')].some(
      (box) => box.scrollWidth > box.clientWidth + 1 || box.scrollHeight > box.clientHeight + 1,
    );
  assert.equal(await line.evaluate(isCut), false);
  await line.click();
  await sees(page.getByRole('complementary', { name: 'Details of the line' }), ERROR);
}

async function writeAlertFromGraph(page: Page): Promise<void> {
  await link(page, 'Metrics of the pod').click();
  await link(card(page, MEMORY), MEMORY).click();
  await seesCurve(card(page, 'Query 1'), 100);
  await button(page, 'Alert on this query').click();
  await input(page, 'Name').fill(ALERT);
  await input(page, 'Threshold').fill('250 MiB');
  await sees(card(page, 'Preview'), '> 262144000');
  const reading = card(page, 'Rule in words');
  await sees(
    reading,
    /^Fires when container_memory\w+\{.*\} is above 250 MiB for 5 min, with one alert for each series\.$/,
  );
  await sees(reading, /^At the end of the range: [\d.]+ MiB, which (meets|does not meet) the condition\.$/);
  // The range has three leaks. Each one ends with a restart before the default `for` is over.
  await sees(page, 'would only have been pending');
  await input(page, 'For').fill('0s');
  await input(page, 'Interval').fill('10s');
  await sees(page, 'would have fired 3 times');
  await input(page, 'Summary').fill('{{ $labels.pod }} leaks memory');
  await input(page, 'Runbook URL').fill(RUNBOOK);
  await button(page, 'Add label').click();
  await input(page, 'Name of label 1').fill('team');
  await input(page, 'Value of label 1').fill('payments');
  await seesCurve(card(page, 'Preview'), 100);
  await looksRight(page, 'rule-new');
  await button(page, 'Save rule').click();
}

async function receiveNotification({ notified }: Alertmanager): Promise<void> {
  const { labels, annotations } = await until('the webhook', () =>
    notified.find((one) => one.labels.alertname === ALERT),
  );
  assert.deepEqual([labels.pod, labels.severity, labels.team, labels.tenant], [POD, 'warning', 'payments', 'demo']);
  assert.deepEqual(annotations, { summary: `${POD} leaks memory`, runbook_url: RUNBOOK });
}

async function silence(page: Page, alertmanager: Alertmanager): Promise<void> {
  await button(card(page, `Alert ${ALERT}`), 'Silence').click();
  await input(page, 'Comment').fill(COMMENT);
  await button(page, 'Create silence').click();
  await sees(page, /^silenced$/);
  const [created] = await alertmanager.silences();
  assert.deepEqual(
    [created?.comment, created?.createdBy, created?.status.state],
    [COMMENT, 'on-call, tenant demo', 'active'],
  );
  const silenced = (await alertmanager.alerts()).filter(({ status }) => status.silencedBy.length > 0);
  assert.deepEqual(
    silenced.map(({ labels }) => labels.alertname),
    [ALERT],
  );
  await sees(card(page, 'History'), 'firing');
  await looksRight(page, 'alert');
}

async function saveView(page: Page): Promise<string> {
  await button(page, 'Save view').click();
  await input(page, 'Name').fill('Leak in payment');
  await button(page, 'Save').click();
  return page.getByLabel('Address', { exact: true }).inputValue();
}

async function readHandover(page: Page): Promise<void> {
  await sees(page, COMMENT);
  await link(page, RUNBOOK).waitFor();
  await seesCurve(card(page, 'Graph'), 100);
  assert.equal(await link(page, 'Edit or delete').count(), 0);
  await link(page, 'Show silences').click();
  await card(page, `Silence ${COMMENT}`).waitFor();
  await sees(page, 'sign in with a token that has the scope rules');
  assert.equal(await button(page, /^(Expire|New silence)$/).count(), 0);
  await link(page, 'Home').click();
  await sees(card(page, 'Firing alerts'), new RegExp(`silenced\\s*${ALERT}`));
  await looksRight(page, 'home-firing');
}

export function onCallTests(): void {
  let alertmanager: Alertmanager;
  before(async () => {
    alertmanager = await startAlertmanager();
  });
  after(() => alertmanager.stop());

  it('finds the failing pod, writes an alert, is notified, silences it, and shares the view', async (test) => {
    const node = await startNode(['cluster.shards=2', `prometheus.alertmanagers=["${alertmanager.url}"]`]);
    test.after(() => node.kill());
    await trine('demo', '--url', node.url, '--once');
    const tokens = await requireTokens(node);
    const base = addressOf(node);
    const view = { shared: '', shown: '' };
    const onCall = async (page: Page) => {
      await signIn(page, '', tokens.onCall);
      await findFailingPod(page);
      await readWholeError(page);
      await writeAlertFromGraph(page);
      await receiveNotification(alertmanager);
      await silence(page, alertmanager);
      view.shown = page.url();
      view.shared = await saveView(page);
    };
    // A node that still works on two previews refuses a third one, which the form repeats.
    await visit(base, onCall, { failures: /status of (40[14]|503)/ });
    const reader = async (page: Page) => {
      await signIn(page, view.shared, tokens.reader);
      await page.waitForURL((url) => url.href.startsWith(view.shown));
      await readHandover(page);
    };
    await visit(base, reader, { failures: /status of 401/ });
  });

  it('says that alerts go nowhere without an Alertmanager, and what to do', async (test) => {
    const node = await startNode(['cluster.shards=1']);
    test.after(() => node.kill());
    await storeGroup(node, 'default', 'alerts', { name: 'always', rules: [{ alert: 'Always', expr: 'vector(1)' }] });
    await visit(addressOf(node), async (page) => {
      for (const path of ['alerts', 'rules', 'ui/rule', 'ui/silences', '']) {
        await page.goto(`${path}?tenant=default`);
        await sees(page.getByRole('status'), /alerts go nowhere.*prometheus\.alertmanagers/i);
      }
      await link(card(page, 'Firing alerts'), 'Always').click();
      await sees(page, /alerts go nowhere/i);
      await sees(card(page, 'Alert Always'), 'value 1');
      assert.equal(await button(page, 'Silence').count(), 0);
      await looksRight(page, 'alerts-nowhere');
    });
  });
}
