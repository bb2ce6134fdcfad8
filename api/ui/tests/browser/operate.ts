// The operators' pages that need only one node.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Demotion } from '../../src/api/admin';
import { button, card, link, looksRight, sees, visit } from './support/browser';
import { numbered, pushGauge, pushLines } from './support/data';
import { until } from './support/nodes';
import type { Shop } from './support/shop';

export function operateTests(shop: Shop): void {
  it('shows targets with their last errors', () =>
    visit(shop.base, async (page) => {
      await page.goto('targets');
      const job = card(page, 'Job shop');
      await sees(job, '1 of 2 up');
      const [down = '', up = ''] = await job.locator('tbody tr').allInnerTexts();
      assert.match(down, /^down\b.*refused.*node-1/is);
      assert.match(up, /^up\b.*node-1\s+1\s+[\d.]+ .?s/s);
      await looksRight(page, 'targets');
      await page.getByLabel('State').selectOption('dropped');
      await sees(job, '1 dropped');
      await sees(job, /relabel|rule/);
      await looksRight(page, 'targets-dropped');
    }));

  it('warns of single replicas, and offers no step without an effect', () =>
    visit(shop.base, async (page) => {
      await page.goto('ui/cluster');
      await sees(page, /^Replicas of a shard1 of 3$/);
      await sees(page, '2 shards have fewer than 3 replicas. The loss of one disk loses data. Add 2 nodes.');

      await page.goto('ui/rebalance?plan=rebalance');
      await sees(page, 'No replica has to move.');
      assert.equal(await button(page, 'Apply').count(), 0);

      await page.goto('ui/cardinality?tenant=demo');
      await sees(page.getByRole('row', { name: /^traces_spanmetrics_/ }), 'from traces');
      assert.equal(await page.locator('a[href*="metric=traces_"], a[href$="label=le"]').count(), 0);
    }));

  it('finds the label with too many values, and tries its demotion', async () => {
    const series = numbered('user', 400).map((user, index) => ({ user_id: user, region: `region-${index % 2}` }));
    await pushGauge(shop.node, 'crowded', 'cart_items', series);
    await visit(shop.base, async (page) => {
      await page.goto('ui/cardinality?tenant=crowded');
      await sees(page, 'The label user_id of cart_items has 400 values in 400 series');
      await looksRight(page, 'cardinality');
      await link(page, 'Preview the series without it').click();
      await sees(page.getByRole('dialog'), /^Series now400$/);
      await sees(page.getByRole('dialog'), /^Series after2$/);
      assert.deepEqual(await shop.node.admin('demotions'), { demotions: [] });
      await looksRight(page, 'demotion');
      await button(page, /^Demote/).click();
      await button(page, 'Yes').click();
      await sees(card(page, 'Demoted labels'), 'crowded · cart_items · user_id');
      await button(page, 'Restore').click();
      await button(page, 'Yes').click();
      await until('the end of the demotion', async () => {
        const { demotions } = await shop.node.admin<{ demotions: Demotion[] }>('demotions');
        return demotions.every(({ until_unix_ms: untilMs }) => untilMs !== null);
      });
    });
  });

  it('shows the share of a tenant in a pool', async () => {
    await pushGauge(shop.node, 'pooled', 'cart_items', [{ region: 'north' }]);
    await visit(shop.base, async (page) => {
      await page.goto('ui/limits?tenant=pooled&search=pooled');
      const pools = card(page, 'Shared pools');
      await pools.getByRole('row', { name: /^pooled series [1-9]/ }).waitFor();
    });
  });

  it('shows the ledger with a recount, and changes a limit', async () => {
    await pushLines(shop.node, 'counted', { app: 'counted' }, numbered('line', 37));
    await visit(
      shop.base,
      async (page) => {
        await page.goto('ui/ledger');
        await card(page, 'At the nodes').getByRole('row', { name: 'counted logs 37 37 0 0 0 0' }).waitFor();
        await button(page, 'Count again').click();
        await sees(page, 'The counts match');
        await looksRight(page, 'ledger');

        await page.goto('ui/limits?tenant=counted');
        await page.getByRole('columnheader', { name: 'Refusals' }).waitFor();
        await sees(page.getByRole('row', { name: /^logs.max_line_size / }), '256KB node limit');
        const entries = page.getByRole('row', { name: /^logs.max_entries_limit_per_query 5000/ });
        await sees(entries, /lines/i);
        await button(page, 'Change logs.max_global_streams_per_user').click();
        await page.getByLabel('Value', { exact: true }).fill('many');
        await button(page, 'Save').click();
        await sees(page.getByRole('dialog').getByRole('alert'), 'many');
        await page.getByLabel('Value', { exact: true }).fill('250');
        await button(page, 'Save').click();
        await page.getByRole('row', { name: /^logs.max_global_streams_per_user own value 250/ }).waitFor();
        await looksRight(page, 'limits');
      },
      { failures: /status of 400/ },
    );
  });
}
