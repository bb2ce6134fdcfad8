// One node with the demo's shop, rules, scrape jobs and an Alertmanager. Most tests share it.
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { type Alertmanager, type Notification, startAlertmanager } from './alertmanager';
import { freePorts, type Node, scratch, startNode, trine } from './nodes';
import { addressOf } from './proxy';

export interface Shop {
  node: Node;
  /** Address for the browser. */
  base: string;
  alertmanager: Alertmanager;
  /** Alerts that the Alertmanager has sent to its webhook. */
  alerts: Notification[];
}

export const ALERT_EXPRESSION = 'up{job="shop"} == 0';

const RULES = {
  groups: [
    {
      name: 'shop',
      rules: [
        {
          alert: 'TargetDown',
          expr: ALERT_EXPRESSION,
          labels: { severity: 'page' },
          annotations: { summary: '{{ $labels.instance }} is <b>down</b>' },
        },
        { alert: 'NeverFires', expr: 'up > 1' },
        // Both targets give a series with the same labels, so the rule fails.
        { record: 'shop:clash', expr: 'up', labels: { instance: 'same' } },
      ],
    },
  ],
};

/** JSON is YAML, too. Only the first target answers, and relabelling drops the third one. */
function writeConfig(port: number, alertmanager: Alertmanager): string {
  const targets = [0, 1, 2].map((offset) => `127.0.0.1:${port + offset}`);
  const drop = { source_labels: ['__address__'], regex: targets[2], action: 'drop' };
  const config = {
    global: { scrape_interval: '2s', evaluation_interval: '2s' },
    rule_files: ['rules.yml'],
    alerting: { alertmanagers: [{ static_configs: [{ targets: [new URL(alertmanager.url).host] }] }] },
    scrape_configs: [{ job_name: 'shop', static_configs: [{ targets }], relabel_configs: [drop] }],
  };
  writeFileSync(join(scratch, 'rules.yml'), JSON.stringify(RULES));
  writeFileSync(join(scratch, 'prometheus.yml'), JSON.stringify(config));
  return join(scratch, 'prometheus.yml');
}

export async function openShop(): Promise<Shop> {
  const alertmanager = await startAlertmanager();
  const port = freePorts();
  const target = createServer((_, response) => {
    response
      .writeHead(200, { 'content-type': 'text/plain; version=0.0.4', connection: 'close' })
      .end('orders_open 7\n');
  });
  target.listen(port, '127.0.0.1').unref();
  const node = await startNode(['cluster.shards=2', `prometheus.config_file=${writeConfig(port, alertmanager)}`]);
  await trine('demo', '--url', node.url, '--once');
  return { node, base: addressOf(node), alertmanager, alerts: alertmanager.notified };
}
