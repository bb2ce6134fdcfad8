// Commands to copy, with this node's address and the tenant filled in.
import type { Overview } from '../../api/overview';
import { here, ROOT, urlOf } from '../../core/address';
import { isUsers } from '../../core/tenants';
import { useParam, useView } from '../../core/view';
import { curlCommand, prometheusConfig, sdkEnvironment } from '../../model/commands';
import { Card, Copyable, Pairs, Tabs, Text } from '../../parts/basics';

const CURL = {
  id: 'curl',
  name: 'curl',
  text: curlCommand,
  help: 'Run this in a terminal to send one log line. The answer {"partialSuccess":{}} means that all was stored.',
};
const WAYS = [
  CURL,
  {
    id: 'prometheus',
    name: 'Prometheus',
    text: prometheusConfig,
    help: 'Add this to prometheus.yml, and reload Prometheus.',
  },
  {
    id: 'sdk',
    name: 'OpenTelemetry',
    text: sdkEnvironment,
    help: 'Set these variables, and start a program that has an OpenTelemetry SDK.',
  },
];

const NODE_PAGES = [
  ['ready', 'Readiness'],
  ['metrics', 'Metrics of this node'],
  ['admin/v1/openapi.json', 'Admin API'],
  ['ui/assets/licences.txt', 'Licences'],
] as const;

export function SendData({ overview }: { overview: Overview }) {
  const id = useParam('send');
  const way = WAYS.find((one) => one.id === id) ?? CURL;
  const tenant =
    useView()
      .tenant.split('|')
      .find((name) => isUsers(overview, name)) ?? overview.default_tenant;
  const base = ROOT.href.slice(0, -1);
  const needsToken = overview.access.required;
  return (
    <div class="stack">
      <Card title="Send data">
        <Tabs
          label="Sender"
          tabs={WAYS.map((one) => ({ name: one.name, href: here({ send: one.id }), current: one === way }))}
        />
        <p>{way.help}</p>
        <Copyable text={way.text({ base, tenant, needsToken })} />
        <p class="dim">
          The data goes to the tenant{' '}
          <strong>
            <Text value={tenant} />
          </strong>
          . {needsToken && 'The token needs the scope ingest. '}
          {overview.require_tenant && 'Every request needs the header X-Scope-OrgID.'}
        </p>
      </Card>
      <Card title="Addresses">
        <Pairs
          stacked
          labels={{
            'Grafana’s three data sources': base,
            'Remote write': `${base}/api/v1/write`,
            'Loki push': `${base}/loki/api/v1/push`,
            'OTLP over HTTP': base,
          }}
        />
        <div class="tools">
          {NODE_PAGES.map(([path, name]) => (
            <a key={path} href={urlOf(path)}>
              {name}
            </a>
          ))}
        </div>
      </Card>
    </div>
  );
}
