// Alerts, rules and silences.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Page } from 'playwright-core';
import type { StoredGroup } from '../../src/api/ruler';
import { address, button, card, link, looksRight, sees, seesCurve, visit } from './support/browser';
import { nsAgo, post, pushLines } from './support/data';
import { type Node, until } from './support/nodes';
import { ALERT_EXPRESSION, type Shop } from './support/shop';

const RULER = 'config/v1/rules';
const RUNBOOK = 'https://runbooks.example/disk';

export const input = (page: Page, name: string) => page.getByRole('textbox', { name, exact: true });

export async function storeGroup(node: Node, tenant: string, namespace: string, group: object): Promise<void> {
  const path = `${RULER}/${encodeURIComponent(namespace)}`;
  await until('the ruler to store a group', async () => (await post(node, tenant, path, group)).ok);
}

async function stored(node: Node, tenant: string, ruler = RULER): Promise<Record<string, StoredGroup[]>> {
  return (await fetch(`${node.url}/${ruler}?format=json`, { headers: { 'x-scope-orgid': tenant } })).json();
}

async function save(page: Page): Promise<void> {
  await button(page, 'Save rule').click();
  await button(page, 'Save rule').waitFor({ state: 'detached' });
}

export function alertsTests(shop: Shop): void {
  formTests(shop);
  silenceTests(shop);

  it('shows alerts and rules from a file, with their last errors', () =>
    visit(shop.base, async (page) => {
      await page.goto('alerts');
      await sees(card(page, 'Alert TargetDown'), /127\.0\.0\.1:\d+ is <b>down<\/b>/);
      await sees(card(page, 'Alert NeverFires'), 'inactive');

      await page.goto('rules');
      await sees(page.getByRole('row').filter({ hasText: 'shop:clash' }), 'same labelset');
      await sees(card(page, 'Group shop'), 'cannot be changed here');
      assert.equal(await link(page, 'Edit or delete').count(), 0);
      await looksRight(page, 'rules');
      await link(page, ALERT_EXPRESSION).click();
      await sees(page.getByLabel('PromQL query'), ALERT_EXPRESSION);
    }));
}

function formTests(shop: Shop): void {
  it('writes an alert on a log query, with the backtest as its preview', async () => {
    await pushLines(shop.node, 'mail', { app: 'mailer' }, ['bounced 1', 'bounced 2', 'bounced 3'], nsAgo(900_000));
    await pushLines(shop.node, 'mail', { app: 'mailer' }, ['bounced 4', 'sent 5'], nsAgo(70_000));
    await visit(
      shop.base,
      async (page) => {
        await page.goto(address('ui/logs', { tenant: 'mail', q: '{app="mailer"} |= "bounced"' }));
        await button(page, 'Alert on this query').click();
        await sees(page, 'would have fired 2 times.');
        await input(page, 'Threshold').fill('2');
        await sees(page, 'would have fired 1 time.');
        await page.getByRole('row', { name: /5 min service_name= ?mailer/ }).waitFor();

        await input(page, 'Threshold').fill('0');
        await input(page, 'Name').fill('MailBounces');
        await input(page, 'Summary').fill('{{ $value bounced');
        await button(page, 'Save rule').click();
        await sees(page.getByRole('alert'), 'summary');
        await input(page, 'Summary').fill('{{ $value }} bounced');
        await save(page);
        await sees(card(page, 'Alert MailBounces'), '1 bounced');
        await seesCurve(card(page, 'Graph'));
        await sees(card(page, 'Graph'), 'Threshold');
        await card(page, 'History')
          .getByRole('row', { name: /firing 1 service_name= ?mailer/ })
          .waitFor();
        const rule = {
          alert: 'MailBounces',
          expr: 'sum by (service_name) (count_over_time({app="mailer"} |= "bounced" [5m])) > 0',
          labels: { severity: 'warning' },
          annotations: { summary: '{{ $value }} bounced' },
        };
        assert.deepEqual(await stored(shop.node, 'mail', 'loki/api/v1/rules'), {
          alerts: [{ name: 'MailBounces', interval: '1m', rules: [rule] }],
        });
      },
      { failures: /status of 40[04]/ },
    );
  });

  it('edits, adds, moves and deletes rules, and keeps the rest of their group', async () => {
    const namespace = 'team/a b';
    const recording = { record: 'queue:length', expr: 'vector(1)', labels: { severity: 'none' } };
    const warning = { alert: 'Long', expr: 'queue:length > 5' };
    const critical = {
      alert: 'Long',
      expr: 'queue:length\n  > 10 # measured\n',
      for: '5m',
      keep_firing_for: '1m',
      labels: { pager: 'yes', severity: 'critical' },
      annotations: { description: 'two\nlines 🔥' },
    };
    const fields = { name: 'queues?', interval: '30s', query_offset: '10s', limit: 9, labels: { team: 'a' } };
    const store = (...rules: object[]) => storeGroup(shop.node, 'queues', namespace, { ...fields, rules });
    const assertRules = async (...rules: object[]) =>
      assert.deepEqual((await stored(shop.node, 'queues'))[namespace], [{ ...fields, rules }]);
    await store(warning, critical);
    await visit(
      shop.base,
      async (page) => {
        const edit = async (text: string) => {
          await page.goto('rules?tenant=queues');
          await link(page.getByRole('row').filter({ hasText: text }), 'Edit or delete').click();
        };
        await edit('> 10');
        await input(page, 'For').fill('7m');
        await looksRight(page, 'rule-edit');
        // Another user adds a rule while the form is open.
        await store(recording, warning, critical);
        await save(page);
        await sees(card(page, 'Alert Long'), 'for 7 min');
        await sees(card(page, 'History'), 'No alert of this rule has changed');
        await assertRules(recording, warning, { ...critical, for: '7m' });

        await link(page, 'Edit or delete').click();
        await input(page, 'For').fill('8m');
        await store(recording, warning, critical);
        await button(page, 'Save rule').click();
        await sees(page.getByRole('alert'), 'has changed since you opened it');

        await page.goto(address('ui/rule', { tenant: 'queues', q: 'absent(queue:length)' }));
        await input(page, 'Name').fill('Gone');
        await input(page, 'Summary').fill('');
        await input(page, 'Namespace').fill(namespace);
        await input(page, 'Group').fill(fields.name);
        await save(page);
        const added = { alert: 'Gone', expr: 'absent(queue:length)', for: '5m', labels: { severity: 'warning' } };
        await assertRules(recording, warning, critical, added);

        await edit('vector(1)');
        await input(page, 'PromQL query').fill('vector(2)');
        await input(page, 'Namespace').fill('moved');
        await save(page);
        assert.deepEqual((await stored(shop.node, 'queues')).moved, [
          { ...fields, rules: [{ ...recording, expr: 'vector(2)' }] },
        ]);

        await edit('vector(2)');
        await button(page, 'Delete rule').click();
        await button(page, 'Yes').click();
        await until('the end of the empty group', async () => !(await stored(shop.node, 'queues')).moved);
        await assertRules(warning, critical, added);

        await storeGroup(shop.node, 'queues', 'other', { name: fields.name, rules: [recording] });
        await edit('> 5');
        await input(page, 'Name').fill('Gone');
        await input(page, 'Severity').fill('warning');
        await button(page, 'Save rule').click();
        await sees(page.getByRole('alert'), 'already has a rule with this name');
        await input(page, 'Namespace').fill('other');
        await sees(page, 'The rule moves into another group');
        await save(page);
        const joined = { ...warning, alert: 'Gone', labels: { severity: 'warning', team: 'a' } };
        assert.deepEqual((await stored(shop.node, 'queues')).other?.[0]?.rules, [recording, joined]);
      },
      { failures: /status of 404/ },
    );
  });
}

function silenceTests(shop: Shop): void {
  it('marks inhibited and silenced alerts, and expires a silence', async () => {
    const annotations = { runbook_url: RUNBOOK, note: 'javascript:alert(1)' };
    const rules = [
      { alert: 'DiskFull', expr: 'vector(1)', labels: { severity: 'critical', path: 'C:\\"a"' }, annotations },
      { alert: 'DiskSlow', expr: 'vector(1)', labels: { severity: 'info' } },
    ];
    for (const tenant of ['disks-a', 'disks-b']) await storeGroup(shop.node, tenant, 'disks', { name: 'disks', rules });
    const stateOf = async (tenant: string) =>
      (await shop.alertmanager.alerts()).find(
        ({ labels }) => labels.tenant === tenant && labels.alertname === 'DiskFull',
      )?.status.state;
    await until('the alerts of both tenants', async () => (await stateOf('disks-a')) && stateOf('disks-b'));
    await visit(shop.base, async (page) => {
      await page.goto('alerts?tenant=disks-a');
      const full = card(page, 'Alert DiskFull');
      await sees(card(page, 'Alert DiskSlow'), /^inhibited$/);
      await sees(page.getByRole('navigation', { name: 'Pages' }), '2 firing');
      await sees(full, annotations.note);
      assert.equal(await link(full, annotations.note).count(), 0);
      assert.equal(await link(full, RUNBOOK).getAttribute('href'), RUNBOOK);

      await button(full, 'Silence').click();
      await sees(page, 'This matches 1 active alert.');
      await input(page, 'Comment').fill('A <b>new</b> disk is ordered');
      await input(page, 'Duration').fill('soon');
      await button(page, 'Create silence').click();
      await sees(page.getByRole('alert'), 'Enter a duration');
      await looksRight(page, 'silence');
      await input(page, 'Duration').fill('3h');
      await input(page, 'Your name').fill('night shift');
      await button(page, 'Create silence').click();
      await sees(full, /Silenced by night shift until .*: A <b>new<\/b> disk/);
      const [{ endsAt = '' } = {}] = await shop.alertmanager.silences();
      assert.equal(Math.round((Date.parse(endsAt) - Date.now()) / 3_600_000), 3);
      assert.deepEqual([await stateOf('disks-a'), await stateOf('disks-b')], ['suppressed', 'active']);
      await looksRight(page, 'alerts');

      await page.goto('alerts?tenant=disks-a|disks-b');
      await sees(page, 'choose one tenant');
      await sees(full, /^silenced$/);
      assert.deepEqual(await full.locator('li .badge').allInnerTexts(), ['silenced', 'firing']);
      assert.equal(await button(page, 'Silence').or(link(page, 'Edit or delete')).count(), 0);

      await page.goto('ui/silences?tenant=disks-a');
      await sees(page, 'silences 1 alert');
      await looksRight(page, 'silences');
      await button(page, 'Expire').click();
      await button(page, 'Yes').click();
      await sees(page, 'No silences to show.');
      await until('the end of the silence', async () => (await stateOf('disks-a')) === 'active');
    });
  });
}
