// The page of logs.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Locator } from 'playwright-core';
import { address, button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from './support/browser';
import { nsAgo, numbered, pushLines } from './support/data';
import { download } from './support/download';
import { trine, until } from './support/nodes';
import type { Shop } from './support/shop';

/** Whether the row lies wholly within its list, and none of its text is cut off. */
const isReadable = (row: Locator) =>
  row.evaluate((element) => {
    const list = element.closest('[role=listbox]')?.getBoundingClientRect();
    const range = new Range();
    range.selectNodeContents(element.querySelector('.text') ?? element);
    const { top, right, bottom } = range.getBoundingClientRect();
    return (
      list &&
      top >= list.top &&
      right <= list.right &&
      bottom <= Math.min(list.bottom, element.getBoundingClientRect().bottom)
    );
  });

export function logsTests(shop: Shop): void {
  it('filters lines by a field, a level and a pattern', () =>
    visit(shop.base, async (page) => {
      const texts = async (part: string) =>
        [...new Set(await rows(page, 'Lines').locator(part).allInnerTexts())].join();
      await page.goto('ui/logs?tenant=demo');
      await seesCurve(page);
      await rows(page, 'Lines').first().waitFor();
      await looksRight(page, 'logs');
      const infos = await link(page.locator('.volume'), /^info/).locator('strong').innerText();
      await sees(page.getByRole('complementary', { name: 'Fields' }), `info${infos}≠`);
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
      await page.getByLabel('Max lines').selectOption('5000');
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
      await button(page, 'Alert on this query').click();
      assert.equal(parameter(page, 'signal'), 'logs');
    }));

  it('counts fields over the whole range, and finds a rare value', async () => {
    const startNs = nsAgo(60_000);
    await pushLines(
      shop.node,
      'counts',
      { app: 'rare', zone: 'z' },
      ['outside', 'user=Old.one', '{"broken'],
      startNs - 1n,
    );
    const lines = Array.from({ length: 1500 }, (_, index) => `level=error user=u${index % 600}`);
    await pushLines(shop.node, 'counts', { app: 'busy' }, lines, startNs + 10n);
    await visit(shop.base, async (page) => {
      await page.goto(address('ui/logs', { tenant: 'counts', limit: '10', from: String(startNs / 1_000_000n) }));
      const fields = page.getByRole('complementary', { name: 'Fields' });
      for (const text of [/^busy1,500≠$/, /^rare2≠$/, /^error1,500≠$/, /^zone$/]) await sees(fields, text);
      await link(page.locator('.volume'), 'error 1,500').waitFor();
      await link(page.locator('.volume'), 'unknown 2').waitFor();
      await link(fields, 'Find fields with logfmt').click();
      await fields.getByText('user', { exact: true }).click();
      await link(fields, 'All values of user').click();
      await sees(page.getByRole('dialog'), 'These are the top 200 values.');
      await page.getByLabel('Filter values').fill('old.');
      await until('one value', async () => (await page.locator('dialog .value').count()) === 1);
      await looksRight(page, 'values');
      await link(page.getByRole('dialog'), 'Old.one').click();
      await sees(page, /^1 line$/);
      await link(page, 'Remove user="Old.one"').click();
      await link(fields, 'All values of service_name').click();
      await link(page, 'Graph the top 10').click();
      await link(page, '{service_name="busy"}').waitFor();
    });
  });

  it('searches for a plain word, and shows colours, JSON and chosen columns', async () => {
    const json = '{"msg":"Timeout","order":{"id":9007199254740993,"items":["tea",true]}}';
    await pushLines(shop.node, 'forms', { app: 'forms', pod: 'pod-1' }, ['other', '\x1b[32mINFO\x1b[0m timeout', json]);
    await visit(shop.base, async (page) => {
      await page.goto('ui/logs?tenant=forms');
      await page.getByLabel('LogQL query').fill('timeout');
      await button(page, 'Run').click();
      await sees(page, '2 lines');
      const lines = rows(page, 'Lines');
      assert.deepEqual(await lines.locator('mark').allInnerTexts(), ['Timeout', 'timeout']);
      assert.equal(await lines.locator('.text:has(.ansi-green)').innerText(), 'INFO timeout');

      await lines.first().click();
      const details = page.getByRole('complementary', { name: 'Details of the line' });
      await sees(details, 'id: 9007199254740993');
      await link(details, 'Find fields with json').click();
      for (const name of ['Add column pod', 'Add column msg', 'Remove column service_name'])
        await link(details, name).click();
      await page.reload();
      await sees(details, '0: tea');
      assert.deepEqual(await lines.first().locator('.source').allInnerTexts(), ['pod-1', 'Timeout']);
      await looksRight(page, 'json');
      await details.getByText('2 items').click();
      await details.getByText('0: tea').waitFor({ state: 'detached' });

      await page.getByLabel('Search these logs').fill('["tea"');
      await page.keyboard.press('Enter');
      await sees(page, /^1 line$/);
    });
  });

  it('downloads the JSON of trine export, which trine import reads', async () => {
    await pushLines(shop.node, 'saved', { app: 'saved' }, ['level=warn a="ä"', 'two\nrows \x1b[0m'], nsAgo(5000) + 7n);
    const parsed = (text: string) =>
      text
        .trim()
        .split('\n')
        .map((row) => JSON.parse(row));
    const cli = (tenant: string, ...args: string[]) => trine(...args, '--url', shop.node.url, '--tenant', tenant);
    await visit(shop.base, async (page) => {
      await page.goto(address('ui/logs', { tenant: 'saved', q: '{app="saved"} | logfmt' }));
      const { path, text } = await download(page, 'JSON');
      assert.equal(parsed(text).length, 2);
      await cli('restored', 'import', path, '--progress-file', `${path}.progress`);
      for (const tenant of ['saved', 'restored']) {
        const { stdout } = await cli(tenant, 'export', '--signal', 'logs', '--start', '-1h');
        assert.deepEqual(parsed(stdout), parsed(text));
      }
    });
  });

  it('scrolls through 5,000 wrapped lines, also on a phone, and shows the context of one', async () => {
    const lines = numbered('line', 5000).map((end, index) => 'word '.repeat(80 - 20 * (index % 5)) + end);
    await pushLines(shop.node, 'long', { app: 'long' }, lines, nsAgo(60_000));
    await visit(shop.base, async (page) => {
      await page.goto('ui/logs?tenant=long&limit=5000');
      await sees(page, '5,000 lines');
      assert.ok((await rows(page, 'Lines').count()) < 100);
      const list = page.getByRole('listbox');
      const row = (number: number) => rows(page, 'Lines').filter({ hasText: new RegExp(`line ${number}$`) });
      await list.press('End');
      await until('the last line', () => isReadable(row(1)));

      // Rows above are measured on the way up, and that must not move the rows in sight.
      const movesPx = await list.evaluate(async (box) => {
        const moves = new Set<number>();
        for (let step = 0; step < 25; step += 1) {
          const { x, y } = box.getBoundingClientRect();
          const top = document.elementFromPoint(x + 20, y + 20) ?? box;
          const beforePx = top.getBoundingClientRect().y;
          box.scrollTop -= 300;
          await new Promise(requestAnimationFrame);
          moves.add(Math.round(top.getBoundingClientRect().y - beforePx));
        }
        return [...moves];
      });
      assert.deepEqual(movesPx, [300]);

      await page.setViewportSize({ width: 390, height: 800 });
      await page.goto(address('ui/logs', { tenant: 'long', q: 'line 2501' }));
      assert.ok(await isReadable(row(2501)));
      assert.ok(
        (await row(2501)
          .locator('.text')
          .evaluate((text) => text.clientWidth)) > 300,
      );
      await button(page, 'Options').click();
      await page.getByLabel('Wrap').uncheck();
      assert.ok(!(await isReadable(row(2501))));
      await page.getByLabel('Wrap').check();
      await row(2501).click();
      await link(page, 'Context').click();
      await sees(page.getByRole('dialog'), 'line 2500');
      await sees(page.getByRole('dialog'), 'line 2502');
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
      await pushLines(shop.node, 'live', { app: 'live' }, numbered(`${'long '.repeat(50)}new`, 300));
      await button(page, 'Follow (300 new lines)').waitFor();
      assert.deepEqual(await shown(), before);
      await looksRight(page, 'live');
      await button(page, /^Follow/).click();
      await until('the newest line', () => isReadable(rows(page, 'Lines').filter({ hasText: 'new 300' })));
    });
  });
}
