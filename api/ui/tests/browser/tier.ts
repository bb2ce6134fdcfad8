// The card "Object storage". The tests replace the tier's document, so they need no bucket.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Page } from 'playwright-core';
import type { Tier, TierNode } from '../../src/api/admin';
import { card, looksRight, sees, visit } from './support/browser';
import type { Shop } from './support/shop';

const ROUTE = '**/admin/v1/tier';
const GIB = 2 ** 30;
const NODE: TierNode = {
  node: 'node-1',
  reachable: true,
  local_bytes: GIB,
  cold_bytes: 3 * GIB,
  stored_bytes: 4 * GIB,
  backlog_bytes: 2 * GIB,
  fetch_bytes: 0,
  cache_bytes: 5 * GIB,
  cache_bytes_max: 8 * GIB,
  cold_blocks: 3,
  outline_bytes: 0,
  borrowed_bytes: 0,
  read_requests: 0,
  read_bytes: 0,
  problem: null,
};
const SILENT: TierNode = { ...NODE, node: 'node-2', reachable: false, stored_bytes: 0, problem: 'timeout' };
const FAILING: TierNode = { ...NODE, problem: '<b>access denied</b>' };
const OFF: Tier = {
  cluster: 'c0ffee',
  state: 'off',
  folder: null,
  nodes: [NODE],
  last_sweep: null,
  backups_to: null,
  local: {},
  borrows_from: [],
  pins: null,
};
const ON: Tier = { ...OFF, state: 'on', folder: 's3://telemetry/<i>trine</i>/c0ffee' };

/** Opens the cluster page. Without a document, the route gives 404. */
async function open(page: Page, tier?: Tier): Promise<void> {
  await page.route(ROUTE, (route) => route.fulfill({ status: tier ? 200 : 404, json: tier ?? {} }));
  await Promise.all([page.waitForResponse(ROUTE), page.goto('ui/cluster')]);
  await sees(page, 'Nodes up');
}

export function tierTests(shop: Shop): void {
  it('shows the figures and problems of object storage', () =>
    visit(shop.base, async (page) => {
      const storage = card(page, 'Object storage');
      await open(page, ON);
      for (const text of [
        /^Stateon$/,
        /^In the bucket4 GiB$/,
        /^To upload2 GiB$/,
        /^Last sweepnever$/,
        '5 GiB of 8 GiB',
        '<i>trine</i>',
      ])
        await sees(storage, text);
      assert.equal(await storage.getByLabel('Local share of node-1').getAttribute('value'), '0.25');

      const sweep = {
        time_ms: Date.now(),
        objects: 3,
        bytes: GIB,
        unused_bytes: 0,
        deleted: 0,
        missing: 2,
        problem: 'no listing',
      };
      await open(page, { ...ON, state: 'halted', nodes: [FAILING, SILENT], last_sweep: sweep });
      await sees(page.getByRole('alert'), 'trine admin tier resume --confirm-cluster c0ffee');
      for (const text of ['node-1: <b>access denied</b>', 'lacks 2 objects', 'no listing', 'no answer', '≥ 4 GiB'])
        await sees(storage, text);
      await looksRight(page, 'tier-halted');
    }));

  it('hides object storage without a tier, unless a node reports a problem', () =>
    visit(
      shop.base,
      async (page) => {
        for (const tier of [undefined, OFF, { ...OFF, nodes: [NODE, SILENT] }]) {
          await open(page, tier);
          assert.equal(await card(page, 'Object storage').count(), 0);
        }
        await open(page, { ...OFF, nodes: [FAILING] });
        await sees(card(page, 'Object storage'), 'access denied');
      },
      { failures: /status of 404/ },
    ));
}
