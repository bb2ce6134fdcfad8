// The page Errors on exceptions that the real services cannot give: old ones, very many, and those of one signal.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { address, card, link, looksRight, sees, visit } from '../support/browser';
import { nsAgo, pushLines } from '../support/data';
import { pushThrown, type Thrown, wordOf } from '../support/exceptions';
import { assertSparkline, cellsOf } from '../support/figures';
import { until } from '../support/nodes';
import type { Real } from '../support/real';

const HOUR_MS = 3_600_000;
const TRACE_ID = 'e7'.repeat(16);

/** Waits until the page has an answer and no load is under way. */
export async function loaded(page: Page): Promise<void> {
  await page.locator('main .result').first().waitFor();
  await until('all answers', async () => (await page.locator('.loading, [aria-busy="true"]').count()) === 0);
}

export const groupRow = (page: Page, name: string): Locator =>
  page.getByRole('row').filter({ has: page.getByRole('link', { name, exact: true }) });

export const stat = (page: Page, name: string): Promise<string> =>
  page.locator('.stat', { hasText: name }).locator('strong').innerText();

export async function rowFigures(row: Locator) {
  await row.scrollIntoViewIfNeeded();
  await row.locator('td:last-child [title]').waitFor();
  return row.evaluate(({ cells }: HTMLTableRowElement) => ({
    isNew: cells[0]?.querySelector('.badge') !== null,
    sources: cells[0]?.querySelector('.chip + span')?.textContent ?? '',
    count: cells[1]?.textContent,
    heights: [...(cells[2]?.querySelector('polyline')?.points ?? [])].map(({ y }) => 19 - y),
    first: cells[3]?.querySelector('span')?.title,
    last: cells[4]?.querySelector('span')?.title,
  }));
}

/** Returns the name and the count of each group. */
async function counts(page: Page): Promise<string[][]> {
  await loaded(page);
  const cells = await cellsOf(card(page, 'Groups of exceptions'));
  return cells.map(([name = '', count = '']) => [name.split('\n')[0] ?? '', count]);
}

function thrown(type: string, message: string, more: Partial<Thrown> = {}): Thrown {
  return { resource: { 'service.name': 'jobs' }, timeMs: Date.now() - 300_000, type, message, ...more };
}
const many = (length: number, make: (index: number) => Thrown) => Array.from({ length }, (_, index) => make(index));
const newTenant = (name: string) => `errors-${name}-${Date.now()}`;
const secondOf = (timeMs: number) => new Date(timeMs).toISOString().slice(0, 19).replace('T', ' ');

export function madeUpErrorsTests(real: Real): void {
  it('counts an exception once if several spans and a line have it in different words', async () => {
    const tenant = newTenant('once');
    const refused = '[Errno 111] Connection refused';
    const stack = `Traceback (most recent call last):\n  File "a.py", line 1, in run\n    call()\nnet.Refused: ${refused}\n`;
    const ofTrace = { traceId: TRACE_ID };
    await pushThrown(real, tenant, 'spans', [
      ...many(3, () => thrown('net.Refused', refused, { stack, ...ofTrace })),
      ...many(2, () => thrown('EPIPE', 'write EPIPE')),
      ...many(3, (index) => thrown('BadItem', `item ${index}`, ofTrace)),
      ...many(4, () => thrown('Retry', 'no answer', ofTrace)),
      thrown('Sampled', ''),
    ]);
    await pushThrown(real, tenant, 'logs', [
      thrown('Refused', '111', { stack }),
      thrown('Bare', 'no mailbox', { stack: stack.replace(/net\.Refused.*/, 'Bare') }),
      ...many(2, () => thrown('Error', 'write EPIPE')),
      ...many(9, () => thrown('Sampled', '')),
    ]);
    await visit(real.base, async (page) => {
      await page.goto(address('ui/errors', { tenant }));
      const expected = [
        ['Sampled', '≥ 9'],
        ['Bare no mailbox', '1'],
        ['BadItem item <_>', '3'],
        ['EPIPE, Error write EPIPE', '2'],
        ['Retry no answer', '≥ 1'],
        ['net.Refused [Errno <_>] Connection refused', '1'],
      ];
      assert.deepEqual((await counts(page)).sort(), expected.sort());
      for (const [name = '', count] of expected) {
        await link(page, name).click();
        assert.equal(await stat(page, 'Count'), count, name);
        await link(page, 'All errors').click();
      }
    });
  });

  for (const signal of ['spans', 'logs'] as const) {
    it(`shows the exact seconds and the trend of a long range, with only ${signal}`, async () => {
      const tenant = newTenant(signal);
      const hourMs = Math.floor(Date.now() / HOUR_MS) * HOUR_MS - HOUR_MS;
      // Both ends of the range cut a step that has an exception outside of the range.
      const startMs = hourMs - 10 * HOUR_MS + 7000;
      const endMs = hourMs - 7000;
      const timesMs = [startMs + 100_500, startMs + 101_500, startMs + 3 * HOUR_MS + 500, endMs - 60_500];
      const all = [startMs - 1500, ...timesMs, endMs + 1500].map((timeMs) =>
        thrown('Late', `job ${timeMs}`, { timeMs }),
      );
      const fresh = thrown('Late', 'no job', { timeMs: endMs - 500, traceId: TRACE_ID });
      await pushThrown(real, tenant, signal, [
        ...all,
        fresh,
        { ...fresh, timeMs: startMs - 25 * HOUR_MS, traceId: undefined },
      ]);
      await visit(real.base, async (page) => {
        await page.goto(address('ui/errors', { tenant, from: String(startMs), to: String(endMs), tz: 'utc' }));
        await loaded(page);
        const row = groupRow(page, 'Late job <_>');
        const { count, first, last, isNew } = await rowFigures(row);
        assert.deepEqual(
          [count, first, last, isNew],
          ['4', secondOf(startMs + 100_500), secondOf(endMs - 60_500), false],
        );
        const stepOf = (timeMs: number) => Math.floor((timeMs - (hourMs - 10 * HOUR_MS)) / 600_000);
        const trend = Array.from(
          { length: 60 },
          (_, step) => timesMs.filter((timeMs) => stepOf(timeMs) === step).length,
        );
        await assertSparkline(row, trend, 'the trend');
        assert.equal((await rowFigures(groupRow(page, 'Late no job'))).isNew, true);
        await sees(page, `This tenant has no ${signal === 'spans' ? 'logs' : 'spans'}.`);
        await looksRight(page, `errors-only-${signal}`);
        await link(page, 'Late no job').click();
        await sees(card(page, 'Stack trace'), 'at run (job.js:1:1)');
        assert.ok((await link(page, 'Open the trace').getAttribute('href'))?.includes(TRACE_ID));
        if (signal === 'spans') return;
        await looksRight(page, 'errors-group-only-logs');
        await link(page, 'Line').click();
        await page.getByRole('complementary').waitFor();
      });
    });
  }

  it('finds exceptions in the fields of JSON and logfmt', async () => {
    const tenant = newTenant('fields');
    const lines = [
      JSON.stringify({ err: { type: 'RangeError', message: 'size 7', stack: 'RangeError: size 7\n  at pino' } }),
      JSON.stringify({ 'error.type': 'RangeError', 'error.message': 'size 8', 'error.stack_trace': 'at ecs' }),
      'level=error exception.type=RangeError exception.message="size 9" exception.stacktrace="at logfmt"',
      '{"exception": broken',
      'the stack is full, but this is no exception',
    ];
    await pushLines(real, tenant, { app: 'api' }, lines, nsAgo(60_000));
    await visit(real.base, async (page) => {
      await page.goto(address('ui/errors', { tenant }));
      assert.deepEqual(await counts(page), [['RangeError size <_>', '3']]);
      await link(page, 'RangeError size <_>').click();
      await sees(card(page, 'Stack trace'), 'at logfmt');
    });
  });

  it('counts exactly if ids and names give more messages than an answer has series, or else says so', async () => {
    const tenant = newTenant('many');
    const rare = thrown('Rare', 'once', { resource: { 'service.name': 'zoo' } });
    await pushThrown(real, tenant, 'spans', [
      ...many(10_050, (index) => thrown('Lost', `order ${index}`)),
      ...many(40, (index) => thrown('Lost', `cart ${index}`)),
      ...many(30, (index) => thrown('Late', `order ${index}`)),
      thrown('Lost', 'no order'),
      rare,
    ]);
    await pushThrown(
      real,
      tenant,
      'logs',
      many(600, (index) => thrown('Unknown', `user ${wordOf(index)} has left`)),
    );
    await visit(real.base, async (page) => {
      await page.goto(address('ui/errors', { tenant }));
      assert.deepEqual((await counts(page)).sort(), [
        ['Late order <_>', '30'],
        ['Lost cart <_>', '40'],
        ['Lost no order', '1'],
        ['Lost order <_>', '10,050'],
        ['Rare once', '1'],
        ['Unknown user <*> has left', '600'],
      ]);
      assert.deepEqual(await page.locator('main .notice.warn').allInnerTexts(), []);
      await page.goto(address('ui/service', { tenant, service: 'jobs' }));
      const rows = (await cellsOf(card(page, 'Errors'))).map(([count, text = '']) => [count, text.split('\n')[0]]);
      assert.deepEqual(rows, [
        ['10,050', 'Lost: order <_>'],
        ['40', 'Lost: cart <_>'],
        ['30', 'Late: order <_>'],
        ['1', 'Lost: no order'],
      ]);

      const crowded = newTenant('types');
      await pushThrown(
        real,
        crowded,
        'logs',
        many(501, (index) => thrown(wordOf(index), 'failed')),
      );
      await page.goto(address('ui/errors', { tenant: crowded }));
      await sees(page, 'the counts are lower bounds');
      assert.deepEqual(new Set((await counts(page)).map(([, count]) => count)), new Set(['≥ 1']));
    });
  });
}
