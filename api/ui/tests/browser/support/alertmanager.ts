// A real Alertmanager with a webhook as its receiver. Both end with the test process at the latest.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import type { Labels } from '../../../src/core/quote';
import { freePorts, scratch, until } from './nodes';

export interface Notification {
  labels: Labels;
  annotations: Labels;
  generatorURL: string;
}

export interface Alertmanager {
  url: string;
  /** Alerts that the webhook has received. */
  notified: Notification[];
  /** An address that answers with `notified` as JSON. */
  notificationsUrl: string;
  alerts(): Promise<{ labels: Labels; status: { state: string; silencedBy: string[] } }[]>;
  silences(): Promise<{ id: string; comment: string; createdBy: string; endsAt: string; status: { state: string } }[]>;
  stop(): void;
}

/** Each alert is sent at once. A critical alert inhibits those of its tenant that have the severity `info`. */
const configOf = (webhookUrl: string) => ({
  route: { receiver: 'webhook', group_by: ['...'], group_wait: '0s', group_interval: '1s' },
  receivers: [{ name: 'webhook', webhook_configs: [{ url: webhookUrl, send_resolved: false }] }],
  inhibit_rules: [
    { source_matchers: ['severity="critical"'], target_matchers: ['severity="info"'], equal: ['tenant'] },
  ],
});

export async function startAlertmanager(): Promise<Alertmanager> {
  const port = freePorts();
  const notified: Notification[] = [];
  const webhook = createServer(async (request, response) => {
    const isCall = request.method === 'POST';
    if (isCall) notified.push(...JSON.parse(await text(request).catch(() => '{"alerts":[]}')).alerts);
    response.writeHead(200, { connection: 'close' }).end(isCall ? '' : JSON.stringify(notified));
  });
  webhook.listen(port + 1, '127.0.0.1').unref();
  const notificationsUrl = `http://127.0.0.1:${port + 1}`;

  const cwd = mkdtempSync(join(scratch, 'alertmanager-'));
  writeFileSync(join(cwd, 'config.yml'), JSON.stringify(configOf(notificationsUrl)));
  const args = [
    '--config.file=config.yml',
    '--storage.path=data',
    '--log.level=error',
    '--cluster.listen-address=',
    `--web.listen-address=127.0.0.1:${port}`,
  ];
  const child = spawn('prometheus-alertmanager', args, { cwd, stdio: ['ignore', 'ignore', 'inherit'] });
  const stop = () => void child.kill('SIGKILL');
  process.on('exit', stop);
  await once(child, 'spawn');
  child.unref();

  const url = `http://127.0.0.1:${port}`;
  await until('the Alertmanager to be ready', async () => (await fetch(`${url}/-/ready`)).ok);
  const read = async (path: string) => (await fetch(`${url}/api/v2/${path}`)).json();
  return { url, notified, notificationsUrl, alerts: () => read('alerts'), silences: () => read('silences'), stop };
}
