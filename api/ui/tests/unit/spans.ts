// Derived TraceQL queries, and the groups, errors, comparisons and heat maps of their answers.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { seconds } from '../../src/core/format';
import { comparisonOf, isOutcome } from '../../src/model/comparison';
import { cellCondition, cellText, durationsOf, parseCell } from '../../src/model/durations';
import { groupsOf, peerNames, placesOf, roundedDown } from '../../src/model/groups';
import { equals, isField, narrowed, p95Query } from '../../src/model/traceql';

it('adds to a query before its hints, and outside of its strings and comments', () => {
  assert.equal(narrowed('{}', 'c'), '{ c }');
  assert.equal(narrowed('{ .a = "http://|}" } // note', 'c'), '{ .a = "http://|}" && c }');
  assert.equal(narrowed('{ a || b }', 'c'), '{ a || b } | { c }');
  assert.equal(narrowed('{ a } > { b } with(x=1) /* note */', 'c'), '{ a } > { b } | { c } with (x=1)');
  assert.equal(p95Query('{ } with (x=")")'), '{ } | quantile_over_time(duration, 0.95) with (precise=true, x=")")');
});

it('writes a value in the type of its field', () => {
  assert.equal(equals('kind', 'server'), 'kind = server');
  assert.equal(equals('name', '404'), 'name = "404"');
  assert.equal(equals('span.code', '404'), '(span.code = 404 || span.code = "404")');
  assert.equal(equals('span.a', ''), 'span.a = ""');
  assert.equal(equals('status', '" }'), 'status = "\\" }"');
  assert.equal(equals('name', `(${'😀'.repeat(400)}`), `name =~ "\\\\(${'😀'.repeat(299)}(?s:.*)"`);
  assert.deepEqual(['name', 'span."a \\" b"', 'name) | rate(', 'a, b'].map(isField), [true, true, false, false]);
});

it('never rounds a quantile up', () => {
  const shown = [2.6299, 0.1, 0.29, 0.99999, 119.9, 7199, 0].map((value) => seconds(roundedDown(value)));
  assert.deepEqual(shown, ['2.62 s', '100 ms', '290 ms', '999 ms', '1.99 min', '1.99 h', '0 s']);
});

const figure = (value: number, labels: Record<string, string>) => ({ labels, value });

it('joins counts and quantiles, with failing groups first and a group for spans without the field', () => {
  const counts = [
    figure(9, { status: 'ok' }),
    figure(3, { '.a': 'x', status: 'ok' }),
    figure(1, { '.a': 'x', status: 'error' }),
  ];
  assert.deepEqual(groupsOf(['.a'], counts, [figure(2, { '.a': 'x', p: '0.95' })]), [
    { labels: { '.a': 'x' }, condition: '.a = "x"', count: 4, failed: 1, p95Seconds: 2 },
    { labels: {}, condition: '.a = nil', count: 9, failed: 0, p95Seconds: undefined },
  ]);
  assert.equal(groupsOf(['status'], [figure(1, { status: 'error' })], [])[0]?.condition, 'status = error');
});

it('lists the most frequent operations and pods first', () => {
  const counts = [
    figure(1, { name: 'put' }),
    figure(2, { name: 'get', pod: 'a' }),
    figure(3, { name: 'get', pod: 'a', space: 'b' }),
  ];
  assert.deepEqual(placesOf(counts, 'pod', 'space'), {
    operations: ['get', 'put'],
    pods: [{ name: 'a', namespace: 'b' }, { name: 'a' }],
  });
});

it('names a database as the service graph does', () => {
  const names = (labels: Record<string, string>) => peerNames({ labels });
  assert.deepEqual(names({ 'span.db.system': 'postgresql', 'span.db.name': 'shop' }), ['shop', 'postgresql']);
  assert.deepEqual(names({ 'span.server.address': 'db-0', 'span.peer.service': 'orders' }), ['orders', 'db-0']);
  assert.deepEqual(names({ 'span.network.peer.address': '::1', 'span.network.peer.port': '5432' }), ['::1:5432']);
});

it('knows outcomes by whole words', () => {
  const outcomes = [
    'status',
    'statusMessage',
    'span.http.status_code',
    'span.error.type',
    'span.grpc_code',
    'span.code',
  ];
  const others = ['span.country_code', 'span.territory', 'span.code.function', 'resource.k8s.pod.name'];
  assert.deepEqual([...outcomes, ...others].filter(isOutcome), outcomes);
});

it('sorts attributes by difference, and does not take a value that was left out for one that is absent', () => {
  const side = (type: string, name: string, total: number, values: Record<string, number>) => [
    figure(total, { __meta_type: `${type}_total`, [name]: 'nil' }),
    ...Object.entries(values).map(([value, count]) => figure(count, { __meta_type: type, [name]: value })),
  ];
  const { spans, fields } = comparisonOf([
    ...side('selection', 'status', 8, { error: 8 }),
    ...side('baseline', 'status', 80, { ok: 80 }),
    ...side('selection', 'span.user', 8, { a: 1 }),
    ...side('baseline', 'span.user', 80, { b: 10 }),
    figure(70, { __meta_type: 'baseline', __meta_error: '__too_many_values__', 'span.user': 'nil' }),
    ...side('selection', 'span.is retry', 2, { true: 2 }),
    ...side('baseline', 'resource.pod', 80, { a: 40, b: 40 }),
    ...side('selection', 'resource.pod', 8, { b: 8 }),
  ]);
  assert.deepEqual(spans, { selection: 8, baseline: 80 });
  assert.deepEqual(
    fields.map(({ field, difference, values }) => `${field} ${difference} ${values[0]?.value}`),
    ['status 1 error', 'resource.pod 0.5 b', 'span."is retry" 0.25 true', 'span.user 0 a'],
  );
  assert.deepEqual(fields[3]?.values[0]?.baseline, { share: 0.125, isBound: true });
});

it('gives empty buckets a row, and keeps a cell in an address', () => {
  const grid = { range: { startMs: 1, endMs: 2 }, timesMs: [2] };
  const series = [4096, 1024].map((ns) => ({ name: '', labels: { __bucket: String(ns / 1e9) }, values: [ns] }));
  assert.deepEqual(
    durationsOf({ ...grid, series }).buckets.flatMap(({ values }) => values),
    [1024, null, 4096],
  );
  assert.deepEqual(durationsOf({ ...grid, series: [] }).buckets, []);
  const cell = { ...grid.range, low: 512e-9, high: 1024e-9 };
  assert.deepEqual(parseCell(cellText(cell)), cell);
  assert.equal(cellCondition(cell), 'duration > 512ns && duration <= 1024ns');
  assert.deepEqual(['', '2-1-10', '1-2-99'].map(parseCell), [undefined, undefined, undefined]);
});
