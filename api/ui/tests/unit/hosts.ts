// Hosts and pods from their series, and Kubernetes events from their lines.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Labels } from '../../src/core/quote';
import { expressionOf } from '../../src/model/condition';
import { eventsOf, eventsQuery } from '../../src/model/events';
import { CADVISOR, NODE_EXPORTER, otelSource } from '../../src/model/host-sources';
import { hostsNamed, hostsOf, isAlertOfHost, measured, type Survey } from '../../src/model/hosts';
import { lineOf } from '../../src/model/line';
import { isAlertOfPod, podGraphs, podsOf } from '../../src/model/pods';
import { meanRate, placeOfParams, placeParams, VIRTUAL_DEVICES } from '../../src/model/readings';
import { newDraft } from '../../src/model/rule-draft';

const NOW_S = 1_800_000_000;
const OTEL = otelSource(['system_cpu_time_seconds_total'], ['cpu', 'state']);
const at = (value: number, ...all: Labels[]) => all.map((labels) => ({ labels, value }));
const found = (survey: Partial<Survey>) =>
  hostsOf({ seen: [], boots: [], ups: [], resources: [], endMs: NOW_S * 1000, ...survey });
const exporters = (...all: Labels[]): Survey['seen'] => [[NODE_EXPORTER, at(NOW_S, ...all)]];

it('keeps apart hosts that share a name and a boot time, or a job and an instance', () => {
  const clones = ['a:9100', 'b:9100'].map((instance) => ({ job: 'node', instance, nodename: 'vm' }));
  const hosts = found({ seen: exporters(...clones), boots: at(1, ...clones) });
  assert.deepEqual(
    hosts.map(({ name, place }) => [name, place]),
    [
      ['vm', { instance: 'a:9100' }],
      ['vm', { instance: 'b:9100' }],
    ],
  );
  assert.equal(hostsNamed(hosts, 'vm', {}).length, 2);
  assert.deepEqual(hostsNamed(hosts, 'vm', { instance: 'b:9100' }), [hosts[1]]);

  const target = { job: 'node', instance: 'a' };
  const twins = found({ seen: exporters(target, { ...target, dc: 'x"' }) });
  assert.deepEqual(
    twins.map(({ targets }) => targets[0]?.matchers.join()),
    ['job="node",instance="a",dc=""', 'job="node",instance="a",dc="x\\""'],
  );
  assert.deepEqual(hostsNamed(twins, 'a', { dc: '' }), [twins[0]]);
  assert.deepEqual(
    twins.map((host) => isAlertOfHost(host, { ...target, dc: 'y' })),
    [true, false],
  );
});

it('joins the pods of one exporter, and the sources of one machine within its cluster', () => {
  const exporter = { job: 'node-exporter', instance: '10.0.0.1:9100', nodename: 'ip-1', cluster: 'eu' };
  const kubelet = { job: 'kubelet', instance: '10.0.0.1:10250', node: 'ip-1.internal', id: '/' };
  const hosts = found({
    seen: [
      ...exporters({ ...exporter, pod: 'old' }, { ...exporter, pod: 'new' }),
      [CADVISOR, at(NOW_S, { ...kubelet, cluster: 'eu' }, { ...kubelet, cluster: 'us' })],
    ],
  });
  assert.deepEqual(
    hosts.map(({ targets }) => targets.map(({ source }) => source.name)),
    [['node exporter', 'cAdvisor'], ['cAdvisor']],
  );
  assert.deepEqual(hostsNamed(hosts, 'ip-1.internal', { cluster: 'eu' }), [hosts[0]]);
});

it('takes a target that was always down for a host only in a job of hosts', () => {
  const seen = exporters({ job: 'node', instance: 'a' }, { job: 'all', instance: 'b' });
  const ups = [
    ...at(0, { job: 'node', instance: 'c' }, { job: 'all', instance: 'd' }),
    ...at(1, { job: 'all', instance: 'e' }),
  ];
  assert.deepEqual(
    found({ seen, ups }).map(({ name, state }) => `${name} ${state}`),
    ['a up', 'b up', 'c down'],
  );
});

it('shows no figure of series into which several hosts write', () => {
  const seen: Survey['seen'] = [[OTEL, at(NOW_S, { job: 'app' })]];
  const answers = new Map([[OTEL, { cpu: at(0.5, { job: 'app' }) }]]);
  const hostOf = (...names: string[]) => {
    const resources = at(NOW_S, ...names.map((name) => ({ job: 'app', 'host.name': name })));
    return measured(found({ seen, resources }), answers).map(({ name, cpu, targets }) => [
      name,
      cpu,
      targets[0]?.mixed,
    ]);
  };
  assert.deepEqual(hostOf('a'), [['a', 0.5, undefined]]);
  assert.deepEqual(hostOf('a', 'b'), [['app', undefined, 'surely']]);
  assert.deepEqual(hostOf(), [['app', 0.5, 'perhaps']]);
});

it("writes OpenTelemetry's queries for names with dots", () => {
  const { cpu } = otelSource(['system.cpu.time'], ['cpu.mode']).queries({ matchers: [], rate: meanRate });
  const time = (matcher: string) => `sum without ("cpu.mode") (rate({"system.cpu.time"${matcher}}[3m]))`;
  assert.equal(cpu, `1 - ${time(', "cpu.mode"="idle"')} / ${time('')}`);
});

it('tells virtual network devices from physical ones', () => {
  const isVirtual = (name: string) => new RegExp(`^(${VIRTUAL_DEVICES})$`).test(name);
  const physical = ['eth0', 'ens5', 'enp0s31f6', 'eno1', 'en0', 'wlan0', 'ib0', 'lom1', 'Ethernet 2'];
  const virtual = ['lo', 'br-1f', 'cali12', 'eni0a1b2c3d4e5', 'eno1.20', 'bond0', 'tunl0', 'cilium_host', 'lxc9a'];
  assert.deepEqual([...physical, ...virtual].filter(isVirtual), virtual);
});

it('reads the pods of a kube-state-metrics that is scraped without honor_labels', () => {
  const layout = { scope: [], exported: ['namespace', 'pod'] };
  const [pod, ...others] = podsOf(layout, {
    memory: at(5, { namespace: 'shop', pod: 'a' }),
    restarts: at(2, { exported_namespace: 'shop', exported_pod: 'a' }),
    cpu: at(1, { namespace: 'shop', pod: 'deleted' }),
  });
  assert.deepEqual([pod?.memory, pod?.restarts, pod?.cpu, pod?.status, others], [5, 2, undefined, undefined, []]);
  assert.ok(
    pod && isAlertOfPod(pod, { pod: 'ksm', exported_pod: 'a' }) && !isAlertOfPod(pod, { pod: 'a', namespace: 'b' }),
  );
  const restarts = podGraphs({ ...layout, labels: { pod: 'a' } }, meanRate).find(({ title }) => title === 'Restarts');
  assert.match(restarts?.queries[0] ?? '', /\{exported_pod="a"\}/);
});

it('keeps the labels of a host through its address', () => {
  const { tenant, label } = placeParams({ __tenant_id__: 'a', dc: 'x=y', site: '' });
  assert.equal(tenant, 'a');
  assert.deepEqual(placeOfParams(new URLSearchParams(label.map((pair) => ['label', pair]))), { dc: 'x=y', site: '' });
});

it('reads events in logfmt and JSON, and only those of the object', () => {
  const object = { kind: 'Pod' as const, names: ['a.b'], namespace: 'shop', place: {} };
  const lines = [
    String.raw`name=a.b kind=Pod reason=Failed type=Warning count=3 msg="no \"x\"\n\U0001f600 reason=Fake \\" `,
    String.raw`name=a.b kind=Pod reason=Failed type=Warning count=2 msg="no \"x\"\n\U0001f600 reason=Fake \\" `,
    'name=c kind=Pod reason=Other msg="like name=a.b " ',
    '{"kind":"Pod","msg":"ok","name":"a.b","reason":"Pulled"}',
    ...['8', '7'].map((version) => `name=a.b kind=Pod eventRV=${version} reason=FailedScheduling msg="no node" `),
    '{"name":"a.b"',
  ].map((text) => lineOf('1', text, {}, {}));
  assert.deepEqual(
    eventsOf(object, lines).map(({ reason, message, count }) => [reason, message, count]),
    [
      ['Failed', 'no "x"\n😀 reason=Fake \\', 3],
      ['Pulled', 'ok', 1],
      ['FailedScheduling', 'no node', 2],
    ],
  );
  assert.ok(eventsQuery(object).includes(String.raw`name=(a\\.b) `));
});

it('opens the form of a rule with a threshold for each graph of a host and a pod', () => {
  const otel = otelSource(['system_cpu_time_seconds_total', 'system_memory_utilization_ratio'], ['cpu', 'state']);
  const ofHosts = [NODE_EXPORTER, CADVISOR, otel].flatMap((source) => {
    const { cpu, memory, disk, free, received, sent } = source.queries({ matchers: ['job="a"'], rate: meanRate });
    return [cpu, memory, disk, free, received, sent];
  });
  const ofPods = podGraphs({ scope: [], exported: [], labels: { pod: 'a' } }, meanRate).flatMap(
    ({ queries }) => queries,
  );
  for (const query of [...ofHosts, ...ofPods]) {
    const draft = newDraft('metrics', query, {}, 'share');
    assert.deepEqual([draft.query, draft.operator, draft.threshold], [query, '>', '']);
    assert.ok(
      [`${query} > 0.9`, `( ${query} ) > 0.9`].includes(expressionOf({ ...draft, threshold: '90%' }) ?? ''),
      query,
    );
  }
});

it('takes the figures of a whole pod only if its containers have none', () => {
  const [usual, bare] = [{ pod: 'usual' }, { pod: 'bare' }];
  const whole = [...at(3, usual), ...at(1, bare)];
  const answers = { cpu: at(2, usual), memory: at(2, usual), wholeCpu: whole, wholeMemory: whole };
  const pods = podsOf({ scope: [], exported: [] }, answers);
  assert.deepEqual(
    pods.map(({ name, cpu, memory }) => `${name} ${cpu} ${memory}`),
    ['usual 2 2', 'bare 1 1'],
  );
});
