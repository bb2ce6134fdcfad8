// The page Errors, and the errors of a service, compared with the services' own records.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Page } from 'playwright-core';
import { grouped } from '../../../src/core/frame';
import { stepMsOf } from '../../../src/core/range';
import { type App, type Apps, boundsOf, call, type Entry, entriesOf, quietSecondMs, raise } from '../support/apps';
import { address, button, card, link, looksRight, parameter, sees, seesCurve, visit } from '../support/browser';
import { wordOf } from '../support/exceptions';
import { assertNear, cellsOf, tipAt } from '../support/figures';
import { until } from '../support/nodes';
import type { Real } from '../support/real';
import { groupRow, loaded, madeUpErrorsTests, rowFigures, stat } from './errors-made-up';

const BUGS = [
  {
    service: 'shelf',
    type: 'KeyError',
    pattern: "'no shelf for book <_>'",
    message: /^'no shelf for book \d+'$/,
    frame: /shelf\.py", line \d+, in find_book/,
  },
  {
    service: 'front',
    type: 'TypeError',
    pattern: "Cannot read properties of undefined (reading 'url')",
    message: /\(reading 'url'\)$/,
    frame: /at sendCover .*front\.js/,
  },
] as const;

const exceptionsOf = (app: App) => entriesOf(app).flatMap((entry) => (entry.kind === 'exception' ? [entry] : []));
const requestsOf = (app: App) => entriesOf(app).flatMap((entry) => (entry.kind === 'request' ? [entry] : []));

/** Returns a range from before all data until now. Each request is wholly inside or outside of it. */
async function quietRange(real: Real) {
  const endMs = await quietSecondMs();
  const startMs = Math.floor(real.startMs / 1000) * 1000;
  const view = { tenant: real.tenants.apps, from: String(startMs), to: String(endMs), tz: 'utc' };
  return { startMs, endMs, view };
}

/** Loads the page again until the check passes, because the services export in batches. */
const afterExport = (page: Page, check: () => Promise<void>) =>
  until('the exported data', async () => {
    await page.reload();
    await loaded(page);
    await check();
    return true;
  });

function assertSecond(shown: string | undefined, recorded?: Entry): void {
  assert.ok(recorded);
  const { startMs, endMs } = boundsOf(recorded);
  const shownMs = Date.parse(`${shown}Z`);
  assert.ok(shownMs <= endMs && shownMs + 1000 > startMs, `${shown} is not ${new Date(recorded.timeMs).toISOString()}`);
}

async function checkBug(page: Page, real: Real, apps: Apps, bug: (typeof BUGS)[number]): Promise<void> {
  const app = apps[bug.service];
  const { view, ...range } = await quietRange(real);
  const thrown = exceptionsOf(app).filter(
    ({ type, message, timeMs }) => type === bug.type && bug.message.test(message) && timeMs < range.endMs,
  );
  const count = thrown.length.toLocaleString('en-US');
  await page.goto(address('ui/errors', { ...view, service: app.name, find: bug.pattern }));
  const row = groupRow(page, `${bug.type} ${bug.pattern}`);
  await afterExport(page, async () => {
    const figures = await rowFigures(row);
    assert.equal(figures.count, count);
    assert.match(figures.sources, new RegExp(`spans?, ${count} log lines?$`));
  });
  const { first, last, heights } = await rowFigures(row);
  assertSecond(first, thrown[0]);
  assertSecond(last, thrown.at(-1));
  const stepMs = stepMsOf(range, 60);
  const bounds = thrown.map(boundsOf);
  assert.ok(heights.some((height) => height > 0));
  for (const [index, height] of heights.entries()) {
    const fromMs = (Math.floor(range.startMs / stepMs) + index) * stepMs;
    const mayHave = bounds.some(({ startMs, endMs }) => endMs >= fromMs && startMs <= fromMs + stepMs);
    const mustHave = bounds.some(({ startMs, endMs }) => startMs > fromMs && endMs < fromMs + stepMs);
    assert.ok(height > 0 ? mayHave : !mustHave, `step ${index} of the trend ${heights}`);
  }

  await row.getByRole('link').first().click();
  await loaded(page);
  assert.deepEqual(await Promise.all(['Count', 'First in range', 'Last in range'].map((name) => stat(page, name))), [
    count,
    first,
    last,
  ]);
  assert.match(await card(page, 'Stack trace').locator('pre').innerText(), bug.frame);
  const hrefsOf = (all: HTMLAnchorElement[]) => all.map(({ pathname }) => pathname.split('/').at(-1));
  const traceIds = await card(page, 'Newest examples').getByRole('link', { name: 'Trace' }).evaluateAll(hrefsOf);
  const newest = thrown.slice(-8).map(({ traceId }) => traceId);
  assert.deepEqual(traceIds.sort(), newest.sort());
}

async function checkServices(page: Page, real: Real, apps: Apps): Promise<void> {
  const { view, endMs } = await quietRange(real);
  const rowsOf = async (text: RegExp) => {
    const cells = await cellsOf(card(page, 'Errors'));
    return cells
      .map(([count, error = '']) => [count, error.split('\n')[0] ?? ''])
      .filter(([, error = '']) => text.test(error));
  };
  const missing = exceptionsOf(apps.shelf).filter(
    ({ message, timeMs }) => BUGS[0].message.test(message) && timeMs < endMs,
  );
  await page.goto(address('ui/service', { ...view, service: apps.shelf.name }));
  await afterExport(page, async () =>
    assert.deepEqual(await rowsOf(/no shelf/), [[String(missing.length), `KeyError: ${BUGS[0].pattern}`]]),
  );
  const [[callee = ''] = []] = await cellsOf(card(page, 'Callees'));
  await link(card(page, 'Hosts'), apps.shelf.host).waitFor();
  await looksRight(page, 'service-errors');

  await page.goto(address('ui/service', { ...view, service: apps.front.name }));
  // The service records a request after its answer, so only its start is sure to be in the range.
  const requests = requestsOf(apps.front).filter(({ timeMs, durationMs }) => timeMs - durationMs < endMs);
  const byStatus = grouped(requests, ({ status }) => String(status));
  const count = String(byStatus.get('502')?.length);
  await afterExport(page, async () => assert.deepEqual(await rowsOf(/^HTTP 502|no message/), [[count, 'HTTP 502']]));
  const { values } = await tipAt(card(page, 'Error rate'), 0.9);
  for (const value of values.values()) assert.match(value, / %$/);
  const share = requests.filter(({ status }) => status >= 500).length / requests.length;
  await afterExport(page, async () =>
    assertNear(await card(page, 'Error rate').locator('header strong').innerText(), share, 'the error rate'),
  );
  await card(page, 'Errors')
    .getByRole('row', { name: /HTTP 502/ })
    .getByRole('link')
    .first()
    .click();
  await card(page, 'Traces').getByRole('link').first().waitFor();

  await page.goto(address('ui/traces', { tenant: view.tenant, tab: 'graph' }));
  await afterExport(page, async () => {
    const edges = (await cellsOf(card(page, 'Service graph'))).filter(([client]) => client === apps.shelf.name);
    assert.deepEqual(
      edges.map(([, server]) => server),
      [callee.split('\n')[0]],
    );
  });
}

export function realErrorsTests(real: Real): void {
  it('leads by clicks to the new exception, its stack trace and its trace', () =>
    visit(real.base, async (page) => {
      const { shelf, front } = real.stable;
      const startMs = await quietSecondMs();
      const type = `Overdue${wordOf(startMs / 1000)}Error`;
      await call(front, '/books/777');
      await raise(real.stable, 'shelf', type, 'loan 41 is 3 days late');
      const traceId = await raise(real.stable, 'shelf', type, 'loan 42 is 12 days late');
      await page.goto(address('', { tenant: real.tenants.apps, from: String(startMs) }));
      await link(page.getByRole('navigation').first(), /^Errors/).click();
      const row = groupRow(page, `${type} loan <_> is <_> days late`);
      const known = groupRow(page, `KeyError ${BUGS[0].pattern}`).filter({ hasText: shelf.name });
      await afterExport(page, async () => {
        assert.deepEqual([await row.count(), await known.count()], [1, 1]);
        const { count, sources, isNew } = await rowFigures(row);
        assert.deepEqual([count, sources, isNew], ['2', '2 spans, 2 log lines', true]);
      });
      assert.equal((await rowFigures(known)).isNew, false);
      await looksRight(page, 'errors');
      await link(page, /^New \(\d+\)$/).click();
      await known.waitFor({ state: 'detached' });
      await row.getByRole('link').first().click();

      const stack = card(page, 'Stack trace');
      const text = await stack.locator('pre').innerText();
      assert.match(text, new RegExp(`^Traceback[^]+in raise_chosen\\n[^]+\\n${type}: loan 42 is 12 days late$`));
      assert.ok(((await stack.locator('pre').boundingBox())?.width ?? 0) > 1000);
      await button(stack, 'Copy').click();
      assert.equal((await page.evaluate(() => navigator.clipboard.readText())).trim(), text);
      await sees(page.getByRole('heading', { name: type }), 'New');
      for (const title of ['Spans', 'Log lines']) {
        await seesCurve(card(page, title));
        await sees(card(page, title), /count_over_time/);
      }
      await looksRight(page, 'errors-group');
      await link(card(page, 'Newest examples'), shelf.host).click();
      await page.getByRole('heading', { name: `Host ${shelf.host}` }).waitFor();
      await page.goBack();
      await button(card(page, 'Log lines'), 'Alert on this query').click();
      await sees(page, /^Now: 2\b/);
      assert.ok(parameter(page, 'q')?.includes(type));
      assert.equal(parameter(page, 'signal'), 'logs');
      await page.goBack();

      await link(stack, 'Open the trace').click();
      await sees(page, traceId);
      const details = page.getByRole('complementary', { name: 'Details of the span' });
      assert.equal(await details.locator('> header + figure pre').innerText(), text);
      assert.ok(((await details.locator('pre').boundingBox())?.width ?? 0) > 550);
      assert.equal(await details.getByRole('alert').count(), 0);
      await looksRight(page, 'span-exception');
    }));

  for (const conventions of ['old', 'stable'] as const) {
    it(`shows the recorded exceptions of Python and Node, with the ${conventions} conventions`, () =>
      visit(real.base, async (page) => {
        for (const bug of BUGS) await checkBug(page, real, real[conventions], bug);
      }));

    it(`gives a service one row for each error, with the ${conventions} conventions`, () =>
      visit(real.base, (page) => checkServices(page, real, real[conventions])));
  }

  it('keeps hostile exceptions as text, in the page and in its queries', () =>
    visit(real.base, async (page) => {
      const type = `<img/src=x/onerror=alert()>"}${wordOf(Date.now())}`;
      const line = '<script>alert()</script> "} || true `{{ .x }}` (?i)[a-\\ \u202egnp.exe \u001b &a=#';
      const message = `${line}\n<b>second</b> <*>`;
      const shown = line.replace('\u202e', '\\u202e').replace('\u001b', '\\x1b');
      for (const service of ['front', 'shelf'] as const) {
        const traceId = await raise(real.old, service, type, message);
        await page.goto(
          address('ui/errors', { tenant: real.tenants.apps, service: real.old[service].name, find: type }),
        );
        const row = groupRow(page, `${type} ${shown}`);
        await afterExport(page, async () => {
          assert.equal(await card(page, 'Groups of exceptions').locator('tbody tr').count(), 1);
          assert.match((await rowFigures(row)).sources, /spans?, 1 log line$/);
        });
        await row.getByRole('link').first().click();
        await sees(card(page, 'Stack trace').locator('pre'), '<b>second</b> <*>');
        assert.equal(await stat(page, 'Count'), '1');
        assert.equal(await page.locator('main :is(img, script, b)').count(), 0);
        assert.equal(parameter(page, 'type'), type);
        await link(page, 'Show the lines').click();
        await page.getByRole('listbox', { name: 'Lines' }).getByRole('option').waitFor();
        await page.goBack();
        await link(page, 'Show the traces').click();
        await card(page, 'Traces').locator(`a[href*="${traceId}"]`).waitFor();
      }
    }));

  it('says what to send to a tenant without exceptions', () =>
    visit(real.base, async (page) => {
      await page.goto(address('ui/errors', { tenant: real.tenants.hosts }));
      for (const text of ['Spans: this tenant has none', 'Logs: this tenant has none']) await sees(page, text);
      await looksRight(page, 'errors-none');
      await page.goto(address('ui/errors', { tenant: real.tenants.files }));
      await link(page, 'Search the logs for “exception”').waitFor();
      await link(page, 'Set up OpenTelemetry').click();
      await sees(page, 'OTEL_EXPORTER_OTLP_ENDPOINT');
      await page.goto(address('ui/errors', { tenant: real.tenants.apps, show: 'group', type: 'Unknown' }));
      await sees(page, 'This exception did not occur in this range.');
    }));

  madeUpErrorsTests(real);
}
