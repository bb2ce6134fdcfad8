// Each condition and unit of the rule form, from the form to the webhook of a real Alertmanager.
import assert from 'node:assert/strict';
import { before, beforeEach, it } from 'node:test';
import type { Page } from 'playwright-core';
import type { Group } from '../../../src/api/rules';
import type { UNITS } from '../../../src/core/format';
import type { Labels } from '../../../src/core/quote';
import { OPERATORS } from '../../../src/model/condition';
import { input } from '../alerts';
import type { Notification } from '../support/alertmanager';
import { address, button, card, link, looksRight, sees, visit } from '../support/browser';
import { nsAgo, pushLines, store } from '../support/data';
import { until } from '../support/nodes';
import type { Real } from '../support/real';

/** Names the tenant of the pushed data, the namespace of all rules, and the end of their names. */
const RUN = `c${Date.now()}`;
const STOPPED_MS = 600_000;
/** The sources that run send again after so many saved rules, because five minutes of silence count as a stop. */
const SAVES_PER_PUSH = 8;
/** A new group is not found. A node that still works on two previews refuses a third one, which the form repeats. */
const FAILURES = { failures: /status of (404|503)/ };
/** The time of the last data of the sources that have stopped. */
let stoppedMs = 0;

interface Rule {
  name: string;
  tenant: string;
  /** Leads to the form. */
  open(page: Page): Promise<unknown>;
  condition: string;
  threshold?: string;
  scope?: string;
  /** Parts of the sentence and of the present value. */
  reads?: (string | RegExp)[];
  /** Labels of each call of the webhook. A rule without them must never notify. */
  calls: Labels[];
  summary?: RegExp;
}

type Case = [query: string, condition: string, threshold: string, ...values: [whenFalse: number, whenTrue: number]];

/** The metric `m` of each query gets a name of its own. Both values lie so close that no other unit would part them. */
const BY_UNIT: Record<keyof typeof UNITS, Case> = {
  number: ['m_items', 'equals', '1.5k', 1501, 1500],
  seconds: ['m_seconds', 'is above', '900 ms', 0.9, 0.91],
  nanoseconds: ['m_nanoseconds', 'is at least', '2 ms', 1_999_999, 2e6],
  microseconds: ['m_microseconds', 'is below', '0,5 s', 5e5, 499_999],
  // Only the metadata has the unit of this metric.
  milliseconds: ['m_milliseconds_waited', 'is at most', '2 s', 2001, 2000],
  minutes: ['m_seconds / 60', 'is above', '1h30m', 5399, 5401],
  hours: ['m_hours', 'does not equal', '90 min', 1.5, 1.6],
  days: ['m_days', 'is below', '2 w', 14, 13],
  bytes: ['m_bytes', 'is above', '1 GiB', 2 ** 30, 2 ** 30 + 1],
  kibibytes: ['m_bytes / 1024', 'is above', '3 MiB', 3 * 2 ** 20, 3 * 2 ** 20 + 1],
  mebibytes: ['m_mebibytes', 'is at least', '2 GiB', 2047, 2048],
  gibibytes: ['m_bytes / 2 ^ 30', 'is below', '512 MiB', 2 ** 29, 2 ** 29 - 1],
  kilobytes: ['m_kilobytes', 'is above', '2 MB', 2000, 2001],
  megabytes: ['m_bytes / 1e6', 'is above', '2 GB', 2e9, 2.001e9],
  gigabytes: ['m_gigabytes', 'is at most', '500 MB', 0.51, 0.5],
  rate: ['m_per_second', 'is above', '120/min', 2, 2.1],
  perMinute: ['m_per_second * 60', 'is above', '2/s', 2, 2.1],
  byteRate: ['m_bytes_per_second', 'is above', '8 Mbit/s', 1e6, 1e6 + 1],
  mebibyteRate: ['m_bytes_per_second / 1024 / 1024', 'is above', '1 GiB/s', 2 ** 30, 2 ** 30 + 1024],
  bitRate: ['m_bytes_per_second * 8', 'is above', '1 MB/s', 1e6, 1e6 + 1],
  share: ['1 - m_ratio', 'is above', '90 %', 0.11, 0.09],
  percent: ['100 * m_ratio', 'is above', '90%', 0.89, 0.91],
  ratio: ['m_cores', 'is above', '150 %', 1.5, 1.51],
  timestamp: ['m_timestamp_seconds', 'is below', '2030-01-01 00:00 UTC', 1_893_456_000, 1_893_455_999],
  timestampMs: ['m_timestamp_seconds * 1000', 'is above', '2030-01-01', 1_893_456_000, 1_893_456_001],
};
const PUSHED = Object.entries({ ...BY_UNIT, result: ['m_items > 2 * 3', 'has any result', '', 6, 7] as Case }).map(
  ([name, [text, condition, threshold, ...values]], index) => {
    const query = text.replace(/\bm_/, `m${index}_`);
    return { name, query, metric: /m\d+_\w+/.exec(query)?.[0] ?? '', condition, threshold, values };
  },
);

const select = (page: Page, name: string) => page.getByRole('combobox', { name, exact: true });
const chosen = (page: Page, name: string) => select(page, name).locator('option:checked').innerText();
const reading = (page: Page) => card(page, 'Rule in words');
const alertOn = (place: Parameters<typeof button>[0]) => button(place, 'Alert on this query').click();

const formOf = (tenant: string, q: string, signal = '') => ({
  tenant,
  open: (page: Page) => page.goto(address('ui/rule', { tenant, q, signal })),
});

/** Sends one sample of each gauge, for the series with this label `side`. */
async function pushValues(real: Real, side: string, values: [metric: string, value: number][], agoMs = 0) {
  const attributes = [{ key: 'side', value: { stringValue: side } }];
  const metrics = values.map(([name, asDouble]) => ({
    name,
    unit: name.endsWith('_waited') ? 'ms' : '',
    gauge: { dataPoints: [{ attributes, timeUnixNano: String(nsAgo(agoMs)), asDouble }] },
  }));
  const document = { resourceMetrics: [{ scopeMetrics: [{ metrics }] }] };
  await store(real, RUN, 'v1/metrics', document);
}

const pushCases = (real: Real, side: string, isTrue: boolean) =>
  pushValues(
    real,
    side,
    PUSHED.map(({ metric, values }) => [metric, values[isTrue ? 1 : 0]]),
  );

const SLOW_LINES = ['took=1.2s'];

/** The service `busy` has the pod `b` that has stopped, and `c` that runs. All of the service `gone` has stopped. */
async function pushPast(real: Real): Promise<void> {
  await pushValues(real, 'gone', [['beat', 1]], STOPPED_MS);
  await pushLines(real, RUN, { service_name: 'gone', pod: 'a' }, SLOW_LINES, nsAgo(STOPPED_MS));
  await pushLines(real, RUN, { service_name: 'busy', pod: 'b' }, SLOW_LINES, nsAgo(STOPPED_MS));
  for (let agoMs = STOPPED_MS; agoMs > 0; agoMs -= 120_000)
    await pushLines(real, RUN, { service_name: 'busy', pod: 'c' }, SLOW_LINES, nsAgo(agoMs));
  stoppedMs = Date.now() - STOPPED_MS;
}

/** `isTrue` says whether the series with the side `changing` meet their conditions. */
async function pushPresent(real: Real, isTrue: boolean): Promise<void> {
  await Promise.all([
    pushCases(real, 'changing', isTrue),
    pushCases(real, 'steady', false),
    pushValues(real, 'busy', [['beat', 1]]),
    pushLines(real, RUN, { service_name: 'busy', pod: 'c' }, SLOW_LINES),
    pushLines(real, RUN, { service_name: 'quick', pod: 'd' }, [`took=800ms text=${'x'.repeat(2000)}`]),
  ]);
}

function gapRules(): Rule[] {
  const logs = (query: string) => formOf(RUN, query, 'logs');
  const all = logs('{pod=~".+"}');
  const gone = [{ service_name: 'gone' }];
  const absent = 'has no data';
  return [
    {
      name: 'ServiceQuiet',
      ...all,
      condition: 'equals',
      threshold: '0',
      reads: [/^Now: 0 to \d+ in 3 series, of which 1 meets the condition\.$/],
      calls: gone,
    },
    {
      name: 'StreamQuiet',
      ...all,
      condition: absent,
      scope: 'One for each stream',
      reads: [
        'has no lines within 5 min, with one alert for each combination of pod and service_name that had lines',
        'in 2 series. 2 other series have stopped.',
      ],
      calls: [{ pod: 'a' }, { pod: 'b' }],
      summary: /has no lines within 5 min\. pod=[ab] service_name=(gone|busy)$/,
    },
    { name: 'AllQuiet', ...all, condition: absent, scope: 'One for all lines together', calls: [] },
    { name: 'OneQuiet', ...logs('{service_name="gone"}'), condition: 'is at most', threshold: '0', calls: gone },
    { name: 'NeverLogged', ...logs('{pod="never"}'), condition: 'is below', threshold: '1', calls: [{}] },
    { name: 'NoLines', ...logs('{service_name="gone"}'), condition: absent, calls: gone },
    { name: 'SeriesGone', ...formOf(RUN, 'avg(beat)'), condition: absent, calls: [{ side: 'gone' }] },
    { name: 'NeverSent', ...formOf(RUN, 'beat{side="never"}'), condition: absent, calls: [{ side: 'never' }] },
    { name: 'StillSent', ...formOf(RUN, 'absent(beat)'), condition: absent, calls: [] },
    { name: 'NoneLeft', ...formOf(RUN, 'count(beat{side="gone"})'), condition: 'equals', threshold: '0', calls: [{}] },
    {
      name: 'Searched',
      tenant: RUN,
      open: async (page) => {
        await page.goto(address('ui/logs', { tenant: RUN, q: 'TOOK=800ms quick' }));
        await alertOn(page);
      },
      condition: 'is at least',
      threshold: '1',
      calls: [{ service_name: 'quick' }],
      summary: /^The number of lines of any service with “TOOK=800ms” and “quick” in 5 min is at least 1: \d+\./,
    },
    {
      name: 'SlowLines',
      ...logs('max_over_time({pod=~".+"} | logfmt | unwrap duration(took) [5m]) by (pod)'),
      condition: 'is above',
      threshold: '900 ms',
      reads: ['800 ms to 1200 ms in 2 series, of which 1 meets the condition'],
      calls: [{ pod: 'c' }],
    },
    {
      name: 'LoudLines',
      ...logs('sum by (pod) (bytes_rate({pod=~".+"}[5m]))'),
      condition: 'is above',
      threshold: '100 B/min',
      calls: [{ pod: 'd' }],
    },
  ];
}

/** Returns two rules with one threshold: the first holds on the data, and its opposite does not. */
function bothWays(rule: Rule): Rule[] {
  const condition = rule.condition === 'is above' ? 'is below' : 'is above';
  return [rule, { ...rule, name: `Not${rule.name}`, condition, reads: [], calls: [] }];
}

async function realRules(real: Real): Promise<Rule[]> {
  const { apps, hosts, files } = real.tenants;
  const fromCard = (tenant: string, metric: string) => ({
    tenant,
    open: async (page: Page) => {
      await page.goto(address('graph', { tenant, metric }));
      await link(card(page, metric), metric).click();
      await alertOn(page);
    },
  });
  const fromService = (graph: string) => ({
    tenant: apps,
    open: async (page: Page) => {
      await page.goto(address('ui/service', { tenant: apps, service: real.old.front.name }));
      await alertOn(card(page, graph));
    },
  });
  const exposed = await (await fetch(`${real.exporter}/metrics`)).text();
  const filesystems = [...exposed.matchAll(/^node_filesystem_avail_bytes\{.*mountpoint="([^"]*)"/gm)].map(
    ([, mountpoint = '']) => ({ instance: new URL(real.exporter).host, mountpoint }),
  );
  assert.ok(filesystems.length > 0, 'the node exporter reports no filesystem');
  const below = { condition: 'is below', calls: [{}] };
  const traceql = '{ status = error && kind = server } | rate() by (resource.service.name)';
  return [
    ...bothWays({
      name: 'Flask',
      ...fromCard(apps, 'http_server_duration_milliseconds_bucket'),
      ...below,
      // Requests on a busy machine can take a second.
      threshold: '9000 ms',
      reads: [
        'Fires when the p95 of http_server_duration_milliseconds is below 9000 ms, but',
        /[\d.]+ ms, which meets/,
      ],
      summary: /^The p95 of http_server_duration_milliseconds is below 9000 ms: [\d.]+ ms\.$/,
    }),
    ...bothWays({
      name: 'Memory',
      ...formOf(hosts, '100 * (1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes)'),
      ...below,
      threshold: '99.9%',
      reads: [/[\d.]+ %, which meets/],
    }),
    ...bothWays({
      name: 'Filesystem',
      ...fromCard(hosts, 'node_filesystem_avail_bytes'),
      ...below,
      threshold: '900 PB',
      reads: ['node_filesystem_avail_bytes is below 900 PB, with one alert for each series'],
      calls: filesystems,
      summary: /is below 900 PB: [\d.]+\w*B\. device=.* instance=127\.0\.0\.1:\d+ job=node mountpoint=\//,
    }),
    {
      name: 'ApacheStopped',
      tenant: files,
      open: async (page) => {
        await page.goto(address('ui/logs', { tenant: files, q: '{job="Apache"}' }));
        await alertOn(page);
        // The agent has sent the whole file less than five minutes ago.
        const query = input(page, 'LogQL query');
        await query.fill((await query.inputValue()).replace('[5m]', '[5s]'));
      },
      ...below,
      threshold: '1',
      reads: [
        'is below 1, with one alert for each service that had lines in the last 1 h',
        'Now: 0, which meets the condition.',
      ],
      calls: [{ service_name: 'Apache' }],
    },
    {
      name: 'ShelfStopped',
      ...formOf(apps, `{service_name="${real.old.shelf.name}"}`, 'logs'),
      ...below,
      threshold: '1',
      calls: [],
    },
    { name: 'Rate', ...fromService('Rate'), condition: 'is above', threshold: '1/h', calls: [{}] },
    // Two of ten requests fail.
    ...bothWays({ name: 'Errors', ...fromService('Error rate'), condition: 'is above', threshold: '5 %', calls: [{}] }),
    { name: 'Latency', ...fromService('p95'), condition: 'is above', threshold: '9000 ms', calls: [] },
    {
      name: 'Spans',
      tenant: apps,
      open: async (page) => {
        await page.goto(address('ui/traces', { tenant: apps, q: traceql }));
        await alertOn(page);
      },
      condition: 'is above',
      threshold: '0/s',
      calls: [real.old, real.stable].flatMap(({ front, shelf }) => [{ service: front.name }, { service: shelf.name }]),
    },
  ];
}

async function save(page: Page, { name, open, condition, threshold, scope, reads = [] }: Rule): Promise<void> {
  await open(page);
  await select(page, 'Condition').selectOption({ label: condition });
  if (scope) await select(page, 'Alerts').selectOption({ label: scope });
  const texts = { Name: name + RUN, Threshold: threshold, For: '0s', Namespace: RUN };
  for (const [field, text] of Object.entries(texts)) if (text) await input(page, field).fill(text);
  for (const text of reads) await sees(reading(page), text);
  await input(page, 'Interval').fill('3s');
  await button(page, 'Save rule').click();
  await button(page, 'Save rule').waitFor({ state: 'detached' });
}

async function runningRules(real: Real) {
  const answers = [RUN, ...Object.values(real.tenants)].flatMap((tenant) =>
    ['metrics', 'logs'].map(async (signal): Promise<Group[]> => {
      const headers = { 'x-scope-orgid': tenant, 'x-trine-rules': signal };
      const response = await fetch(`${real.url}/api/v1/rules?file[]=${RUN}`, { headers });
      return (await response.json()).data.groups;
    }),
  );
  return (await Promise.all(answers)).flat().flatMap(({ rules }) => rules);
}

async function callsOf(real: Real): Promise<(name: string) => Notification[]> {
  const all: Notification[] = await (await fetch(real.notifications)).json();
  return (name) => all.filter(({ labels }) => labels.alertname === name + RUN);
}

const has = (labels: Labels, wanted: Labels) => Object.entries(wanted).every(([name, text]) => labels[name] === text);

/**
 * Checks that each rule has made its calls and no others. A call would have arrived by then, because each rule has
 * been evaluated anew without an error, and an alert that began after that has reached the webhook.
 */
async function assertCalls(real: Real, rules: Rule[], sentinel: string): Promise<void> {
  await until('all calls of the webhook', async () => {
    const of = await callsOf(real);
    const missing = rules.filter(
      ({ name, calls }) => !calls.every((call) => of(name).some((one) => has(one.labels, call))),
    );
    assert.deepEqual(
      missing.map(({ name }) => name),
      [],
    );
    return true;
  });
  const sinceMs = Date.now();
  const running = await until('an evaluation of each rule', async () => {
    const all = await runningRules(real);
    const late = all.filter(({ health, lastEvaluation }) => health !== 'ok' || Date.parse(lastEvaluation) < sinceMs);
    assert.deepEqual(
      late.map(({ name, lastError }) => `${name} ${lastError}`),
      [],
    );
    return all;
  });
  const group = { name: sentinel, interval: '1s', rules: [{ alert: sentinel + RUN, expr: 'vector(1)' }] };
  await store(real, RUN, `config/v1/rules/${RUN}`, group);
  await until('the sentinel', async () => (await callsOf(real))(sentinel).length > 0);

  const of = await callsOf(real);
  for (const { name, calls, summary = /./ } of rules) {
    assert.equal(running.find((rule) => rule.name === name + RUN)?.alerts?.length, calls.length, `alerts of ${name}`);
    for (const { labels, annotations } of of(name)) {
      assert.ok(
        calls.some((call) => has(labels, call)),
        `${name} has notified about ${JSON.stringify(labels)}`,
      );
      assert.match(annotations.summary ?? '', summary);
      assert.doesNotMatch(annotations.summary ?? '', /error expanding|__name__/);
    }
  }
}

/** The time before the first lines would give one more alert, and a preview begins up to an interval before its range. */
function edit(page: Page, tenant: string, name: string, signal = '') {
  const key = { tenant, signal, namespace: RUN, group: name + RUN, rule: name + RUN };
  return page.goto(address('ui/rule', { ...key, from: String(stoppedMs + 60_000) }));
}

export function realAlertsTests(real: Real): void {
  before(() => pushPast(real));
  beforeEach(() => pushPresent(real, false));
  formTests(real);

  it('notifies for each condition and unit while it is true, and never while it is false', async () => {
    const pushed = PUSHED.map(({ query, ...rule }): Rule => ({ ...rule, ...formOf(RUN, query), calls: [] }));
    const rules = [...gapRules(), ...pushed, ...(await realRules(real))];
    assert.deepEqual(new Set(rules.map(({ condition }) => condition)), new Set(OPERATORS.values()));
    const saveAll = async (page: Page) => {
      for (const [index, rule] of rules.entries()) {
        await save(page, rule);
        if ((rules.length - 1 - index) % SAVES_PER_PUSH === 0) await pushPresent(real, false);
      }
    };
    await visit(real.base, saveAll, FAILURES);
    await assertCalls(real, rules, 'First');

    await pushPresent(real, true);
    const changed = pushed.map((rule) => ({ ...rule, calls: [{ side: 'changing' }], summary: / side=changing$/ }));
    await assertCalls(real, changed, 'Second');
  });

  it('reads the saved rules back', () =>
    visit(
      real.base,
      async (page) => {
        await edit(page, RUN, 'milliseconds');
        assert.equal(await input(page, 'Threshold').inputValue(), '2 s');
        await input(page, 'Threshold').fill('3 s');
        assert.match(await input(page, 'Summary').inputValue(), /is at most 3 s/);
        await sees(card(page, 'Preview'), '<= 3000');

        await edit(page, RUN, 'StreamQuiet', 'logs');
        assert.equal(await chosen(page, 'Condition'), 'has no data');
        assert.equal(await chosen(page, 'Alerts'), 'One for each stream');
        await sees(page, 'would have fired 2 times');
        await looksRight(page, 'rule-no-data');

        await edit(page, real.tenants.hosts, 'Filesystem');
        assert.equal(await chosen(page, 'Alerts'), 'One for each series');
        await select(page, 'Alerts').selectOption({ label: 'One for all series together' });
        await sees(card(page, 'Preview'), 'sum(node_filesystem_avail_bytes) < 9');
      },
      FAILURES,
    ));
}

function formTests(real: Real): void {
  it('refuses a threshold that does not fit the query, and warns of one that is out of reach', () =>
    visit(
      real.base,
      async (page) => {
        await formOf(real.tenants.hosts, 'node_load1').open(page);
        await input(page, 'Name').fill('Load');
        await input(page, 'Threshold').fill('90 %');
        await button(page, 'Save rule').click();
        await sees(page.getByRole('alert'), 'Enter the threshold as a plain number');

        const p95 = 'histogram_quantile(0.95, sum by (le) (rate(http_server_duration_milliseconds_bucket[5m])))';
        await formOf(real.tenants.apps, p95).open(page);
        await input(page, 'Threshold').fill('1 min');
        await sees(page, 'The highest bucket of this histogram ends at 10 s');
        await input(page, 'Threshold').fill('900 ms');
        await sees(card(page, 'Preview'), / > 900$/);
        await sees(card(page, 'Preview'), /^In this range/);
        await looksRight(page, 'rule-units');

        await page.goto(address('graph', { tenant: real.tenants.hosts, 'g0.expr': 'node_boot_time_seconds' }));
        await sees(page.getByRole('table'), /^20\d\d-\d\d-\d\d \d\d:\d\d:\d\d$/);
        await looksRight(page, 'boot-time');
      },
      FAILURES,
    ));

  it('opens a rule of an earlier release as it is, and offers to let it fire without lines', async () => {
    const expr = 'sum by (service_name) (count_over_time({pod=~".+"} [5m])) < 1';
    const group = { name: `Old${RUN}`, interval: '3s', rules: [{ alert: `Old${RUN}`, expr }] };
    await store(real, RUN, `loki/api/v1/rules/${RUN}`, group);
    const test = async (page: Page) => {
      await edit(page, RUN, 'Old', 'logs');
      await sees(reading(page), 'but not without lines');
      await sees(page, 'would not have fired');
      await page.getByLabel('Count no lines as 0').check();
      await sees(page, 'would have fired 1 time');
      await looksRight(page, 'rule-zeros');
    };
    await visit(real.base, test, FAILURES);
  });

  it('says why a query of spans gives no rule', () =>
    visit(real.base, async (page) => {
      const open = (tenant: string, traceql: string) => page.goto(address('ui/rule', { tenant, traceql }));
      await open(real.tenants.apps, '{ span.http.route = "/books" } | rate()');
      await sees(page, 'Span metrics have no label for “http.route”');
      assert.equal(await button(page, 'Save rule').count(), 0);
      await open(real.tenants.files, '{ } | rate()');
      await sees(page, 'the metrics generator is off');
      await sees(reading(page), 'Now: no data.');
      await looksRight(page, 'rule-no-spans');
    }));
}
