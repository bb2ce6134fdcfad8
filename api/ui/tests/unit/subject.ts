// Subjects of Explain.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { alertSubject, isSinceAlert, spansSubject } from '../../src/model/subject';

it('explains the spans behind a graph, and a whole service as a service', () => {
  assert.deepEqual(spansSubject('{ name = "| rate(" } | rate() by (name)'), { traceql: '{ name = "| rate(" }' });
  assert.deepEqual(spansSubject('{ resource.service.name = "a b" } | count_over_time()'), { service: 'a b' });
  const failed = '{ resource.service.name = "a" && name = "b" }';
  assert.deepEqual(spansSubject(failed), { traceql: failed });
});

it('names an alert by its labels, and leaves its range to the node until the user chooses one', () => {
  assert.deepEqual(alertSubject('A', { alertname: 'A', path: 'a=b,c' }), { alert: 'A', label: ['path=a=b,c'] });
  const since = (query: string) => isSinceAlert('ui/explain', new URLSearchParams(query));
  assert.deepEqual(['alert=A', 'alert=A&from=now-1h', 'service=a'].map(since), [true, false, false]);
});
