// Tokens: made on the page, and then required by the cluster.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Token } from '../../src/api/admin';
import { button, card, link, looksRight, rows, sees, visit } from './support/browser';
import { pushLines } from './support/data';
import { until } from './support/nodes';
import type { Shop } from './support/shop';

export function accessTests(shop: Shop): void {
  it('rotates and revokes a token', async () => {
    await shop.node.admin('tokens', { name: 'agent', scopes: ['write'], tenants: ['*'] });
    await visit(shop.base, async (page) => {
      await page.goto('ui/tokens');
      await button(page, 'Rotate').click();
      await button(page, 'Yes').click();
      await sees(page, 'Copy the value of the token agent now.');
      await until('two values', async () => (await shop.node.admin<Token[]>('tokens'))[0]?.values.length === 2);
      await button(page, 'Revoke').click();
      await button(page, 'Yes').click();
      await sees(page, 'The cluster has no tokens.');
    });
  });

  it("asks for a token, and shows only the token's tenants", async () => {
    for (const tenant of ['mine', 'foreign'])
      await pushLines(shop.node, tenant, { app: tenant }, [`line of ${tenant}`]);
    await visit(
      shop.base,
      async (page) => {
        await page.goto('ui/tokens');
        const form = card(page, 'New token');
        await form.getByLabel('Name').fill('reader');
        await form.getByLabel('Tenants').fill('mine, demo');
        await form.getByLabel('read').check();
        await button(form, 'Create').click();
        const token = await page.locator('.copyable pre').innerText();
        await page.getByRole('row', { name: /^reader read/ }).waitFor();
        await looksRight(page, 'tokens');

        await shop.node.admin('tokens', { name: 'operator', scopes: ['admin'] });
        await shop.node.set({ 'access.mode': 'required' });
        await until(
          'the node to ask for tokens',
          async () => (await fetch(`${shop.node.url}/api/v1/labels`)).status === 401,
        );
        await page.goto('ui/logs');
        await page.getByLabel('Token').fill('wrong');
        await button(page, 'Sign in').click();
        await sees(page, 'This token is not known.');
        await looksRight(page, 'sign-in');
        await page.getByLabel('Token').fill(token);
        await button(page, 'Sign in').click();

        await sees(rows(page, 'Lines'), 'line of mine');
        await link(page, 'Live tail').click();
        await sees(page, 'Connected');
        assert.equal(await link(page, 'Cluster').count(), 0);
        await button(page, 'Save view').click();
        await sees(page, 'Saving needs a token with the scope rules or write.');
        await page.keyboard.press('Escape');
        await button(page, 'Tenant mine').click();
        assert.deepEqual(await page.locator('.tenants button').allInnerTexts(), ['demo', 'mine']);
        await page.getByLabel('Name of a tenant').fill('foreign');
        await button(page, 'Open').click();
        await sees(page.getByRole('alert'), 'is not for the tenant "foreign"');
        assert.equal(await page.getByText('line of foreign').count(), 0);

        await page.goto('ui/tokens');
        await sees(page, 'This page needs a token with the scope admin.');
        await button(page, /^Sign out/).click();
        await sees(page, 'This cluster asks for a token.');
      },
      { failures: /status of 40[13]|WebSocket/ },
    );
  });
}
