// Measures the speed marks and prints them as a table: `TRINE_MARKS=1 .ci/browser`. A missed mark does not fail.
// `TRINE_ONLY` selects some of the functions at the end by their names.
import type { Page } from 'playwright-core';
import { nodeCard } from './cluster';
import { errorsOfManyPodsMs } from './marks-errors';
import { address, card, closeBrowser, launched, loadedBytes, sees, seesCurve, visit } from './support/browser';
import { numbered, pushGauge, pushLargeTrace, pushLines } from './support/data';
import { cadvisor, kubeletOfHost, kubeState, MIB, nodeExporter } from './support/fleet';
import { devNode, type Node, startCluster, startNode, until } from './support/nodes';
import { addressOf } from './support/proxy';
import { remoteWrite } from './support/remote-write';

const RUNS = 5;
const TRACE_ID = 'a7'.repeat(16);

const report = (what: string, figure: string, mark: string) => console.log(`| ${what} | ${figure} | ${mark} |`);
const inSeconds = (ms: number) => `${(ms / 1000).toFixed(2)} s`;

function reportLoads(what: string, timesMs: number[], mark: string): void {
  const sorted = timesMs.toSorted((a, b) => a - b);
  const figures = [sorted[RUNS >> 1] ?? 0, sorted.at(-1) ?? 0].map(inSeconds);
  report(`${what}, median and max of ${RUNS} loads`, figures.join(', '), mark);
}

async function firstCurve(): Promise<void> {
  await launched();
  const startMs = performance.now();
  const node = devNode(3);
  await until('the port', () => fetch(`${node.url}/ready`));
  await visit(
    node.url,
    async (page) => {
      await page.goto('');
      await seesCurve(card(page, 'Memory'), 100);
      report(
        '`trine dev` in an empty folder, until the browser shows a curve',
        inSeconds(performance.now() - startMs),
        '10 s',
      );
    },
    { failures: /status of 503/ },
  );
  await node.kill();
}

async function firstLoad(node: Node, what: string, path: string, selector: string): Promise<void> {
  await visit(addressOf(node), async (page) => {
    await page.goto(path);
    await page.locator(selector).first().waitFor();
    const bytes = await loadedBytes(page);
    report(`first load of ${what}, compressed`, `${Math.round(bytes / 1000)} KB`, '400 KB');
  });
}

async function drawnMs(page: Page, path: string, selector: string): Promise<number> {
  await page.goto(path, { waitUntil: 'commit' });
  return appearedMs(page, selector);
}

/** Returns the time from the start of the navigation until the frame after the element has appeared. */
function appearedMs(page: Page, selector: string): Promise<number> {
  return page.evaluate(async (wanted) => {
    while (!document.querySelector(wanted)) await new Promise(requestAnimationFrame);
    await new Promise(requestAnimationFrame);
    await new Promise((resolve) => setTimeout(resolve));
    return performance.now();
  }, selector);
}

/** Scrolls from the top to the end in 120 frames, and returns the longest time between two of them. */
function longestPauseMs(page: Page, selector: string): Promise<number> {
  return page.locator(selector).evaluate(async (box) => {
    let longestMs = 0;
    for (let frame = 0; frame <= 120; frame += 1) {
      const beforeMs = performance.now();
      box.scrollTop = (frame / 120) * (box.scrollHeight - box.clientHeight);
      await new Promise(requestAnimationFrame);
      longestMs = Math.max(longestMs, performance.now() - beforeMs);
    }
    return longestMs;
  });
}

async function largeAnswers(): Promise<void> {
  const node = await startNode([]);
  const lines = numbered(
    'level=info msg="request done" method=GET path=/api/cart status=200 duration=12ms request',
    5000,
  );
  await pushLines(node, 'default', { app: 'large' }, lines);
  await pushLargeTrace(node, 'default', TRACE_ID, 10_000);
  await pushGauge(
    node,
    'default',
    'queue_length',
    numbered('queue', 1000).map((queue) => ({ queue })),
    31,
  );
  await firstLoad(node, 'home', '', '.card');
  await firstLoad(node, 'a page with the editor', 'graph', '.cm-content');
  const cases = [
    ['5,000 lines', 'ui/logs?limit=5000', '[aria-setsize="5000"]', '.virtual'],
    ['a trace of 10,000 spans', `ui/trace/${TRACE_ID}`, '[aria-setsize="10000"]', '.virtual'],
    [
      '1,000 series',
      address('graph', { 'g0.expr': 'queue_length' }),
      '[aria-label="Graph: 1,000 series"] canvas',
      'main',
    ],
  ] as const;
  for (const [what, path, drawn, scrolled] of cases) {
    await visit(addressOf(node), async (page) => {
      const timesMs: number[] = [];
      for (let run = 0; run < RUNS; run += 1) timesMs.push(await drawnMs(page, path, drawn));
      report(`${what} drawn, median of ${RUNS} loads`, inSeconds(timesMs.sort((a, b) => a - b)[RUNS >> 1] ?? 0), '1 s');
      report(`${what}, longest pause while scrolling`, inSeconds(await longestPauseMs(page, scrolled)), '0.2 s');
    });
  }
  await node.kill();
}

/** A cluster of 100 hosts with 50 pods each, which has been scraped once a minute for the whole default range. */
async function manyPods(): Promise<void> {
  const node = await startNode([]);
  const timing = { endMs: Date.now(), intervalS: 60, lengthS: 1800 };
  const cluster = { cluster: 'eu' };
  for (let index = 0; index < 100; index += 1) {
    const host = { name: `worker-${index}`, cpu: index / 101, memory: 0.5, disk: 0.4, received: 1e6 };
    const pods = Array.from({ length: 50 }, (_, slot) => ({
      ...{ name: `app-${slot}-${index}`, namespace: `team-${slot}`, node: host.name, containers: ['app'] },
      ...{ cores: (index + slot + 1) / 1000, bytes: (slot + 20) * MIB, received: 1000 * index, restarts: slot % 3 },
    }));
    await remoteWrite(node, 'default', [
      ...nodeExporter(timing, { ...cluster, job: 'node-exporter', instance: host.name }, host),
      ...kubeletOfHost(timing, cluster, host),
      ...pods.flatMap((pod) => [...cadvisor(timing, cluster, pod), ...kubeState(timing, cluster, pod)]),
    ]);
  }
  const path = (tab: string) => address('ui/hosts', { tenant: 'default', to: String(timing.endMs), tab });
  const complete = '[aria-busy="false"] tbody tr';
  const [firstMs, allMs, hostsMs]: [number[], number[], number[]] = [[], [], []];
  await visit(addressOf(node), async (page) => {
    for (let run = 0; run < RUNS; run += 1) {
      firstMs.push(await drawnMs(page, path('pods'), '[aria-label="Pods"] tbody tr'));
      allMs.push(await appearedMs(page, complete));
      await sees(page, /^5,000 pods$/);
      hostsMs.push(await drawnMs(page, path('hosts'), complete));
      await sees(page, /^100 hosts$/);
    }
  });
  reportLoads('the first rows of 5,000 pods', firstMs, '2 s');
  reportLoads('all columns of 5,000 pods', allMs, 'none');
  reportLoads('the first rows of their 100 hosts', hostsMs, '2 s');
  await node.kill();
}

async function errorsOfManyPods(): Promise<void> {
  reportLoads('the first rows of the errors of 5,000 pods', await errorsOfManyPodsMs(RUNS, drawnMs), '2 s');
}

async function killedNode(): Promise<void> {
  const nodes = await startCluster(4, () => []);
  const [first, , , last] = nodes as [Node, Node, Node, Node];
  await visit(
    first.url,
    async (page) => {
      await page.goto('ui/cluster');
      await sees(nodeCard(page, last), /^ready$/);
      const startMs = performance.now();
      await last.kill();
      await sees(nodeCard(page, last), /^(down|no answer)$/);
      report('a killed node on the map', inSeconds(performance.now() - startMs), '5 s');
    },
    { failures: /status of 503/ },
  );
  await Promise.all(nodes.map((node) => node.kill()));
}

console.log('| case | measured | mark |\n|---|---:|---:|');
for (const measure of [firstCurve, largeAnswers, manyPods, errorsOfManyPods, killedNode])
  if (new RegExp(process.env.TRINE_ONLY ?? '').test(measure.name)) await measure();
await closeBrowser();
