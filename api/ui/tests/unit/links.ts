// Queries that lead from one signal to another.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  type Label,
  type Links,
  metricMatchers,
  originOfLabels,
  originOfSpan,
  podLogsQuery,
  traceIdIn,
  traceLogsQuery,
} from '../../src/model/links';

const ID = '0123456789abcdef0123456789abcdef';
const label = (name: string, more: Partial<Label> = {}): Label => ({
  label: name,
  prefixed: false,
  stream: true,
  ...more,
});
const match = (found?: Label) => ({ span_attribute: null, logs: found ? [found] : [], metrics: found ? [found] : [] });

const PROMTAIL: Links = {
  service: match(label('job', { prefixed: true })),
  pod: match(label('pod')),
  namespace: match(label('namespace')),
  trace_id: { log_field: null, exemplar_label: null },
};
const OTLP: Links = {
  service: match(label('service_name')),
  pod: match(label('k8s_pod_name', { stream: false })),
  namespace: match(),
  trace_id: { log_field: 'trace_id', exemplar_label: null },
};
const ORIGIN = { service: 'a.b', pod: 'p-0', namespace: 'shop' };

it("finds a trace's lines by their field, or else by their text", () => {
  assert.equal(traceLogsQuery(OTLP, ID, ['a.b', 'c']), `{service_name=~"a\\\\.b|c"} | trace_id="${ID}"`);
  assert.equal(
    traceLogsQuery(PROMTAIL, 'ab'.repeat(8).padStart(32, '0'), ['c']),
    '{job=~"(.*/)?(c)"} |= "abababababababab"',
  );
  assert.equal(traceLogsQuery({ ...OTLP, service: match() }, ID, ['c']), `{service_name=~".+"} | trace_id="${ID}"`);
});

it("finds a pod's lines by a label of the stream, or by metadata within its service", () => {
  assert.equal(podLogsQuery(PROMTAIL, ORIGIN), '{namespace="shop", pod="p-0"}');
  assert.equal(podLogsQuery(OTLP, ORIGIN), '{service_name="a.b"} | k8s_pod_name="p-0"');
  assert.equal(podLogsQuery({ ...OTLP, pod: match() }, ORIGIN), undefined);
});

it('leads from the labels of a line to the metrics of its pod and its service', () => {
  const origin = originOfLabels(PROMTAIL, 'logs', { job: 'shop/a.b', pod: 'p-0', namespace: 'shop' });
  assert.deepEqual(origin, ORIGIN);
  assert.deepEqual(metricMatchers(PROMTAIL, origin), [['pod="p-0"', 'namespace=~"shop|"']]);
  assert.deepEqual(metricMatchers(PROMTAIL, { service: 'a.b' }), [['job=~"(.*/)?(a\\\\.b)"']]);
});

it('calls a host a host, unless a label for pods has its name', () => {
  const pod = { ...match(label('host_name', { stream: false })), span_attribute: 'host.name' };
  const resource = { 'service.name': 'a', 'host.name': 'h' };
  const origin = originOfSpan({ ...OTLP, pod }, resource);
  assert.deepEqual([origin.host, origin.pod], ['h', undefined]);
  assert.equal(podLogsQuery({ ...OTLP, pod }, origin), '{service_name="a"} | host_name="h"');
  assert.deepEqual(metricMatchers({ ...OTLP, pod }, origin), [['host_name="h"']]);
  assert.equal(originOfSpan({ ...OTLP, pod: { ...pod, metrics: [label('pod')] } }, resource).pod, 'h');
  // Other programs of this tenant run in pods.
  assert.equal(originOfSpan(OTLP, resource).host, 'h');
  assert.equal(podLogsQuery(OTLP, origin), undefined);
});

it('finds the id of a trace in fields and in text', () => {
  assert.equal(traceIdIn({ tid: ID }, 'tid'), ID);
  assert.equal(traceIdIn({ traceID: ID.slice(1).toUpperCase() }, null), ID);
  assert.equal(traceIdIn({}, null, `{"hash":"${'f'.repeat(32)}","traceId":"${ID}"}`), ID);
  assert.equal(traceIdIn({ trace_id: '0'.repeat(32) }, 'trace_id', 'no id'), undefined);
  assert.equal(traceIdIn({ trace_id: '../admin' }, 'trace_id'), undefined);
});
