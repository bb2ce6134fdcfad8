// A newcomer starts `trine dev` and opens its address.
import assert from 'node:assert/strict';
import { after, before, it } from 'node:test';
import { button, card, link, looksRight, sees, seesCurve, visit } from './support/browser';
import { nsAgo, post } from './support/data';
import { nodeExporter, scraped } from './support/fleet';
import { devNode, type Node, run, until } from './support/nodes';
import { addressOf } from './support/proxy';
import { remoteWrite } from './support/remote-write';

export function firstMinuteTests(): void {
  let node: Node;
  before(async () => {
    node = await devNode(1).ready();
  });
  after(() => node.kill());

  it('shows its own curves, then refused data, then the line of one copied command', async () => {
    const base = addressOf(node);
    await visit(base, async (page) => {
      await page.goto('');
      await sees(page, "These are the cluster's own figures.");
      await seesCurve(card(page, 'Memory'), 100);
      await looksRight(page, 'first-minute');

      const send = card(page, 'Send data');
      await link(send, 'Prometheus').click();
      await sees(send, `url: "${base}/api/v1/write"`);
      await link(send, 'OpenTelemetry').click();
      await sees(send, "OTEL_EXPORTER_OTLP_HEADERS='X-Scope-OrgID=default'");

      const tomorrow = [{ stream: { app: 'early' }, values: [[String(nsAgo(-86_400_000)), 'too early']] }];
      assert.equal((await post(node, 'default', 'loki/api/v1/push', { streams: tomorrow })).status, 400);
      await page.getByText('Trine refused data for 1 other tenant').click();
      await link(page.getByRole('group'), 'default').click();
      await sees(page, 'Trine refused data for the tenant default.');
      await sees(page, '1 line: too far in future');
      await page.goBack();

      await link(send, 'curl').click();
      await button(send, 'Copy').click();
      await button(send, 'Copied').waitFor();
      await run('sh', ['-c', await page.evaluate(() => navigator.clipboard.readText())]);
      await sees(page, 'First data has arrived in the tenant default.');
      await sees(card(page, 'Latest logs'), 'My first line');
      // This service has a line and no span.
      await link(card(page, 'Services'), 'hello').waitFor();
      await looksRight(page, 'first-line');

      await link(page, 'Home').click();
      await send.waitFor({ state: 'detached' });
      await link(page, 'Send data and addresses').click();
      await sees(card(page, 'Addresses'), `${base}/api/v1/write`);
    });
  });

  it('shows targets and hosts on Home to a token that reads only one tenant', async () => {
    const timing = { endMs: Date.now(), intervalS: 15, lengthS: 300 };
    const host = { name: 'web-1', cpu: 0.25, memory: 0.5, disk: 0.75, received: 1000 };
    await remoteWrite(node, 'team', [
      ...nodeExporter(timing, { job: 'node', instance: 'web-1:9100' }, host),
      scraped(timing, { job: 'mysql', instance: 'db-1:9104' })('up', {}, 0),
    ]);
    const reader = { name: 'reader', scopes: ['read'], tenants: ['team'] };
    const { token } = await node.admin<{ token: string }>('tokens', reader);
    await node.admin('tokens', { name: 'operator', scopes: ['admin'] });
    await node.set({ 'access.mode': 'required' });
    await until('the node to ask for tokens', async () => (await fetch(`${node.url}/api/v1/labels`)).status === 401);
    await visit(
      addressOf(node),
      async (page) => {
        await page.goto('');
        await page.getByLabel('Token').fill(token);
        await button(page, 'Sign in').click();
        await sees(card(page, 'Targets that are down'), 'db-1:9104');
        for (const text of ['web-1', '25 %', '50 %', '75 %']) await sees(card(page, 'Hosts'), text);
        assert.deepEqual(await card(page, 'Jobs').locator('tbody a.strong').allInnerTexts(), ['mysql', 'node']);
        assert.equal(await page.getByRole('alert').count(), 0);
      },
      { failures: /status of 401/ },
    );
  });
}
