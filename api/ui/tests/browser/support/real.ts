// One node with data that Trine did not make: instrumented services, a node exporter, and loghub's files.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Alertmanager, startAlertmanager } from './alertmanager';
import { type App, type Apps, call, pathOfRequest, startApps } from './apps';
import { linesOf, loghubFiles, startAgent } from './loghub';
import { freePorts, type Node, Program, scratch, startNode } from './nodes';
import { addressOf } from './proxy';

export type { App, Apps };

/** Only addresses and names, so that it can be copied as JSON. */
export interface Real {
  /** The node's own address, and its address for the browser. */
  url: string;
  base: string;
  /** The tenant `apps` has all three signals, `hosts` has only metrics, and `files` has only logs. */
  tenants: { apps: string; hosts: string; files: string };
  /** The services with the old and with the stable semantic conventions. `apps.ts` lists their routes. */
  old: Apps;
  stable: Apps;
  /** The address of the node exporter. The job `node` scrapes it. */
  exporter: string;
  /** The label `instance` of that job's other target, which is down. */
  downTarget: string;
  /** The paths of loghub's files that the agent has read. */
  files: string[];
  /** The Alertmanager's address, and an address that lists all calls of its webhook as JSON. */
  alertmanager: string;
  notifications: string;
  /** A time before all data. */
  startMs: number;
}

const TENANTS = { apps: 'apps', hosts: 'hosts', files: 'files' };
const REQUEST_INTERVAL_MS = 500;

const stops: (() => unknown)[] = [];

function stopLater(...programs: Program[]): void {
  stops.push(...programs.map((program) => () => program.kill()));
}

async function startExporter(address: string): Promise<void> {
  const exporter = new Program('exporter');
  stopLater(exporter);
  // Debian turns on the collector for systemd, which would connect to the machine's bus.
  exporter.launch(['prometheus-node-exporter', `--web.listen-address=${address}`, '--no-collector.systemd']);
  await exporter.until('the node exporter', async () => (await fetch(`http://${address}/`)).ok);
}

async function startScrapingNode(targets: string[], alertmanager: Alertmanager): Promise<Node> {
  const config = {
    global: { scrape_interval: '2s', evaluation_interval: '1s' },
    alerting: { alertmanagers: [{ static_configs: [{ targets: [new URL(alertmanager.url).host] }] }] },
    scrape_configs: [{ job_name: 'node', static_configs: [{ targets }] }],
  };
  const path = join(scratch, 'real-prometheus.yml');
  writeFileSync(path, JSON.stringify(config));
  const keys = ['cluster.shards=2', `prometheus.config_file=${path}`, `prometheus.tenant=${TENANTS.hosts}`];
  const node = await startNode(keys);
  stopLater(node);
  return node;
}

/** Sends ten requests at once, so that each route has data, and then keeps up a light traffic. */
async function startTraffic({ front }: Apps): Promise<void> {
  let index = 0;
  const request = () => call(front, pathOfRequest(index++));
  while (index < 10) await request();
  // A service that has ended shows as missing data, and fails the test that needs it.
  const timer = setInterval(() => request().catch(() => {}), REQUEST_INTERVAL_MS).unref();
  stops.push(() => clearInterval(timer));
}

/** Waits until each source has data in the node, and the files are there in full. */
async function waitForData(node: Node, apps: App[], files: string[]): Promise<void> {
  const read = async (tenant: string, path: string, params: Record<string, string>) => {
    const url = `${node.url}/${path}?${new URLSearchParams(params)}`;
    const response = await fetch(url, { headers: { 'x-scope-orgid': tenant } });
    if (!response.ok) throw new Error(await response.text());
    return response.json();
  };
  const reaches = (tenant: string, api: string, query: string, wanted: number) =>
    node.until(`${query} to be ${wanted}`, async () => {
      const value = (await read(tenant, `${api}/query`, { query })).data.result[0]?.value[1];
      if (Number(value) !== wanted) throw new Error(`it is ${value}`);
      return true;
    });
  const linesCount = files.flatMap(linesOf).length;
  const exceptions = 'count_over_time({service_name=~".+"} | exception_type!="" [1h])';
  await reaches(TENANTS.files, 'loki/api/v1', 'sum(count_over_time({job=~".+"}[1h]))', linesCount);
  await reaches(TENANTS.hosts, 'api/v1', 'count(up)', 2);
  await reaches(TENANTS.apps, 'api/v1', 'count(count by (job) ({__name__=~"http_server_.*_count"}))', apps.length);
  await reaches(TENANTS.apps, 'loki/api/v1', `count(sum by (service_name) (${exceptions}))`, apps.length);
  for (const { name } of apps) {
    const q = `{resource.service.name="${name}" && event:name="exception"}`;
    await node.until(`a trace of ${name}`, async () => (await read(TENANTS.apps, 'api/search', { q })).traces?.length);
  }
}

export async function openReal(): Promise<Real> {
  const startMs = Date.now();
  const port = freePorts();
  const exporter = `127.0.0.1:${port}`;
  const downTarget = `127.0.0.1:${port + 1}`;
  const [alertmanager] = await Promise.all([startAlertmanager(), startExporter(exporter)]);
  stops.push(alertmanager.stop);
  const node = await startScrapingNode([exporter, downTarget], alertmanager);

  const files = loghubFiles();
  stopLater(startAgent(files, node.url, TENANTS.files));
  const start = async (conventions: 'old' | 'stable') => {
    const { apps, programs } = await startApps(conventions, node.url, TENANTS.apps);
    stopLater(...programs);
    await startTraffic(apps);
    return apps;
  };
  const [old, stable] = await Promise.all([start('old'), start('stable')]);
  await waitForData(node, [old.front, old.shelf, stable.front, stable.shelf], files);
  return {
    url: node.url,
    base: addressOf(node),
    tenants: TENANTS,
    old,
    stable,
    exporter: `http://${exporter}`,
    downTarget,
    files,
    alertmanager: alertmanager.url,
    notifications: alertmanager.notificationsUrl,
    startMs,
  };
}

/** Stops the senders before the node. */
export async function closeReal(): Promise<void> {
  for (const stop of stops.splice(0).reverse()) await stop();
}
