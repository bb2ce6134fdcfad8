// The page of hosts and pods, and Home, on real data.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import type { Locator, Page } from 'playwright-core';
import { address, button, card, link, looksRight, parameter, rows, sees, seesCurve, visit } from '../support/browser';
import { nsAgo, pushLines, pushTrace, store } from '../support/data';
import { cellsOf, tipAt } from '../support/figures';
import {
  cadvisor,
  GIB,
  type HostFacts,
  hostMetrics,
  kubeletOfHost,
  kubeState,
  MIB,
  nodeExporter,
  type PodFacts,
  scraped,
} from '../support/fleet';
import { until } from '../support/nodes';
import { outside } from '../support/outside';
import type { Real } from '../support/real';
import { type Labels, remoteWrite, type Series, samplesOfPage } from '../support/remote-write';

const MARKUP = '<img src=x onerror=alert(1)>';
const SIZES: Record<string, number> = { '': 1, '%': 0.01, B: 1, KiB: 1024, MiB: MIB, GiB: GIB, TiB: 1024 * GIB };

/** Lines and spans lie this far back, so that they are in the range however long their sending takes. */
const AGO_MS = 600_000;

/** A figure, or none for a dash. */
type Expected = number | undefined;
type Sample = ReturnType<typeof samplesOfPage>[number];

const newTenant = (name: string): string => `${name}-${Date.now()}`;
const opened = (path: string, tenant: string, endMs: number, more: Labels = {}) =>
  address(path, { tenant, from: String(endMs - 1_800_000), to: String(endMs), tz: 'utc', ...more });

/** The default tolerance is that of three digits. */
function assertFigures(texts: string[], expected: Expected[], what: string, tolerance = 0.005): void {
  const fits = (figure: Expected, index: number) => {
    const text = texts[index] ?? '';
    const [, digits, unit = '?'] = /^([\d.]+) ?(%|\w*B|)/.exec(text) ?? [];
    return figure === undefined
      ? text === '–'
      : Math.abs(Number(digits) * (SIZES[unit] ?? 0) - figure) <= figure * tolerance;
  };
  assert.ok(expected.every(fits), `${what} has ${JSON.stringify(texts)}, and not ${JSON.stringify(expected)}`);
}

/** Compares all rows of a table. Each is found by the text of its first cell. */
async function assertRows(place: Locator, expected: [RegExp, Expected[]][]): Promise<void> {
  await place.page().locator('.result[aria-busy="false"] tbody').first().waitFor();
  const found = await cellsOf(place);
  const titles = found.map(([title = '']) => title.replace(/\s+/g, ' '));
  assert.equal(found.length, expected.length, titles.join('\n'));
  for (const [name, figures] of expected) {
    const row = found[titles.findIndex((title) => name.test(title))];
    assert.ok(row, `no row is ${name}:\n${titles.join('\n')}`);
    assertFigures(row.slice(1), figures, String(name));
  }
}

const namesIn = (place: Locator) => place.locator('tbody a.strong').allInnerTexts();
const stats = (page: Page) => page.locator('.stat strong').allInnerTexts();
const hasNames = (place: Locator, names: string[]) =>
  until(`the rows ${names}`, async () => (await namesIn(place)).join() === names.join());

/** Computes memory and the fullest disk from one page of the node exporter, as `free` and `df` do. */
function gaugesOf(page: Sample[]): { memory: number; disk: number; mount: string } {
  const value = (name: string, mountpoint?: string) =>
    page.find(({ labels }) => labels.__name__ === `node_${name}` && labels.mountpoint === mountpoint)?.value ??
    Number.NaN;
  const disks = page
    .filter(({ labels, value }) => labels.__name__ === 'node_filesystem_readonly' && value === 0)
    .filter(({ labels }) => !/tmpfs|ramfs|overlay/.test(labels.fstype ?? ''))
    .map(({ labels: { mountpoint: mount = '' } }) => {
      const used = value('filesystem_size_bytes', mount) - value('filesystem_free_bytes', mount);
      return { mount, disk: used / (used + value('filesystem_avail_bytes', mount)) };
    })
    .filter(({ disk }) => disk >= 0)
    .sort((a, b) => b.disk - a.disk || a.mount.length - b.mount.length);
  assert.ok(disks[0], 'the exporter reports no disk');
  return { memory: 1 - value('memory_MemAvailable_bytes') / value('memory_MemTotal_bytes'), ...disks[0] };
}

async function checkRecording(real: Real, recording: string): Promise<void> {
  const scrapes = readFileSync(recording, 'utf8')
    .split(/^# scrape \d+ at /m)
    .slice(1)
    .map((text) => ({ timeMs: Date.parse(text.slice(0, 24)), page: samplesOfPage(text) }));
  const [first, before, last] = [scrapes[0], scrapes.at(-2), scrapes.at(-1)];
  assert.ok(first && before && last);
  const tenant = newTenant('recorded');
  const endMs = Date.now() - 5000;
  const series = new Map<string, Series>();
  for (const { timeMs, page } of scrapes) {
    for (const { labels, value } of page) {
      const key = JSON.stringify(labels);
      if (!series.has(key))
        series.set(key, { labels: { ...labels, job: 'node', instance: '10.0.0.1:9100' }, samples: [] });
      series.get(key)?.samples.push([endMs + timeMs - last.timeMs, value]);
    }
  }
  await remoteWrite(real, tenant, [...series.values()]);

  const sum = (page: Sample[], name: string, wanted: Labels) =>
    page
      .filter(({ labels }) =>
        Object.entries({ __name__: name, ...wanted }).every(([label, text]) => labels[label] === text),
      )
      .reduce((total, { value }) => total + value, 0);
  const increase = (since: Sample[], name: string, wanted: Labels = {}) =>
    sum(last.page, name, wanted) - sum(since, name, wanted);
  const cpu =
    1 -
    increase(first.page, 'node_cpu_seconds_total', { mode: 'idle' }) / increase(first.page, 'node_cpu_seconds_total');
  // The recording is shorter than the window, so its traffic is that between the last two scrapes.
  const traffic = (way: string) =>
    (1000 * increase(before.page, `node_network_${way}_bytes_total`, { device: 'eth0' })) /
    (last.timeMs - before.timeMs);
  const { memory, disk } = gaugesOf(last.page);
  const figures = [cpu, memory, disk, traffic('receive'), traffic('transmit'), 0];
  await visit(real.base, async (page) => {
    await page.goto(opened('ui/hosts', tenant, endMs));
    await assertRows(card(page, 'Hosts'), [[/^vm 10\.0\.0\.1:9100$/, figures]]);
    await link(page, 'vm').click();
    await seesCurve(card(page, 'CPU'));
    assertFigures(await stats(page), figures, 'the page of the host');
  });
}

/** Returns the samples of one scrape of the node exporter. A later reading would differ, because the machine goes on working. */
async function recentScrape(real: Real): Promise<{ timeMs: number; page: Sample[] }> {
  type Found = { metric: Labels; value: [number, string]; values: [number, string][] };
  const read = async (params: Labels): Promise<Found[]> => {
    const headers = { 'x-scope-orgid': real.tenants.hosts };
    return (await (await fetch(address(`${real.url}/api/v1/query`, params), { headers })).json()).data.result;
  };
  const target = `{instance="${new URL(real.exporter).host}"}`;
  // The newest scrape may be stored only in part.
  const [timeS] = await until('three scrapes', async () => {
    const good = (await read({ query: `up${target}[5m]` }))[0]?.values.filter(([, up]) => up === '1') ?? [];
    return good.length > 2 ? good.at(-2) : undefined;
  });
  const found = await read({ query: target, time: String(timeS) });
  const page = found.map(({ metric, value }) => ({ labels: { __name__: '', ...metric }, value: Number(value[1]) }));
  return { timeMs: Math.round(timeS * 1000), page };
}

async function checkFullestDisk(real: Real): Promise<void> {
  const name = `Disk${Date.now()}`;
  const scrape = await recentScrape(real);
  const gauges = gaugesOf(scrape.page);
  const alertOnDisk = async (page: Page) => {
    await page.goto(opened('', real.tenants.hosts, scrape.timeMs));
    await sees(card(page, 'Targets that are down'), real.downTarget);
    await card(page, 'Hosts').waitFor();
    assertFigures((await cellsOf(card(page, 'Jobs')))[0]?.slice(1) ?? [], [1, 1], 'the job');
    await looksRight(page, 'home-metrics');
    assert.equal(await page.locator('main .card h2').first().innerText(), '1 target is down');
    assert.equal(await page.locator('main .empty').count(), 0);

    await link(card(page, 'Hosts'), 'Hosts and pods').click();
    await sees(page.getByRole('row', { name: real.downTarget }), 'down');
    await link(page, 'Fullest disk').click();
    await page.locator('[aria-sort="descending"]').waitFor();
    await page.locator('tbody a').first().click();
    const filesystems = card(page, 'Filesystems');
    const [[mount, , used = ''] = []] = await cellsOf(filesystems);
    assertFigures([used], [gauges.disk], 'the fullest disk');
    assertFigures((await stats(page)).slice(1), [gauges.memory, gauges.disk], 'the host');
    assert.equal(mount, gauges.mount);
    await seesCurve(card(page, 'Disk used'));
    await looksRight(page, 'host-live');

    const hostUrl = page.url();
    await button(filesystems, 'Alert on this query').click();
    const input = (label: string) => page.getByLabel(label, { exact: true });
    await input('Name').fill(name);
    await input('Threshold').fill(`${(50 * gauges.disk).toFixed(1)}%`);
    await input('For').fill('0s');
    await input('Interval').fill('1s');
    await button(page, /^Save( rule)?$/).click();
    const { labels } = await until('the call of the webhook', async () => {
      const calls: { labels: Labels }[] = await (await fetch(real.notifications)).json();
      return calls.find((call) => call.labels.alertname === name);
    });
    assert.deepEqual([labels.instance, labels.mountpoint], [new URL(real.exporter).host, mount]);
    await page.goto(hostUrl);
    await link(card(page, 'Alerts'), name).waitFor();
  };
  // Saving reads the group first, which does not exist yet.
  await visit(real.base, alertOnDisk, { failures: /status of 404/ });
}

const host = (name: string, cpu: number, memory: number, disk: number): HostFacts => ({
  name,
  cpu,
  memory,
  disk,
  received: Math.round(cpu * 1e6),
});
const figuresOf = ({ cpu, memory, disk, received }: HostFacts, restarts = 0): Expected[] => [
  ...[cpu, memory, disk],
  ...[received, received / 2, restarts],
];
const DASHES = Array<Expected>(5).fill(undefined);

async function checkHosts(real: Real): Promise<void> {
  const tenant = newTenant('fleet');
  const endMs = Date.now() - 5000;
  const every = (intervalS: number, lengthS = 900, agoS = 0) => ({ endMs: endMs - agoS * 1000, intervalS, lengthS });
  const node = (instance: string, more: Labels = {}) => ({ job: 'node', instance, ...more });
  const [east, west] = [host('web', 0.1, 0.2, 0.3), host('web', 0.4, 0.5, 0.6)];
  const [twice, young] = [host('db.example.org', 0.15, 0.85, 0.93), host(`"${MARKUP}\\`, 0.25, 0.35, 0.45)];
  const rebooted = {
    ...host('mail', 0.2, 0.3, 0.4),
    bootS: (passedS: number) => (passedS < 300 ? 1.7e9 : endMs / 1000 - 610),
  };
  const [collected, sdk] = [host('cache', 0.55, 0.65, 0.75), host('batch', 0.12, 0.22, 0.32)];
  const worker = host('worker-9', 0.33, 0.44, 0.55);
  await remoteWrite(real, tenant, [
    ...nodeExporter(every(60), node('localhost:9100', { site: 'east' }), east),
    ...nodeExporter(every(1, 240), node('localhost:9100', { site: 'west' }), west),
    ...['a', 'b'].flatMap((replica) =>
      nodeExporter(every(15), node('10.0.0.3:9100', { prometheus_replica: replica }), twice),
    ),
    ...nodeExporter(every(30), node('db.example.org:9100', { job: 'databases' }), twice),
    ...nodeExporter(every(15, 30), node('10.0.0.4:9100'), young),
    ...nodeExporter(every(15), node('10.0.0.5:9100'), rebooted),
    ...nodeExporter(every(15, 600, 90), node('10.0.0.6:9100'), host('crashed', 0.5, 0.5, 0.99)),
    scraped(every(15, 75), node('10.0.0.6:9100'))('up', {}, 0),
    ...nodeExporter(every(15, 600, 240), node('10.0.0.7:9100'), host('silent', 0.5, 0.5, 0.99)),
    ...kubeletOfHost(every(30), { cluster: 'eu' }, worker),
  ]);
  const otlp = async (facts: HostFacts, style: 'collector' | 'conventions') => {
    const resource = { 'service.name': style, 'service.instance.id': `id-${facts.name}`, 'host.name': facts.name };
    await store(real, tenant, 'v1/metrics', hostMetrics(every(60), resource, facts, style));
  };
  await otlp(collected, 'collector');
  await otlp(sdk, 'conventions');
  await otlp({ ...twice, name: 'db' }, 'collector');
  await pushLines(real, tenant, { job: 'journal', host: 'db' }, ['checkpoint complete'], nsAgo(AGO_MS));
  await pushTrace(real, tenant, 'd0'.repeat(16), { 'service.name': 'orders', 'host.name': 'db' }, [
    { id: 1, name: 'vacuum', startMs: -AGO_MS, endMs: 5 - AGO_MS },
  ]);

  await visit(real.base, async (page) => {
    await page.goto(opened('ui/hosts', tenant, endMs));
    const hosts = card(page, 'Hosts');
    await assertRows(hosts, [
      [/^web site=east/, figuresOf(east)],
      [/^web site=west/, figuresOf(west)],
      [/^db\.example\.org/, figuresOf(twice)],
      [/^"<img/, figuresOf(young)],
      [/^mail/, figuresOf(rebooted, 1)],
      [/^crashed down last sample/, [...DASHES, 0]],
      [/^silent no data last sample/, [...DASHES, 0]],
      [/^cache/, figuresOf(collected)],
      [/^batch/, figuresOf(sdk)],
      [/^worker-9 cluster=eu/, figuresOf(worker)],
    ]);
    assert.deepEqual((await namesIn(hosts)).slice(0, 3), ['crashed', 'silent', twice.name]);
    await looksRight(page, 'hosts');
    await link(hosts, 'CPU').click();
    await until('the busiest host', async () => (await namesIn(hosts))[0] === 'cache');
    await page.getByLabel('Filter hosts').fill('west');
    await hasNames(hosts, ['web']);
    await link(hosts, 'web').click();
    await seesCurve(card(page, 'CPU'));
    assertFigures(await stats(page), figuresOf(west), 'the second of two namesakes');

    for (const facts of [twice, collected, sdk, worker]) {
      await page.goto(opened('ui/host', tenant, endMs, { host: facts.name }));
      const [cpu, memory, disk, received, sent] = figuresOf(facts);
      const graphs = { CPU: cpu, Memory: memory, 'Disk used': disk, 'Network in': received, 'Network out': sent };
      for (const [title, value] of Object.entries({ ...graphs, 'Disk free': (1 - facts.disk) * 100 * GIB })) {
        const { values } = await tipAt(card(page, title), 0.95);
        const text = values.get(title) ?? values.get('/data') ?? values.get('/dev/sda1') ?? '';
        assertFigures([text], [value], `${title} of ${facts.name}`);
      }
    }

    await page.goto(opened('ui/host', tenant, endMs, { host: 'db' }));
    await sees(page, 'from node exporter and OpenTelemetry');
    assert.deepEqual(
      (await cellsOf(card(page, 'Filesystems'))).map(([mount]) => mount),
      ['/data', '/'],
    );
    await sees(card(page, 'Latest logs'), 'checkpoint complete');
    await looksRight(page, 'host');
    const query = await card(page, 'Disk used').locator('code').innerText();
    assert.match(query, /mountpoint!="\/srv\/bound\/data"/);
    await button(card(page, 'Disk used'), 'Alert on this query').click();
    assert.deepEqual([parameter(page, 'q'), parameter(page, 'unit')], [query, 'share']);
    await page.goBack();
    await link(page.getByRole('main'), 'Traces').click();
    await sees(card(page, 'Traces'), 'vacuum');
  });
}

const pod = (name: string, cores: number, more: Partial<PodFacts> = {}): PodFacts => ({
  ...{ name, namespace: 'shop', node: 'worker-1', containers: ['app'], restarts: 0 },
  ...{ cores, bytes: cores * 1000 * MIB, received: cores * 1e5 },
  ...more,
});
const figuresOfPod = ({ cores, bytes, received, restarts }: PodFacts): Expected[] => [
  ...[cores, bytes, MIB, 2 * received],
  ...[received, received / 2, restarts],
];

async function pushEvents(real: Real, tenant: string): Promise<void> {
  const line = (name: string, count: number) =>
    `name=${name} kind=Pod objectAPIversion=v1 objectRV=5 eventRV=${count} sourcecomponent=kubelet reason=BackOff type=Warning count=${count} msg="Back-off \\"${MARKUP}\\" \\x1b kind=Node" `;
  const stream = {
    job: 'loki.source.kubernetes_events',
    instance: 'loki.source.kubernetes_events.trine',
    namespace: 'shop',
  };
  const push = (labels: Labels, ...lines: string[]) =>
    pushLines(real, tenant, { ...stream, ...labels }, lines, nsAgo(AGO_MS));
  await push(
    {},
    line('cart-0', 6),
    line('cart-0', 7),
    line('cart-01', 9),
    'name=cart-0 kind=Service reason=Other msg="x" ',
  );
  await push({ cluster: 'us' }, 'name=cart-0 kind=Pod reason=Elsewhere type=Normal msg="x" ');
  const json = { count: 1, kind: 'Pod', msg: 'Pulled the image', name: 'cart-0', reason: 'Pulled', type: 'Normal' };
  await push({ job: 'integrations/kubernetes/eventhandler', cluster: 'eu' }, JSON.stringify(json));
}

async function checkPods(real: Real): Promise<void> {
  const tenant = newTenant('pods');
  const endMs = Date.now() - 5000;
  const every = (intervalS: number, lengthS = 900, agoS = 0) => ({ endMs: endMs - agoS * 1000, intervalS, lengthS });
  const [eu, us] = [{ cluster: 'eu' }, { cluster: 'us' }];
  const cart = pod('cart-0', 0.5, { containers: ['app', 'proxy'], restarts: 7, waiting: 'CrashLoopBackOff' });
  const [namesake, restarted, young] = [pod('cart-0', 0.2), pod('pay-0', 0.3, { restarts: 1 }), pod('new-0', 0.8)];
  const agent = pod('agent-0', 0.1, { namespace: 'system', isOnHostNetwork: true });
  const [unknown, done, deleted] = [pod('bare-0', 0.15), pod('job-0', 0.9, { phase: 'Succeeded' }), pod('old-0', 0.9)];
  const both = (timing: ReturnType<typeof every>, cluster: Labels, facts: PodFacts, pause = '') => [
    ...cadvisor(timing, cluster, facts, pause),
    ...kubeState(timing, cluster, facts),
  ];
  await remoteWrite(real, tenant, [
    ...['a', 'b'].flatMap((replica) => both(every(30), { ...eu, prometheus_replica: replica }, cart)),
    ...both(every(60), us, namesake, 'POD'),
    ...cadvisor(every(15, 600, 135), eu, { ...restarted, bytes: GIB }, '', 'killed'),
    ...cadvisor(every(15, 120), eu, restarted),
    ...kubeState(every(30), eu, restarted),
    ...both(every(15, 30), eu, young),
    ...both(every(30), eu, agent),
    ...cadvisor(every(30), eu, unknown),
    ...cadvisor(every(30, 600, 60), eu, done),
    ...kubeState(every(30), eu, done),
    ...both(every(30, 600, 400), eu, deleted),
    ...kubeState(every(30), eu, pod('queued-0', 0, { phase: 'Pending', containers: [], node: '' })),
    ...kubeletOfHost(every(30), eu, host('worker-1', 0.3, 0.4, 0.5)),
  ]);
  await pushEvents(real, tenant);
  await pushLines(real, tenant, { app: 'cart', namespace: 'shop', pod: 'cart-0' }, ['out of memory'], nsAgo(AGO_MS));
  const resource = { 'service.name': 'cart', 'k8s.namespace.name': 'shop', 'k8s.pod.name': 'cart-0' };
  await pushTrace(real, tenant, 'c0'.repeat(16), resource, [
    { id: 1, name: 'add item', startMs: -AGO_MS, endMs: 5 - AGO_MS },
  ]);

  await visit(real.base, async (page) => {
    await page.goto(opened('ui/hosts', tenant, endMs, { tab: 'pods' }));
    const pods = card(page, 'Pods');
    const none = [...DASHES, undefined];
    await assertRows(pods, [
      [/^cart-0 CrashLoopBackOff shop · on worker-1 · cluster=eu$/, figuresOfPod(cart)],
      [/^cart-0 shop .* cluster=us$/, figuresOfPod(namesake)],
      [/^pay-0/, figuresOfPod(restarted)],
      [/^new-0/, figuresOfPod(young)],
      [/^agent-0/, [...figuresOfPod(agent).slice(0, 4), undefined, undefined, 0]],
      [/^bare-0/, [...figuresOfPod(unknown).slice(0, 6), undefined]],
      [/^job-0 Succeeded/, [...none, 0]],
      [/^old-0 Gone/, [...none, undefined]],
      [/^queued-0 Pending/, [...none, undefined]],
    ]);
    await looksRight(page, 'pods');
    await page.getByLabel('Namespace').selectOption('system');
    await hasNames(pods, ['agent-0']);
    await page.goBack();
    await page.getByLabel('State').selectOption('With problems');
    await hasNames(pods, ['cart-0', 'queued-0']);

    await link(pods, 'cart-0').click();
    const events = (await cellsOf(card(page, 'Events'))).map(([, ...cells]) => cells.join(' × '));
    const backOff = `Warning: BackOff Back-off "${MARKUP}" \\x1b kind=Node × 7`;
    assert.deepEqual(events.sort(), ['Pulled Pulled the image × 1', backOff]);
    assertFigures(await stats(page), figuresOfPod(cart), 'the page of the pod');
    const graphs = { 'CPU cores': cart.cores / 2, Memory: cart.bytes / 2, 'Memory of the limit': cart.bytes / 2 / GIB };
    for (const [title, value] of Object.entries({ ...graphs, Restarts: 7, 'Disk I/O': cart.received }))
      assertFigures([(await tipAt(card(page, title), 0.95)).values.get('app') ?? ''], [value], title);
    await sees(card(page, 'Latest logs'), 'out of memory');
    await page.locator('.heading').scrollIntoViewIfNeeded();
    await looksRight(page, 'pod-page');
    await link(page.getByRole('main'), 'Traces').click();
    await sees(card(page, 'Traces'), 'add item');
    await page.goBack();
    await link(page, 'Host').click();
    await link(page, 'Pods').click();
    await sees(pods, '7 of 8 pods');
  });
}

async function checkMetricsOfHost(real: Real): Promise<void> {
  const { shelf } = real.old;
  await visit(real.base, async (page) => {
    await page.goto(address('ui/logs', { tenant: real.tenants.apps, q: `{service_name="${shelf.name}"}` }));
    await rows(page, 'Lines').first().click();
    await link(page, 'Logs of the host').waitFor();
    await link(page, 'Metrics of the host').click();
    await sees(page.getByRole('heading', { level: 2 }), 'Host');
    assert.equal(parameter(page, 'host'), shelf.host);
    const metric = 'http_server_duration_milliseconds_bucket';
    const href = await link(card(page, metric), metric).getAttribute('href');
    assert.match(new URL(href ?? '').searchParams.get('g0.expr') ?? '', new RegExp(`job=~?"[^"]*${shelf.name}`));
    await card(page, metric).scrollIntoViewIfNeeded();
    await card(page, metric).locator('canvas').waitFor();
    await looksRight(page, 'metrics-of-host');
  });
}

async function checkFewSignals(real: Real): Promise<void> {
  await visit(real.base, async (page) => {
    const tenant = real.tenants.files;
    await page.goto(address('', { tenant }));
    await card(page, 'Latest logs').waitFor();
    await card(page, 'Services').waitFor();
    assert.deepEqual(await card(page, 'Services').locator('th').allInnerTexts(), ['Service', 'Log volume']);
    await looksRight(page, 'home-logs');
    assert.equal(await page.locator('main .empty').count(), 0);
    await page.goto(address('', { tenant, from: 'now-9h', to: 'now-8h' }));
    await sees(page, 'This tenant has no data in this range.');
    assert.equal(await page.locator('main .card').count(), 0);

    await page.goto(address('ui/hosts', { tenant }));
    await sees(page, 'No host has samples in this range.');
    await sees(page, 'No pod has samples in this range.');
    await looksRight(page, 'hosts-none');
    await page.goto(address('ui/pod', { tenant, pod: `"${MARKUP}\\` }));
    await sees(page, 'Neither cAdvisor nor kube-state-metrics reports this pod');
    await looksRight(page, 'pod-none');
    await page.goto(address('ui/host', { tenant, host: MARKUP }));
    await sees(page, `The host ${MARKUP} has no host metrics in this range.`);
  });
}

export function realHostsTests(real: Real): void {
  const recording = outside('data/node_exporter.prom', 'left out the recorded scrapes in the browser');
  if (recording) {
    it("shows a host with the figures of the node exporter's recorded scrapes", () => checkRecording(real, recording));
  }
  it('leads from Home to the fullest disk, and alerts on it', () => checkFullestDisk(real));
  it('lists each host of three sources once, with its true figures and graphs', () => checkHosts(real));
  it('lists each pod once with its true figures, and leads to its events, logs, traces and host', () =>
    checkPods(real));
  it('leads from a line to the metrics of the programs on its host', () => checkMetricsOfHost(real));
  it('shows no empty box on Home, and says what the page of hosts lacks', () => checkFewSignals(real));
}
