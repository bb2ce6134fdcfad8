// The pages for retention, backups, memory and running queries.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import type { Backups, ClusterNode, Settings } from '../../src/api/admin';
import { bytes } from '../../src/core/format';
import { address, button, card, looksRight, sees, visit } from './support/browser';
import { nsAgo, numbered, pushLines } from './support/data';
import { filesIn, flipByte } from './support/files';
import { PATIENCE_MS, scratch } from './support/nodes';
import type { Shop } from './support/shop';

/** This query takes minutes, and needs no data and little memory. */
const SLOW_QUERY = 'sum_over_time(quantile_over_time(0.5, sin(vector(time()))[3h:1s])[7d:1s])';

export function upkeepTests(shop: Shop): void {
  it('shortens the retention of a tenant, shows what that frees, and undoes it', async () => {
    await pushLines(shop.node, 'aged', { app: 'aged' }, numbered('line', 2000), nsAgo(3 * 86_400_000));
    await shop.node.admin('flush', {});
    const settings = () => shop.node.admin<Settings>('settings');
    await visit(
      shop.base,
      async (page) => {
        const dialog = page.getByRole('dialog');
        const save = async (signal: string, value: string) => {
          await dialog.getByLabel(signal).fill(value);
          await button(dialog, 'Save').click();
        };
        await page.goto('ui/retention');
        await button(page, 'Change aged').click();
        await save('Traces', 'soon');
        await sees(dialog.getByRole('alert'), 'soon');
        await looksRight(page, 'retention-dialog');
        await save('Traces', '90d');
        await page.getByRole('row', { name: /^aged 30d 30d 90d/ }).waitFor();

        await button(page, 'Change aged').click();
        await save('Logs', '1d');
        const waiting = card(page, 'Waiting changes');
        await sees(waiting, /^retention.logs of aged: default → 1d$/);
        const freed = (await settings()).changes.at(-1)?.frees_bytes ?? 0;
        assert.ok(freed > 0);
        await sees(waiting, `frees about ${bytes(freed)}`);
        await looksRight(page, 'retention');
        await button(waiting, 'Undo').click();
        await sees(card(page, 'Earlier changes'), 'Undone');
        const { changes, tenants } = await settings();
        assert.equal(changes.at(-1)?.state, 'undone');
        assert.deepEqual(tenants.aged, { 'retention.traces': '90d' });
      },
      { failures: /status of 400/ },
    );
  });

  it('schedules backups, finds damage in one, and stops the schedule', () =>
    visit(
      shop.base,
      async (page) => {
        const directory = join(scratch, 'backups');
        await page.goto('ui/backups');
        await card(page, 'No backups').waitFor();
        await button(page, 'New backup').click();
        await page.getByLabel('Directory or bucket').fill('nowhere');
        await button(page, 'Start').click();
        await sees(page.getByRole('dialog').getByRole('alert'), 'nowhere');
        await looksRight(page, 'backup-dialog');
        await page.getByLabel('Directory or bucket').fill(directory);
        await page.getByLabel('Repeat every').fill('6h');
        await page.getByLabel('Keep for').fill('3d');
        await button(page, 'Start').click();
        await button(page, 'Verify').click();
        await page.getByRole('heading', { name: /verify done$/ }).waitFor();
        await sees(page, /^Scheduleevery 6 h$/);
        await sees(page, /^Kept for3 d$/);

        const block = filesIn(directory).find((path) => path.endsWith('.trnb'));
        assert.ok(block);
        flipByte(block);
        await button(page, 'Verify all').click();
        await sees(card(page, 'Backups'), /^damaged$/);
        await looksRight(page, 'backups');
        // Later tests need a node without trouble.
        flipByte(block);
        await button(page, 'Verify all').click();
        await page
          .getByRole('heading', { name: /verify done$/ })
          .nth(1)
          .waitFor();

        await button(page, 'Stop schedule').click();
        await button(page, 'Yes').click();
        await sees(page, /^Schedulenone$/);
        const { schedule, backups } = await shop.node.admin<Backups>(address('backups', { from: directory }));
        assert.deepEqual([schedule, backups.map(({ damaged }) => damaged)], [null, [false]]);
      },
      { failures: /status of 400/ },
    ));

  it("shows the node's memory budget, and explains each share", () =>
    visit(shop.base, async (page) => {
      await page.goto('ui/memory');
      await sees(card(page, 'Node node-1'), /^[\d.]+ .iB of 1 GiB$/);
      const [node] = await shop.node.admin<ClusterNode[]>('nodes');
      assert.ok(node?.memory_shares.length);
      const lines = await page.locator('tbody tr').allInnerTexts();
      for (const [index, { name, max_bytes: max }] of node.memory_shares.entries())
        assert.match(lines[index] ?? '', new RegExp(`^${name}\t.+\t.+B\t${max === null ? '–' : bytes(max)}`));
      await looksRight(page, 'memory');
    }));

  it('lists a running query, and stops it', () =>
    visit(shop.base, async (page) => {
      await page.goto('ui/queries?search=impatient');
      const init = { headers: { 'x-scope-orgid': 'impatient' }, signal: AbortSignal.timeout(2 * PATIENCE_MS) };
      const answer = fetch(address(`${shop.node.url}/api/v1/query`, { query: SLOW_QUERY }), init).then(
        (response) => response.text(),
        String,
      );
      const row = page.getByRole('row').filter({ hasText: SLOW_QUERY });
      await sees(row, 'PromQL · tenant impatient · node-1');
      await looksRight(page, 'queries');
      await button(row, 'Stop').click();
      await button(row, 'Yes').click();
      await sees(page, 'The query was stopped.');
      assert.match(await answer, /"error":.*(stopped|cancel)/);
      await row.waitFor({ state: 'detached' });
    }));
}
