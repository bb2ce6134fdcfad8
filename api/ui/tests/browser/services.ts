// Each figure on Home and on a service's page, compared with the value that the demo's raw spans and lines give.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Page } from 'playwright-core';
import { grouped, total } from '../../src/core/frame';
import { address, card, link, looksRight, sees, visit } from './support/browser';
import { nsAgo, post } from './support/data';
import {
  assertGroups,
  assertNear,
  assertP95,
  assertSparkline,
  cellsOf,
  errorShare,
  failed,
  maxSeconds,
  numberOf,
  tipAt,
} from './support/figures';
import { until } from './support/nodes';
import { exported, type RawLine, type RawSpan } from './support/raw';
import type { Shop } from './support/shop';

const SERVICES = ['cart', 'catalog', 'checkout', 'frontend', 'payment', 'shipping'];
const RANGE_S = 1369.6;
const STEP_S = 30;
const STEP_MS = STEP_S * 1000;
/** Places in the range, as shares of it. The first one is in an incident. */
const PLACES = [0.49, 0.95];
/** Calls to a peer without spans come from counters, which have a sample every 15 s. */
const ESTIMATE_TOLERANCE = 0.05;

type Demo = Awaited<ReturnType<typeof loadDemo>>;

/** The range has data on both sides, and neither of its ends is that of a step. */
async function loadDemo(shop: Shop) {
  const all = await exported(shop.node, 'demo');
  const startMs = Math.floor(Math.min(...all.spans.map((span) => span.startMs)) / 1000) * 1000 + 307_700;
  const endMs = startMs + Math.round(RANGE_S * 1000);
  const spans = all.spans.filter((span) => span.startMs > startMs && span.startMs <= endMs);
  const firstStep = Math.floor(startMs / STEP_MS);
  const stepsCount = Math.ceil(endMs / STEP_MS) - firstStep + 1;
  return {
    stepEndsMs: Array.from({ length: stepsCount }, (_, index) => (firstStep + index) * STEP_MS),
    allSpans: all.spans,
    spans,
    view: { tenant: 'demo', from: String(startMs), to: String(endMs), tz: 'utc', refresh: 'off' },
    requests: (name: string) => spans.filter(({ service, isServer }) => service === name && isServer),
    lines: (name: string) =>
      all.lines.filter(({ service, timeMs }) => service === name && timeMs >= startMs && timeMs < endMs),
  };
}

const bytesOf = (lines: RawLine[]) => total(lines.map(({ text }) => Buffer.byteLength(text)));
const inStep = (spans: RawSpan[], endMs: number) =>
  spans.filter(({ startMs }) => startMs > endMs - STEP_MS && startMs <= endMs);

async function checkRates(page: Page, title: string, curves: Map<string, RawSpan[]>): Promise<void> {
  for (const place of PLACES) {
    const { timeMs, values } = await tipAt(card(page, title), place);
    assert.deepEqual([...values.keys()].sort(), [...curves.keys()].sort());
    for (const [name, spans] of curves)
      assertNear(values.get(name), inStep(spans, timeMs).length / STEP_S, `${title} of ${name}`);
  }
}

async function checkTable(page: Page, demo: Demo): Promise<void> {
  await sees(card(page, 'Services'), 'KiB');
  const found = await cellsOf(card(page, 'Services'));
  assert.deepEqual(found.map(([name]) => name).sort(), SERVICES);
  for (const [name = '', rate, errors, p95, volume] of found) {
    const requests = demo.requests(name);
    assertNear(rate, requests.length / RANGE_S, `the rate of ${name}`);
    assertNear(errors, errorShare(requests), `the share of errors of ${name}`);
    assertP95(p95, requests, name);
    assertNear(volume, bytesOf(demo.lines(name)), `the log volume of ${name}`);
  }
}

async function checkSparklines(page: Page, demo: Demo, name: string): Promise<void> {
  const cells = card(page, 'Services')
    .locator('tr', { has: page.getByRole('link', { name }) })
    .locator('td');
  // Steps of spans are whole, so those at both ends reach beyond the range.
  const requests = demo.allSpans.filter(({ service, isServer }) => service === name && isServer);
  const counts = (spans: RawSpan[]) => demo.stepEndsMs.map((endMs) => inStep(spans, endMs).length);
  await assertSparkline(cells.nth(1), counts(requests).slice(0, -1), `the rate of ${name}`);
  await assertSparkline(cells.nth(2), counts(failed(requests)), `the error rate of ${name}`);
  const lines = demo.lines(name);
  const volumes = demo.stepEndsMs.map((endMs) =>
    bytesOf(lines.filter(({ timeMs }) => timeMs >= endMs - STEP_MS && timeMs < endMs)),
  );
  await assertSparkline(cells.nth(4), volumes.at(-1) ? volumes : volumes.slice(0, -1), `the log volume of ${name}`);
}

async function checkLatestLines(page: Page, demo: Demo): Promise<void> {
  const times = card(page, 'Latest logs').locator('time');
  await times.first().waitFor();
  const newest = SERVICES.flatMap(demo.lines).sort((a, b) => b.timeMs - a.timeMs);
  const timeOf = ({ timeMs }: RawLine) => new Date(timeMs).toISOString().slice(5, 23).replace('T', ' ');
  const found = await times.allTextContents();
  assert.deepEqual(found, newest.slice(0, 10).map(timeOf));
  for (const [index, text] of (await card(page, 'Latest logs').locator('.text').allTextContents()).entries())
    assert.ok(
      newest.some((line) => line.text === text && timeOf(line) === found[index]),
      `no such line: ${text}`,
    );
}

async function checkGraph(page: Page, demo: Demo): Promise<void> {
  const boxes = card(page, 'Service graph').locator('.node');
  await boxes.first().waitFor();
  const names = await boxes.locator('title').allTextContents();
  const figures = await boxes.locator('.small').allTextContents();
  assert.deepEqual(names.toSorted(), [...SERVICES, 'postgresql', 'redis', 'user'].sort());
  for (const [index, name] of names.entries()) {
    if (name === 'user') continue;
    const [, about, calls, errors = '0'] = /^(≈ )?(\S+) calls(?:, (.+) fail)?$/.exec(figures[index] ?? '') ?? [];
    assert.equal(!about, SERVICES.includes(name));
    const spans = about ? demo.spans.filter(({ database }) => database === name) : demo.requests(name);
    assertNear(calls, spans.length, `the count of calls to ${name}`, about ? ESTIMATE_TOLERANCE : undefined);
    assertNear(errors, errorShare(spans), `the share of errors of ${name}`);
  }
}

async function checkEdges(page: Page, demo: Demo): Promise<void> {
  const edges = grouped(
    demo.spans.filter((span) => span.isServer || span.database),
    ({ parent, database, service }) => `${parent?.service ?? 'user'} ${database ?? service}`,
  );
  const found = await cellsOf(card(page, 'Service graph'));
  assert.equal(found.length, edges.size);
  for (const [client, server, calls, errors] of found) {
    const spans = edges.get(`${client} ${server}`) ?? [];
    assertNear(calls, spans.length, `the count of calls from ${client} to ${server}`, ESTIMATE_TOLERANCE);
    assertNear(errors, errorShare(spans), `the share of errors from ${client} to ${server}`, ESTIMATE_TOLERANCE);
  }
}

async function checkHeadlines(page: Page, requests: RawSpan[]): Promise<void> {
  const headline = (title: string) => card(page, title).locator('header strong').innerText();
  assertNear(await headline('Rate'), requests.length / RANGE_S, 'the rate');
  assertNear(await headline('Error rate'), errorShare(requests), 'the share of errors');
  const [, p95, max] = /^(.+) \(max (.+)\)$/.exec(await headline('p95')) ?? [];
  assertP95(p95, requests, 'the service');
  assertNear(max, maxSeconds(requests), 'the max');
}

async function checkCurves(page: Page, requests: RawSpan[]): Promise<void> {
  await checkRates(page, 'Rate', new Map([['requests', requests]]));
  for (const place of PLACES) {
    const { timeMs, values } = await tipAt(card(page, 'Error rate'), place);
    const spans = inStep(requests, timeMs);
    if (spans.length > 0) assertNear(values.get('failed'), errorShare(spans), 'the share of errors in a step');
    else assert.equal(values.size, 0);
  }
  for (const place of PLACES) {
    const { timeMs, values } = await tipAt(card(page, 'p95'), place);
    const spans = inStep(requests, timeMs);
    if (spans.length > 0) assertP95(values.get('p95'), spans, 'a step');
    else assert.equal(values.size, 0);
  }
}

async function checkGroups(page: Page, demo: Demo, name: string): Promise<void> {
  const parents = new Set(demo.allSpans.filter(({ service }) => service === name).map(({ parent }) => parent));
  const callers = demo.spans.filter((span) => parents.has(span) && span.service !== name);
  const callees = demo.spans.filter((span) => span.parent?.service === name && (span.isServer || span.database));
  const tables = {
    Operations: grouped(demo.requests(name), (span) => span.name),
    Pods: grouped(demo.requests(name), (span) => span.pod),
    Callers: grouped(callers, (span) => span.service),
    Callees: grouped(callees, (span) => span.database ?? span.service),
  };
  for (const [title, groups] of Object.entries(tables)) await assertGroups(card(page, title), groups);
  const errors = grouped(failed(demo.spans.filter(({ service }) => service === name)), ({ error = '' }) => error);
  assert.deepEqual(
    (await cellsOf(card(page, 'Errors'))).map(([count, text]) => [text?.split('\n')[0], numberOf(count)]).sort(),
    [...errors].map(([text, spans]) => [text, spans.length]).sort(),
  );
  for (const [text, spans] of errors) {
    const row = card(page, 'Errors').getByRole('row').filter({ hasText: text });
    await row.scrollIntoViewIfNeeded();
    for (const operation of new Set(spans.map((span) => span.name))) await sees(row, operation);
  }
}

/** Compares each row with a span of the trace that it links to, and returns these spans. */
async function checkSpans(page: Page, title: string, candidates: RawSpan[]): Promise<RawSpan[]> {
  const found = await cellsOf(card(page, title));
  const hrefsOf = (all: HTMLAnchorElement[]) => all.map(({ href }) => href);
  const hrefs = await card(page, title).locator('tbody a').evaluateAll(hrefsOf);
  assert.equal(found.length, Math.min(6, candidates.length));
  return found.map(([summary, start, duration], index) => {
    const { pathname, searchParams } = new URL(hrefs[index] ?? '');
    const span = candidates.find(
      ({ traceId, id, name, error }) =>
        pathname.endsWith(traceId) &&
        summary?.startsWith(`${name}\n`) &&
        searchParams.get('span') === (error ? null : id),
    );
    assert.ok(span, `${summary} does not belong in ${title}`);
    assert.deepEqual(summary?.split(/\n+/), [span.name, span.pod, span.error ?? []].flat());
    assert.equal(start, new Date(span.startMs).toISOString().slice(11, 19));
    assertNear(duration, span.seconds, 'the duration');
    return span;
  });
}

async function checkTraces(page: Page, demo: Demo, name: string): Promise<void> {
  // A search also finds traces that only overlap the range.
  const own = demo.allSpans.filter(({ service }) => service === name);
  await checkSpans(page, 'Failed traces', failed(own));
  const good = demo.requests(name).filter(({ error }) => !error);
  const [, min] = /took (.+) or more/.exec(await card(page, 'Slow traces').locator('p.dim').innerText()) ?? [];
  assertP95(min, good, 'the good requests');
  const slow = own.filter(({ isServer, error, seconds }) => isServer && !error && seconds >= numberOf(min));
  assert.ok(maxSeconds(await checkSpans(page, 'Slow traces', slow)) >= maxSeconds(good), 'the slowest is missing');
}

export function servicesTests(shop: Shop): void {
  let loading: Promise<Demo> | undefined;
  const open = (path: string, params: Record<string, string>, test: (page: Page, demo: Demo) => Promise<void>) =>
    visit(shop.base, async (page) => {
      loading ??= loadDemo(shop);
      const demo = await loading;
      await page.goto(address(path, { ...demo.view, ...params }));
      await test(page, demo);
    });

  it('shows the figures of the raw spans and lines on Home and in the service graph', () =>
    open('', {}, async (page, demo) => {
      await checkTable(page, demo);
      for (const name of SERVICES) await checkSparklines(page, demo, name);
      await checkLatestLines(page, demo);
      await checkGraph(page, demo);
      const byService = (spans: RawSpan[]) => grouped(spans, ({ service }) => service);
      await checkRates(page, 'Requests', byService(SERVICES.flatMap(demo.requests)));
      await checkRates(page, 'Failed requests', byService(failed(SERVICES.flatMap(demo.requests))));
      await link(page, 'All calls').click();
      await checkEdges(page, demo);
    }));

  for (const service of SERVICES) {
    it(`shows the figures of the raw spans on the page of ${service}`, () =>
      open('ui/service', { service }, async (page, demo) => {
        await checkHeadlines(page, demo.requests(service));
        await checkGroups(page, demo, service);
        await checkTraces(page, demo, service);
        await checkCurves(page, demo.requests(service));
      }));
  }

  it('keeps pods of the same name in two namespaces apart', async () => {
    const [startTimeUnixNano, endTimeUnixNano] = [300_000, 299_000].map((ms) => String(nsAgo(ms)));
    const span = {
      spanId: 'ab'.repeat(8),
      name: 'get',
      kind: 2,
      status: { code: 2 },
      startTimeUnixNano,
      endTimeUnixNano,
    };
    const resourceSpans = ['prod', 'prod', 'test'].map((namespace, index) => {
      const pairs = Object.entries({ 'service.name': 'db', 'k8s.pod.name': 'db-0', 'k8s.namespace.name': namespace });
      return {
        resource: { attributes: pairs.map(([key, stringValue]) => ({ key, value: { stringValue } })) },
        scopeSpans: [{ spans: [{ ...span, traceId: String(index).padStart(32, 'f') }] }],
      };
    });
    await until('stored spans', async () => (await post(shop.node, 'twins', 'v1/traces', { resourceSpans })).ok);
    await visit(shop.base, async (page) => {
      await page.goto('ui/service?tenant=twins&service=db');
      for (const title of ['Errors', 'Pods'])
        for (const namespace of [/^prod$/, /^test$/]) await sees(card(page, title), namespace);
      await looksRight(page, 'namespaces');
      await link(card(page, 'Pods'), '2').click();
      await sees(card(page, 'Traces'), /^2 traces$/);
    });
  });

  it('groups spans by an attribute, and compares failed and slow ones with the others, as the raw spans do', () =>
    open('ui/traces', { service: 'payment' }, async (page, demo) => {
      const spans = demo.spans.filter(({ service }) => service === 'payment');
      await link(page, 'Groups').click();
      await page.getByLabel('Group by').selectOption('span.db.system.name');
      await link(page, '(no value)').waitFor();
      await assertGroups(
        card(page, 'Groups'),
        grouped(spans, ({ database }) => database ?? '(no value)'),
      );
      await looksRight(page, 'groups');

      await link(page, '(no value)').click();
      await link(page, 'Failed vs. good').click();
      const requests = demo.requests('payment');
      const good = requests.filter(({ error }) => !error);
      await sees(page, `${failed(requests).length} failed spans, compared with ${good.length} good spans`);
      const first = card(page, 'resource.k8s.pod.name').getByRole('listitem').first();
      const pod = failed(requests)[0]?.pod ?? '';
      const [ofFailed, ofGood] = await first.locator('.number').allInnerTexts();
      assert.deepEqual([await first.getByRole('link').innerText(), ofFailed], [pod, '100 %']);
      assertNear(ofGood, good.filter((span) => span.pod === pod).length / good.length, 'the share of good spans');
      const differences = (await page.getByText(/^differs by/).allInnerTexts()).map((text) => numberOf(text.slice(11)));
      assert.deepEqual(
        differences,
        differences.toSorted((a, b) => b - a),
      );
      assert.deepEqual(
        await card(page, 'Comparison')
          .getByRole('heading', { name: /status|error/i })
          .allInnerTexts(),
        [],
      );
      await looksRight(page, 'comparison');

      await link(page, 'Slow vs. fast').click();
      const summary = () => card(page, 'Comparison').locator('> p').innerText();
      const [, count, min] = await until('slow spans', async () =>
        /^(\d+) slow spans of (.+?) or more/.exec(await summary()),
      );
      assertP95(min, requests, 'payment');
      assert.equal(numberOf(count), requests.filter(({ seconds }) => seconds >= numberOf(min)).length);
      await link(first, pod).click();
      await link(page, 'Failed vs. good').click();
      await sees(page, `compared with ${good.filter((span) => span.pod === pod).length} good spans`);
    }));
}
