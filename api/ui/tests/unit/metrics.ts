// Types, queries, units, heat maps and files of the page Metrics.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { inUnit } from '../../src/core/format';
import { frameOf, total } from '../../src/core/frame';
import { csvCell, csvRows } from '../../src/model/csv';
import { classicSlices, heatOfSlices, type Slice } from '../../src/model/histogram';
import { type PastQuery, withQuery } from '../../src/model/history';
import { described, firstRecipe, inOrderOfUse, windowFor, withShortNames } from '../../src/model/promql';
import { AGGREGATES, filtered, QUANTILES, queryOf, type Recipe, recipeOf } from '../../src/model/recipe';
import { unitOfLogql, unitOfPromql, unitOfQuery } from '../../src/model/units';

const RANGE = { startMs: 0, endMs: 1000 };
const RECIPE: Recipe = { metric: 'a', matchers: [], show: 'sum', by: '', window: '5m' };

it('shows each type of metric in its own way, and memory first', () => {
  const names = 'a_total b_bucket b_sum b_count c.d e e_sum e_count f_count g_info h_bytes'.split(' ');
  const metrics = described(names, {
    b: [{ type: 'histogram', help: 'B.' }],
    'c.d': [{ type: 'histogram', help: '' }],
  });
  assert.deepEqual(
    metrics.map((metric) => queryOf(firstRecipe(metric))),
    [
      'sum(rate(a_total[5m]))',
      'histogram_quantile(0.95, sum by (le) (rate(b_bucket[5m])))',
      'sum(rate(b_count[5m]))',
      'histogram_quantile(0.95, sum(rate({"c.d"}[5m])))',
      'max by (quantile) (e)',
      'sum(rate(e_sum[5m]))',
      'sum(rate(e_count[5m]))',
      'avg(f_count)',
      'count(g_info)',
      'sum(h_bytes)',
    ],
  );
  assert.equal(metrics[1]?.help, 'B.');
  assert.deepEqual([windowFor(RANGE), windowFor({ startMs: 0, endMs: 86_400_000 })], ['5m', '15m']);
  assert.deepEqual(inOrderOfUse(['a', 'b_bucket', 'cpu_total', 'memory']), ['memory', 'cpu_total', 'b_bucket', 'a']);
});

it('reads each query that it writes, and no query that it would damage', () => {
  for (const show of [...AGGREGATES, ...QUANTILES])
    for (const metric of ['a:b', 'a_bucket', 'a.b'])
      for (const by of show === 'raw' ? [''] : ['', 'pod', 'k8s.pod']) {
        const plain = { ...RECIPE, metric, show, by };
        for (const recipe of [plain, filtered(plain, 'x.y', '"}, [1h] \\\'', false)])
          assert.deepEqual(recipeOf(queryOf(recipe)), recipe);
      }
  assert.equal(recipeOf('sum by(pod)(rate(a{b="1",c="2"}[1m]))')?.window, '1m');
  const others = ['', '42', 'a + b', 'sum by (a, b) (c)', 'a offset 1h', 'a[5m]', "a{b='1,2'}", 'a # b', '{a="1"}'];
  assert.deepEqual(others.filter(recipeOf), []);
});

it('takes the unit from the names, unless the query changes it', () => {
  const units = {
    'topk(3, sum by (pod) (a_bytes{b="/"} offset 1h))': 'bytes',
    'a_bytes - b_bytes': 'bytes',
    'rate(a_bytes_total[5m])': 'byteRate',
    'rate(a_bytes_bucket[5m])': 'rate',
    'rate(cpu_seconds_total[5m])': 'ratio',
    'histogram_quantile(0.95, sum by (le) (rate(a_seconds_bucket[5m])))': 'seconds',
    'rate(a_seconds_sum[5m]) / rate(a_seconds_count[5m])': 'seconds',
    'avg(a_ratio)': 'share',
    'histogram_quantile(0.9, rate({"http.server.duration_milliseconds_bucket", a="b"}[5m]))': 'milliseconds',
    '1000 * histogram_quantile(0.9, rate({__name__="a_seconds"}[5m]))': 'milliseconds',
    'sum(rate(a_milliseconds_sum[5m])) by (b) / sum(rate(a_milliseconds_count[5m])) by (b) / 1e3': 'seconds',
    'histogram_count(rate(a_seconds[5m]))': 'rate',
    'rate(a_seconds_count[5m]) * 60': 'perMinute',
    'increase(a_seconds_count[1h])': 'number',
    'rate(a_milliseconds_total[5m])': 'number',
    'rate(a_sum[5m]) / rate(a_count[5m])': 'number',
    'rate(a_bytes_total[5m]) / rate(b_total[5m])': 'bytes',
    'rate(a_bytes_total[5m]) * 8': 'bitRate',
    'rate(a_total{code="500"}[5m]) / ignoring (code) rate(a_total[5m])': 'share',
    'rate(a_total[5m]) / rate(b_total[5m])': 'ratio',
    '1 - a_bytes / b_bytes': 'share',
    '100 * (1 - a_bytes / b_bytes)': 'percent',
    '100 * a_bytes / b': 'percent',
    '100 - avg(irate(cpu_seconds_total{mode="idle"}[5m])) * 100': 'percent',
    '1 - avg(rate(cpu_seconds_total[5m]))': 'share',
    'a_percent / 100': 'share',
    'a_bytes / on (pod) kube_pod_container_resource_limits{resource="memory"}': 'share',
    'a_bytes * on (instance) group_left (nodename) node_uname_info': 'bytes',
    'predict_linear(a_bytes[6h], 4 * 3600) < 0 and b > 1': 'bytes',
    '{"system.cpu.utilization"}': 'share',
    'job:a_bytes:rate5m': 'byteRate',
    'jvm_memory_bytes_used / 1024 / 1024': 'mebibytes',
    'a_bytes / 1024': 'kibibytes',
    'a_bytes / 7': 'number',
    'a_bytes + b_seconds': 'number',
    'a_seconds or b_milliseconds': 'number',
    'a_bytes > bool 1': 'ratio',
    'count(a_bytes)': 'number',
    'avg(node_boot_time_seconds)': 'timestamp',
    'time() - max(process_start_time_seconds)': 'seconds',
    '(probe_ssl_earliest_cert_expiry - time()) / 86400': 'days',
    'time() - last_backup': 'seconds',
    'max_over_time(rate(a_bytes_total[5m])[1h:1m] offset -1d) # b_seconds': 'byteRate',
    'sum(a_bytes': 'number',
    [`${'('.repeat(5000)}a_bytes${')'.repeat(5000)}`]: 'number',
  };
  for (const [query, unit] of Object.entries(units)) assert.equal(unitOfPromql(query), unit, query);
  const ofLogs = {
    'sum(bytes_rate({a="1"}[1m]))': 'byteRate',
    'count(rate({a="1"}[1m]))': 'number',
    'quantile_over_time(0.9, {a="1"} | logfmt | unwrap duration(took) [1m]) by (a)': 'seconds',
    'avg_over_time({a="1"} | json | unwrap duration [1m])': 'number',
    'max_over_time({a="1"} | json | unwrap latency_ms | __error__="" [1m])': 'milliseconds',
    'sum(rate({a="1"} | json | unwrap bytes(size) [1m]))': 'byteRate',
    'sum(rate({a="1"} |= ") / 5" [1m])) / sum(rate({a="1"}[1m]))': 'share',
  };
  for (const [query, unit] of Object.entries(ofLogs)) assert.equal(unitOfLogql(query), unit, query);
  for (const unit of ['ms', 'milliseconds']) {
    const metadata = { 'a.b': [{ type: 'histogram', help: '', unit }] };
    assert.equal(unitOfQuery('metrics', 'histogram_quantile(0.9, rate({"a.b_bucket"}[5m]))', metadata), 'milliseconds');
  }
  assert.deepEqual(
    [inUnit(1500, 'milliseconds'), inUnit(90, 'percent'), inUnit(1.7e9, 'timestamp'), inUnit(2e6, 'bitRate')],
    ['1.5 s', '90 %', '2023-11-14 22:13:20', '2 Mbit/s'],
  );
});

const rowsOf = (slices: Slice[]) =>
  heatOfSlices(slices, RANGE, 1000).buckets.map(({ low, high, values }) => `${low} ${high}: ${values[1]}`);

it('subtracts the buckets of each classic histogram, and adds the histograms up', () => {
  const histogram = (pod: string, sums: Record<string, number>) =>
    Object.entries(sums).map(([le, sum]) => ({
      name: '',
      labels: { pod, le },
      points: [[1000, sum] as [number, number]],
    }));
  const series = [...histogram('a', { '+Inf': 7, '10.0': 6, '2.0': 1 }), ...histogram('b', { 10: 4, '+Inf': 3 })];
  assert.deepEqual(rowsOf(classicSlices(series)), ['0 2: 3', '2 10: 7', '10 Infinity: 1']);
});

it('merges many native buckets without losing an observation', () => {
  const slices = Array.from({ length: 301 }, (_, low) => ({ timeMs: 1000, low, high: low + 1, value: 1 }));
  const { buckets } = heatOfSlices(slices, RANGE, 1000);
  assert.deepEqual(
    [buckets.length, buckets.at(-1)?.high, total(buckets.flatMap(({ values }) => values))],
    [38, 301, 301],
  );
  assert.deepEqual(rowsOf([{ timeMs: 1000, low: 0, high: 0, value: 2 }]), ['0 0: 2']);
});

it('writes CSV in which a spreadsheet runs nothing', () => {
  for (const text of ['=1+2', '-2+3', '+a', '@a', ' =1']) assert.equal(csvCell(text), `'${text}`);
  assert.deepEqual(['-2.5e-7', 'a;=1', '\t"'].map(csvCell), ['-2.5e-7', '"a;=1"', '"\t"""']);
  for (const text of ['+Inf', '-Inf', '-', '+', '-.5']) assert.equal(csvCell(text), text);
  assert.deepEqual(csvRows([{ labels: { time: 'a', value: 'b' }, samples: [] }]), [
    'time,label_time,label_value,value',
  ]);
  assert.deepEqual(csvRows([{ labels: { '=a': '@SUM(1,2)' }, samples: [[0, '-1']] }]), [
    "time,'=a,value",
    `1970-01-01T00:00:00.000Z,"'@SUM(1,2)",-1`,
  ]);
});

it('keeps the last 50 queries, each once', () => {
  let history: PastQuery[] = [];
  for (let index = 0; index < 60; index += 1) history = withQuery(history, `q${index}`, index);
  const queries = withQuery(history, 'q58', 60).map(({ query }) => query);
  assert.deepEqual([queries.length, ...queries.slice(0, 3)], [50, 'q58', 'q59', 'q57']);
});

it('names the series of a legend by the labels that differ', () => {
  const frame = frameOf(
    ['a', 'b'].map((pod) => ({ name: '', labels: { job: 'j', pod }, points: [] })),
    RANGE,
    1000,
  );
  assert.deepEqual(
    withShortNames(frame, RECIPE).series.map(({ name }) => name),
    ['a', 'b'],
  );
});
