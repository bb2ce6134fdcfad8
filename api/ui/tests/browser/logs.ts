// The page of logs.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { address, button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from './support/browser';
import { nsAgo, numbered, pushLines } from './support/data';
import { until } from './support/nodes';
import type { Shop } from './support/shop';

export function logsTests(shop: Shop): void {
  it('filters lines by a field, a level and a pattern', () =>
    visit(shop.base, async (page) => {
      const texts = async (part: string) =>
        [...new Set(await rows(page, 'Lines').locator(part).allInnerTexts())].join();
      await page.goto('ui/logs?tenant=demo');
      await seesCurve(page);
      await rows(page, 'Lines').first().waitFor();
      await looksRight(page, 'logs');
      await link(page.locator('.volume'), /^error/).click();
      await until('only errors', async () => (await texts('.level')) === 'error');
      await link(page.getByRole('complementary', { name: 'Fields' }), 'payment').click();
      await until('only one service', async () => (await texts('.source')) === 'payment');
      assert.equal(parameter(page, 'q'), '{service_name="payment"} | detected_level="error"');

      await page.goto(
        address('ui/logs', { tenant: 'demo', q: '{service_name="payment"}', tab: 'patterns', from: 'now-2h' }),
      );
      const first = card(page, 'Patterns').getByRole('row').nth(1);
      const count = (await first.getByRole('cell').first().innerText()).trim();
      await looksRight(page, 'patterns');
      await first.getByRole('link').first().click();
      await page.getByLabel('Most lines').selectOption('5000');
      await sees(page, `${count} lines`);
      assert.match(parameter(page, 'q') ?? '', /^\{service_name="payment"\} \|> "/);
    }));

  it('completes LogQL, and draws a metric query', () =>
    visit(shop.base, async (page) => {
      await page.goto('ui/logs?tenant=demo&limit=100');
      const editor = page.getByLabel('LogQL query');
      await editor.fill('');
      await editor.pressSequentially('rate({service_name="pay');
      await page.locator('.cm-tooltip-autocomplete').getByRole('option', { name: 'payment' }).click();
      await sees(editor, 'rate({service_name="payment"})');
      await editor.fill('sum by (service_name) (rate({service_name="payment"}[1m]))');
      await editor.press('Enter');
      await link(page, '{service_name="payment"}').waitFor();
      await seesCurve(page, 100);
    }));

  it('scrolls through 5,000 lines, shows the lines around one, and downloads them with all digits', async () => {
    const firstNs = nsAgo(60_000) + 123_456n;
    await pushLines(shop.node, 'long', { app: 'long' }, numbered('line', 5000), firstNs);
    await visit(shop.base, async (page) => {
      await page.goto('ui/logs?tenant=long&limit=5000');
      await sees(page, '5,000 lines');
      assert.ok((await rows(page, 'Lines').count()) < 100);
      await page.getByRole('listbox').press('End');
      await sees(page.getByRole('listbox'), /^line 1$/);

      await page.goto(address('ui/logs', { tenant: 'long', q: '{app="long"} |= "line 2500"' }));
      await rows(page, 'Lines').click();
      const [download] = await Promise.all([page.waitForEvent('download'), button(page, 'Download as JSON').click()]);
      const saved = JSON.parse(readFileSync(await download.path(), 'utf8'));
      assert.deepEqual([saved.time_ns, saved.line, saved.labels.app], [String(firstNs + 2499n), 'line 2500', 'long']);

      await link(page, 'Lines around').click();
      await sees(page.getByRole('dialog'), 'line 2499');
      await sees(page.getByRole('dialog'), 'line 2501');
      await looksRight(page, 'around');
    });
  });

  it('keeps a live tail where it was scrolled to', async () => {
    await pushLines(shop.node, 'live', { app: 'live' }, numbered('old', 150));
    await visit(shop.base, async (page) => {
      await page.goto('ui/logs?tenant=live&tab=live');
      const list = page.getByRole('listbox');
      await sees(list, 'old 150');
      await pushLines(shop.node, 'live', { app: 'live' }, numbered('next', 100));
      await sees(list, 'next 100');

      await list.evaluate((element) => element.scrollTo(0, 240));
      await button(page, 'Follow (0 new lines)').waitFor();
      const shown = async () => [await list.evaluate((element) => element.scrollTop), await list.innerText()];
      const before = await shown();
      await pushLines(shop.node, 'live', { app: 'live' }, numbered('new', 300));
      await button(page, 'Follow (300 new lines)').waitFor();
      assert.deepEqual(await shown(), before);
      await looksRight(page, 'live');
      await button(page, /^Follow/).click();
      await sees(list, 'new 300');
    });
  });
}
