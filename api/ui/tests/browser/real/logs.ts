// The page of logs, on real data.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Page } from 'playwright-core';
import { raise } from '../support/apps';
import { address, button, card, link, looksRight, NARROW, parameter, rows, sees, visit } from '../support/browser';
import { nsAgo, numbered, pushStreams } from '../support/data';
import { download } from '../support/download';
import { jobOf, linesOf } from '../support/loghub';
import { until } from '../support/nodes';
import type { Real } from '../support/real';

const logsOf = (real: Real, tenant: string, params: Record<string, string> = {}) =>
  address('ui/logs', { tenant, from: String(real.startMs), ...params });
const newTenant = (name: string) => `${name}-${Date.now()}`;
const linesOfJob = (real: Real, job: string) => real.files.filter((path) => jobOf(path) === job).flatMap(linesOf);

async function search(page: Page, text: string): Promise<void> {
  await page.getByLabel('LogQL query').fill(text);
  await button(page, 'Run').click();
}

const seesCount = (page: Page, count: number) =>
  sees(page.locator('.bar'), new RegExp(`^${count.toLocaleString('en-US')} lines?$`));

/** Scrolls through the list, and returns the text of each row. */
const readList = (page: Page): Promise<string[]> =>
  page.getByRole('listbox', { name: 'Lines', exact: true }).evaluate(async (list) => {
    const texts: string[] = [];
    for (;;) {
      const drawn = [...list.querySelectorAll('[role=option]')];
      for (const row of drawn) texts[Number(row.ariaPosInSet) - 1] = row.querySelector('.text')?.textContent ?? '';
      const last = drawn.at(-1);
      if (!last || last.ariaPosInSet === last.ariaSetSize) return texts;
      last.scrollIntoView();
      await new Promise(requestAnimationFrame);
    }
  });

async function readDownload(page: Page): Promise<string[]> {
  const { text } = await download(page, 'JSON');
  return text
    .trim()
    .split('\n')
    .map((row) => JSON.parse(row).line);
}

/** Follows a link to the last page, and returns the lines of each page. */
async function readPages(page: Page, name: string, read: (page: Page) => Promise<string[]>): Promise<string[][]> {
  const pages: string[][] = [];
  const next = link(page, name);
  await rows(page, 'Lines').first().waitFor();
  for (;;) {
    pages.push(await read(page));
    if ((await next.count()) === 0) return pages;
    assert.ok(pages.length < 30, 'the pages do not end');
    const list = await page.getByRole('listbox').elementHandle();
    await next.click();
    await list?.waitForElementState('hidden');
  }
}

function assertSameLines(seen: string[], wanted: string[]): void {
  assert.equal(seen.length, wanted.length);
  const sorted = [...wanted].sort();
  for (const [index, line] of [...seen].sort().entries()) assert.equal(line, sorted[index]);
}

export function realLogsTests(real: Real): void {
  it('pages through all lines of loghub, and shows each once', () =>
    visit(real.base, async (page) => {
      await page.goto(logsOf(real, real.tenants.files));
      const pages = await readPages(page, 'Older logs', readList);
      // The list cuts a very long line.
      const startOf = (line: string) => line.trimEnd().slice(0, 2000);
      assertSameLines(pages.flat().map(startOf), real.files.flatMap(linesOf).map(startOf));
      await looksRight(page, 'logs-last-page');
      await link(page, 'First page').click();
      await seesCount(page, 1000);
    }));

  it('pages through more lines of one nanosecond than a page or an answer takes', async () => {
    const tenant = newTenant('tied');
    const timeNs = nsAgo(1000);
    const streamOf = (app: string, count: number) => ({
      stream: { app },
      values: [-1n, 0n, 1n].flatMap((offsetNs) =>
        numbered(`${app} "${offsetNs}" ä`, offsetNs ? 3 : count).map((line): [string, string] => [
          String(timeNs + offsetNs),
          line,
        ]),
      ),
    });
    const streams = [streamOf('a', 130), streamOf('b', 110), streamOf('crowd', 5200)];
    const linesIn = (count: number) => streams.slice(0, count).flatMap(({ values }) => values.map(([, line]) => line));
    await pushStreams(real, tenant, streams);
    await visit(real.base, async (page) => {
      for (const [order, name] of [
        ['', 'Older logs'],
        ['oldest', 'Newer logs'],
      ] as const) {
        await page.goto(logsOf(real, tenant, { q: '{app=~"a|b"}', limit: '100', order }));
        const pages = await readPages(page, name, readList);
        assert.deepEqual(
          pages.map(({ length }) => length),
          [100, 100, 52],
        );
        assertSameLines(pages.flat(), linesIn(2));
      }
      await page.goto(logsOf(real, tenant, { limit: '2600' }));
      assertSameLines((await readPages(page, 'Older logs', readDownload)).flat(), linesIn(3));

      // A new filter begins with its first page. The address of a line also works if the line is not on the page.
      await page.getByLabel('Search these logs').fill('"crowd \\"0\\" ä 2600"');
      await page.keyboard.press('Enter');
      await seesCount(page, 1);
      await rows(page, 'Lines').click();
      await page.goto(logsOf(real, tenant, { limit: '100', line: parameter(page, 'line') ?? '' }));
      await link(page, 'Context').click();
      const context = page.getByRole('dialog');
      for (const number of [2599, 2601]) await sees(context, `crowd "0" ä ${number}`);
      await sees(context.getByRole('option', { selected: true }), 'ä 2600');

      await page.goto(logsOf(real, tenant, { q: '{app="a"}', tab: 'live' }));
      await sees(page, '136 lines');
      const later = String(nsAgo(0));
      await pushStreams(real, tenant, [
        { stream: { app: 'a' }, values: numbered('new', 150).map((line) => [later, line]) },
      ]);
      await sees(page, '286 lines');
    });
  });

  it('requires each word of a search, unless the words are quoted', () =>
    visit(real.base, async (page) => {
      const hasBoth = (line: string) => ['failed', 'root'].every((word) => line.toLowerCase().includes(word));
      const count = linesOfJob(real, 'OpenSSH').filter(hasBoth).length;
      await page.goto(logsOf(real, real.tenants.files, { q: '{job="OpenSSH"} | drop filename' }));
      await page.getByLabel('Search these logs').fill('failed root');
      await page.keyboard.press('Enter');
      await seesCount(page, count);
      await looksRight(page, 'logs-search');
      await link(page, 'Search only lines').click();
      await sees(page.getByLabel('LogQL query'), '"(?i)root"');
      await seesCount(page, count);
      await search(page, 'OpenSSH "root failed"');
      await sees(page, 'No line matches in this range.');
    }));

  it('finds an exception by its type and its trace id, and shows it first', async () => {
    const message = `<img src=x onerror=alert(1)> {{.a}} ${Date.now()}`;
    const type = `Lost${Date.now()}Error`;
    const traceId = await raise(real.old, 'shelf', type, message);
    await raise(real.stable, 'front', type, message);
    await visit(real.base, async (page) => {
      await page.goto(logsOf(real, real.tenants.apps, { refresh: '1s' }));
      await search(page, type.toLowerCase());
      // Each service has the type in a field, and Flask's line for the request has it in the address.
      await seesCount(page, 3);
      const inFields = rows(page, 'Lines').filter({ hasText: `exception_type=${type}` });
      assert.equal(await inFields.count(), 2);
      await inFields.filter({ hasText: real.old.shelf.name }).click();

      const details = page.getByRole('complementary', { name: 'Details of the line' });
      const stack = details.getByRole('figure', { name: 'Exception' }).locator('pre');
      await sees(stack, `${type}: ${message}`);
      const box = await stack.boundingBox();
      const listBox = await page.getByRole('listbox').boundingBox();
      assert.ok(box && listBox && box.width > 500 && box.y < listBox.y + 120, JSON.stringify(box));
      await button(details, 'Copy').click();
      assert.match(await page.evaluate(() => navigator.clipboard.readText()), /^Traceback.*raise_chosen/s);
      await looksRight(page, 'logs-exception');

      // Both services have logged the failure of this request.
      await search(page, traceId);
      await sees(rows(page, 'Lines'), 'shelf has failed for /shelf/raise');
      await sees(rows(page, 'Lines'), 'Exception on /raise');
      await link(page, 'Open the trace').click();
      await until('the trace', () => page.url().includes(`ui/trace/${traceId}`));
    });
  });

  it('finds a number in a field only as a whole word, and tells equal lines apart', async () => {
    const tenant = newTenant('numbers');
    const timeNs = String(nsAgo(1000));
    const values: [string, string, Record<string, string>][] = [
      [timeNs, 'took 1502ms', {}],
      [timeNs, 'answered', { status: '502' }],
      [timeNs, 'answered', { status: '502', retry: 'second' }],
      [timeNs, 'by chance', { span_id: 'ab502cd0ab502cd0' }],
    ];
    await pushStreams(real, tenant, [{ stream: { app: 'numbers' }, values }]);
    await visit(real.base, async (page) => {
      await page.goto(logsOf(real, tenant, { q: '502' }));
      await seesCount(page, 3);
      assertSameLines(await readList(page), ['took 1502ms', 'answered status=502', 'answered status=502']);
      for (const index of [0, 1, 2]) {
        await rows(page, 'Lines').nth(index).click();
        await page.locator(`[aria-selected=true][aria-posinset="${index + 1}"]`).waitFor();
      }
    });
  });

  it('says that there are no lines in a tenant that has only metrics', () =>
    visit(real.base, async (page) => {
      await page.goto(logsOf(real, real.tenants.hosts, { q: 'KeyError' }));
      await sees(page, 'No line matches in this range.');
      assert.equal(await link(page, 'Older logs').count(), 0);
      await looksRight(page, 'logs-none');
    }));

  it('has one name for a level, and no carriage return at the end of a line or a pattern', () =>
    visit(real.base, async (page) => {
      await page.goto(logsOf(real, real.tenants.files, { q: '{job="BGL"}' }));
      const fatal = link(page.locator('.volume'), /^fatal/);
      const count = await fatal.locator('strong').innerText();
      await sees(page.getByRole('complementary', { name: 'Fields' }), `fatal${count}≠`);
      await fatal.click();
      await sees(page.locator('.bar'), `${count} lines`);
      assert.equal(await rows(page, 'Lines').first().locator('.level').innerText(), 'fatal');
      await rows(page, 'Lines').first().click();
      assert.doesNotMatch(await page.locator('.full-line').innerText(), /\\x0d/);

      await page.goto(logsOf(real, real.tenants.files, { q: '{job="OpenSSH"}', tab: 'patterns' }));
      const patterns = card(page, 'Patterns');
      await patterns.locator('code').first().waitFor();
      assert.doesNotMatch(await patterns.innerText(), /\\x0d/);
      await patterns.locator('code').first().click();
      await rows(page, 'Lines').first().waitFor();
    }));

  it('shows the first line on a phone without scrolling, and the other controls on request', () =>
    visit(
      real.base,
      async (page) => {
        await page.goto(logsOf(real, real.tenants.apps, { q: 'KeyError' }));
        await page.locator('.volume .legend').waitFor();
        const { y = 0, height = 0 } = (await rows(page, 'Lines').first().boundingBox()) ?? {};
        assert.ok(y > 0 && y + height < NARROW.height * 0.7, `the first line ends at ${y + height}`);
        await button(page, 'Options').click();
        await page.getByLabel('Order').selectOption('oldest');
        await button(page, 'Alert on this query').waitFor();
      },
      { viewport: NARROW },
    ));
}
