// Four nodes: the map, healing, rebalancing, and the death of one node and then of two.
import assert from 'node:assert/strict';
import { after, before, it } from 'node:test';
import type { Page } from 'playwright-core';
import type { Cluster, Operation, Shard } from '../../src/api/admin';
import { button, card, link, looksRight, sees, visit } from './support/browser';
import { numbered, pushGauge, pushLines, pushTrace } from './support/data';
import { filesIn, flipByte } from './support/files';
import { type Node, PATIENCE_MS, startCluster, until } from './support/nodes';
import { addressOf } from './support/proxy';

const SHARDS = 4;
const TRACE_ID = 'f5'.repeat(16);

export const nodeCard = (page: Page, node: Node) => page.getByRole('article', { name: `Node ${node.name}` });

/** Gives each shard blocks. */
async function fill(node: Node): Promise<void> {
  await Promise.all(numbered('app', 24).map((app) => pushLines(node, 'default', { app }, numbered('line', 20))));
  await pushGauge(
    node,
    'default',
    'queue_length',
    numbered('queue', 24).map((queue) => ({ queue })),
  );
  await pushTrace(node, 'default', TRACE_ID, { 'service.name': 'mail' }, [
    { id: 1, name: 'send', startMs: 0, endMs: 5 },
  ]);
  await node.admin('flush', {});
}

/** Three nodes may found the cluster, and then the fourth one has no replica yet. */
async function spread(node: Node): Promise<void> {
  const { id } = await until('a rebalance', () => node.admin<Operation>('operations', { kind: 'rebalance' }));
  await until('its end', async () => (await node.admin<Operation>(`operations/${id}`)).state === 'done');
}

/** Flips a byte in a block of one of the node's replicas. The files of a replica that has moved away may still be there. */
async function damageBlock(node: Node): Promise<void> {
  const folders = (await node.admin<Shard[]>('shards')).flatMap(({ shard, replicas }) =>
    replicas
      .filter((one) => one.node === node.name)
      .map(({ replica }) => `/${String(shard).padStart(5, '0')}-${replica}/blocks/`),
  );
  const isInUse = (file: string) => file.endsWith('.trnb') && folders.some((folder) => file.includes(folder));
  const path = await until('a block on disk', () => filesIn(node.folder).find(isInUse));
  flipByte(path);
}

/** Finds a drain with a receiver that neither serves the page nor leads the metadata. */
async function planDrain(nodes: Node[]): Promise<{ drained: Node; receiver: Node } | undefined> {
  const [first, ...others] = nodes;
  const leader = (await first?.admin<Cluster>('cluster'))?.metadata_leader;
  for (const drained of [...nodes].reverse().filter(({ name }) => leader && name !== leader)) {
    const plan = await first?.admin<Operation>('operations', { kind: 'drain', nodes: [drained.name], dry_run: true });
    const receiver = others.find(({ name }) => name !== leader && plan?.moves.some(({ to }) => to === name));
    if (receiver) return { drained, receiver };
  }
  return undefined;
}

export function clusterTests(): void {
  let nodes: Node[];
  let first: Node;
  let base: string;
  before(async () => {
    nodes = await startCluster(4, (index) => [`cluster.shards=${SHARDS}`, `node.zone=zone-${index + 1}`]);
    first = nodes[0] as Node;
    base = addressOf(first);
    await first.set({ 'balance.mode': 'off' });
    await fill(first);
    await spread(first);
  });
  after(() => Promise.all(nodes.map((node) => node.kill())));

  it('maps zones, nodes and shards, and shows a damaged block being healed', () =>
    visit(base, async (page) => {
      await page.goto('ui/cluster');
      for (const [index, node] of nodes.entries())
        await sees(card(page, `Zone zone-${index + 1}`).getByRole('article'), node.name);
      await until(
        'a leader for each shard',
        async () => (await page.locator('.member .replica.leader').count()) === SHARDS,
      );
      await damageBlock(first);
      await first.admin('scrub', {});
      await card(page, 'Healing')
        .getByRole('row', { name: /^healed .*node-1 \d block/ })
        .waitFor();
      await looksRight(page, 'cluster');
    }));

  it('shows a killed node, and names the missing shards in each view once two of four are killed', () =>
    visit(
      base,
      async (page) => {
        const all = await until('the end of all moves', async () => {
          const shards = await first.admin<Shard[]>('shards');
          return shards.every(({ replicas }) => replicas.length === 3) ? shards : undefined;
        });
        // Some shards must stay, because a query that no shard answers fails as a whole.
        const lostWith = (pair: Node[]) =>
          all.filter(({ replicas }) => pair.every(({ name }) => replicas.some(({ node }) => node === name)));
        const pairs = [
          [1, 2],
          [1, 3],
          [2, 3],
        ].map((pair) => pair.map((index) => nodes[index] as Node));
        const killed = pairs.find((pair) => lostWith(pair).length > 0 && lostWith(pair).length < SHARDS);
        assert.ok(killed, 'some pair of nodes shares some shards, and not all');
        const lost = lostWith(killed).map(({ shard }) => shard);

        await page.goto('ui/cluster');
        for (const node of killed) {
          await sees(nodeCard(page, node), /^ready$/);
          await node.kill();
          await sees(nodeCard(page, node), /^(down|no answer)$/);
        }
        await until(
          'the loss of leaders',
          async () => (await first.admin<Cluster>('cluster')).shards_without_leader.join() === lost.join(),
        );
        const missing = new RegExp(`shards? ${lost.join(', ')} (is|are) missing`, 'i');
        await sees(page, missing);
        await sees(page, /^Replicas of a shard1 of 3$/);
        await looksRight(page, 'cluster-killed');
        for (const [section, name] of [
          ['Cluster', 'Rebalance'],
          ['Ingest', 'Cardinality'],
          ['Ingest', 'Ledger'],
        ] as const) {
          await link(page, section).click();
          await link(page, name).click();
          await page.getByRole('heading', { level: 1, name }).waitFor();
          await sees(page, missing);
        }

        // Each query waits some seconds for a leader, so the views are opened together. A window has its own connections.
        const views = [
          '?tenant=default',
          'graph?g0.expr=queue_length',
          'ui/logs',
          'ui/traces',
          'ui/traces?tab=graph',
          'ui/service?service=mail',
        ];
        await Promise.all(
          views.map((view) =>
            visit(
              base,
              async (other) => {
                await other.goto(view);
                await sees(other, missing);
                if (view === 'ui/logs') await looksRight(other, 'partial');
              },
              { failures: /status of 503/ },
            ),
          ),
        );

        await Promise.all(killed.map((node) => node.start().ready()));
        await link(page, 'Cluster').click();
        await sees(page, /^Nodes up4 of 4$/);
        await sees(page, /^Shards with a leader4 of 4$/);
        await sees(page, /^Replicas of a shard3 of 3$/);
      },
      { failures: /status of 503/ },
    ));

  it('previews, applies, pauses, resumes and cancels a drain', () =>
    visit(
      base,
      async (page) => {
        const operations = async () => (await first.admin<{ operations: Operation[] }>('operations')).operations;
        const drains = async () => (await operations()).filter(({ kind }) => kind === 'drain');
        const { drained, receiver } = await until('a plan', () => planDrain(nodes));
        await page.goto('ui/rebalance');
        await page.getByLabel('Task').selectOption(`drain:${drained.name}`);
        await button(page, 'Preview').click();
        await card(page, 'Plan')
          .getByRole('row', { name: new RegExp(`^${drained.name} .* \\d → 0`) })
          .waitFor();
        assert.deepEqual(await drains(), []);
        await looksRight(page, 'rebalance-preview');

        // Small replicas move within a second. A receiver that hangs from the start on keeps the operation open.
        await page.route('**/admin/v1/operations', async (route) => {
          if (route.request().method() !== 'POST') return route.continue();
          const response = await route.fetch({ timeout: PATIENCE_MS });
          receiver.freeze();
          return route.fulfill({ response });
        });
        await button(page, 'Apply').click();
        const drain = card(page, `Operation ${(await until('the drain', async () => (await drains())[0])).id}`);
        await button(drain, 'Pause').click();
        await sees(drain, 'paused');
        assert.equal((await drains())[0]?.state, 'paused');
        await looksRight(page, 'rebalance');
        await button(drain, 'Resume').click();
        await sees(drain, 'running');
        await button(drain, 'Cancel').click();
        await button(drain, 'Yes').click();
        await sees(drain.getByRole('heading'), 'cancelled');
      },
      { failures: /status of 503/ },
    ));
}
