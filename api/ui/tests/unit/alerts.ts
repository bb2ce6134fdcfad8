// Conditions of alerts, and the rule form.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { StoredRule } from '../../src/api/ruler';
import type { Signal } from '../../src/api/rules';
import { UNITS, type Unit } from '../../src/core/format';
import { ABSENT, conditionOf, expressionOf, longWindowIn } from '../../src/model/condition';
import { queryOfInput, withSearch } from '../../src/model/logql';
import { type Draft, draftOf, faultOf, isWebUrl, newDraft, ruleOf } from '../../src/model/rule-draft';
import { scopesOf } from '../../src/model/scopes';
import { sentenceOf, summaryOf } from '../../src/model/sentence';
import { promqlOfSpans, unitOfTraceql } from '../../src/model/span-rule';
import { exactText, readThreshold } from '../../src/model/threshold';

const drafted = (signal: Signal, query: string, operator: string, threshold = ''): Draft => ({
  ...newDraft(signal, query),
  operator,
  threshold,
});
const reopened = (signal: Signal, rule: StoredRule): Draft =>
  draftOf({ key: { tenant: 't', signal, namespace: 'alerts', group: '' }, group: { name: '', rules: [rule] }, rule });

it('finds a threshold only where it applies to the whole expression', () => {
  const parts = (expression: string) => {
    const { query, operator, threshold } = conditionOf(expression);
    return [query, operator, threshold];
  };
  assert.deepEqual(parts('a / b >= 1e-3 # > 7'), ['a / b # > 7', '>=', '1e-3']);
  assert.deepEqual(parts('(sum(rate({a="b"} | n > 1 or m > 1 [1m])) < -5)'), [
    'sum(rate({a="b"} | n > 1 or m > 1 [1m]))',
    '<',
    '-5',
  ]);
  assert.deepEqual(parts("a:or{b='#)'} != 0"), ["a:or{b='#)'}", '!=', '0']);
  for (const whole of ['a > 1 AND b > 2', 'a > bool 1', 'a > 2 * 3', 'a > 5m', '(a > 1) + (b > 1)', 'a{b="> 1"}'])
    assert.deepEqual(parts(whole), [whole, '', '']);
});

it('adds a threshold to the whole query', () => {
  const above = (query: string) => expressionOf(drafted('metrics', query, '>', '1.1k'));
  assert.deepEqual(['a + b', 'a or b', 'a # note', 'a or b # note'].map(above), [
    'a + b > 1100',
    '( a or b ) > 1100',
    'a # note\n> 1100',
    '( a or b # note\n) > 1100',
  ]);
});

it('converts a threshold into the unit of the query', () => {
  const values: { [unit in Unit]?: Record<string, number> } = {
    number: { '-.5': -0.5, '400M': 4e8, '1,5': 1.5, '0,125': 0.125, '1,000,000': 1e6, '1e-3': 0.001, '10 lines': 10 },
    seconds: { '250ms': 0.25, '5m': 300, '1h30m': 5400, '2 days': 172_800, '50 us': 5e-5, '0.9': 0.9 },
    milliseconds: { '900 ms': 900, '0,9 s': 900, '900': 900, '1 min': 60_000 },
    bytes: { '2 GiB': 2 ** 31, '400M': 4e8, '10gb': 1e10, '512Mi': 2 ** 29 },
    gibibytes: { '512 MiB': 0.5, '2': 2 },
    rate: { '5/s': 5, '120/min': 2, '2k/s': 2000, '30 per minute': 0.5, '100 rps': 100, '6 req/s': 6 },
    perMinute: { '2/s': 120, '2k': 2000 },
    byteRate: { '2 GiB/s': 2 ** 31, '8 Mbps': 1e6, '8 Mbit/s': 1e6, '1 MB': 1e6 },
    bitRate: { '1 MB/s': 8e6, '100M': 1e8 },
    share: { '7 %': 0.07, '0.9': 0.9, '150%': 1.5 },
    percent: { '90%': 90, '90': 90 },
    ratio: { '80 %': 0.8, '2': 2 },
    timestampMs: { '1970-01-02': 86_400_000 },
  };
  for (const [unit, cases] of Object.entries(values))
    for (const [text, value] of Object.entries(cases))
      assert.equal(readThreshold(text, unit as Unit).value, value, `${text} in ${unit}`);
  const refused: { [unit in Unit]?: string[] } = {
    number: ['', '5m', '900 ms', '90 %', '2 GiB', '5/s', '1,500', '1.000,5', '1 or up', '1e999', '.'],
    seconds: ['90 %', '5M', '2 GiB'],
    bytes: ['90 %', '1 MiB/s', '500m', '5 s'],
    rate: ['5 %', '5 s', '1 MiB/s', '900 ms'],
    share: ['90', '5 ms'],
    timestamp: ['5 min', '2030-13-45'],
  };
  for (const [unit, texts] of Object.entries(refused))
    for (const text of texts)
      assert.match(readThreshold(text, unit as Unit).fault ?? '', /Enter/, `${text} in ${unit}`);
});

it('writes each value as a threshold that reads as the same value', () => {
  for (const unit of Object.keys(UNITS) as Unit[])
    for (const value of [0, -3, 0.07, 0.9, 1, 900, 1234.5678, 4e8, 2 ** 31, 1_893_456_000])
      assert.equal(readThreshold(exactText(value, unit), unit).value, value, `${value} in ${unit}`);
  assert.deepEqual([exactText(4e8, 'bytes'), exactText(900, 'milliseconds')], ['400 MB', '900 ms']);
  const reading = readThreshold('2 s', 'milliseconds');
  assert.equal(reading.fault ?? reading.show(60), '0.06 s');
});

it('lets a count fire without data, and reads each such rule back', () => {
  const lines = (by: string, window = '5m') => `sum${by}(count_over_time({job="[a]"} [${window}]))`;
  const service = ' by (service_name) ';
  const p95 = 'histogram_quantile(0.95, sum by (le) (rate(a_bucket[5m])))';
  const unwrapped = 'max(max_over_time({a="b"} | unwrap n [5m]))';
  const cases: [Signal, query: string, operator: string, expression: string][] = [
    ['logs', lines(''), '<', `(${lines('')} or vector(0)) < 1`],
    ['logs', lines(''), '>', `${lines('')} > 1`],
    ['logs', lines(service), '!=', `(${lines(service)} or ${lines(service, '3h')} * 0 or on () vector(0)) != 1`],
    [
      'logs',
      lines(' by (job) '),
      '<=',
      `(${lines(' by (job) ')} or label_replace(vector(0), "job", "[a]", "", "")) <= 1`,
    ],
    ['logs', unwrapped, '<', `${unwrapped} < 1`],
    ['logs', lines(''), ABSENT, 'absent_over_time({job="[a]"} [5m])'],
    ['logs', unwrapped, ABSENT, `(vector(1) unless on () ${unwrapped})`],
    [
      'logs',
      lines(service),
      ABSENT,
      `${lines(service, '3h')} * 0 unless ${lines(service)} or on () absent_over_time({job="[a]"} [5m])`,
    ],
    ['metrics', 'count(up == 1)', '<', '(count(up == 1) or vector(0)) < 1'],
    [
      'metrics',
      'rate(a[5m])',
      '<',
      '(rate(a[5m]) or present_over_time((rate(a[5m]))[3h:1m]) * 0 or on () vector(0)) < 1',
    ],
    ['metrics', 'a', '<', 'a < 1'],
    ['metrics', 'a{b="c"}', ABSENT, 'present_over_time(a{b="c"}[3h]) unless a{b="c"} or on () absent(a{b="c"})'],
    ['metrics', 'sum(a)', ABSENT, 'absent(a)'],
    ['metrics', p95, ABSENT, `absent(${p95} > -Inf)`],
  ];
  for (const [signal, query, operator, expression] of cases) {
    const draft = { ...drafted(signal, query, operator, operator === ABSENT ? '' : '1'), query, memory: '3h' };
    const rule = ruleOf(draft);
    assert.equal(rule.expr, expression);
    const again = reopened(signal, rule);
    assert.deepEqual([again.query, again.operator, again.summary], [query, operator, undefined], expression);
    assert.deepEqual([ruleOf(again), sentenceOf(again)], [rule, sentenceOf(draft)]);
  }
  assert.match(faultOf(drafted('logs', lines(service, '1d'), '<', '1')) ?? '', /“Remember series for”/);
});

it('keeps a rule of an earlier release as it is', () => {
  const rules: [Signal, string][] = [
    ['logs', 'sum by (service_name) (count_over_time({job="a"} [5m])) < 1'],
    ['metrics', 'sum(node_filesystem_avail_bytes) < 10737418240'],
    ['metrics', 'avg(a_ratio)  > 90 # measured'],
    ['metrics', 'absent(up{job="a"})'],
    ['metrics', 'absent_over_time(a[1h])'],
    ['metrics', '(sum(rate(a[5m])) or on() vector(0)) == 0'],
  ];
  for (const [signal, expr] of rules) {
    const rule = { alert: 'A', expr };
    const draft = reopened(signal, rule);
    assert.deepEqual([faultOf(draft), ruleOf(draft, rule).expr, draft.summary], [undefined, expr, '']);
  }
  const typed = ruleOf(drafted('metrics', 'a_seconds', '>', '0.9 s'));
  assert.deepEqual([reopened('metrics', typed).threshold, reopened('metrics', typed).summary], ['0.9 s', undefined]);
});

it('offers one alert for each series, and chooses that for a gauge', () => {
  const queries = (query: string) => scopesOf('metrics', query).map((scope) => scope.query);
  assert.deepEqual(queries('max by (pod) (a)'), ['a', 'max(a)', 'max by (pod) (a)']);
  assert.deepEqual(queries('100 * a_ratio'), ['100 * a_ratio', 'avg(100 * a_ratio)']);
  assert.deepEqual(queries('2 * sum(a - 1)'), ['2 * (a - 1)', '2 * sum(a - 1)']);
  const quantiles = ['rate(a_bucket[5m])', 'sum by (le) (rate(a_bucket[5m]))'].map(
    (b) => `histogram_quantile(0.9, ${b})`,
  );
  for (const query of quantiles) assert.deepEqual(queries(query), quantiles);
  for (const query of ['sum(a{b="c"}) / sum(a)', 'count(a)', 'topk(3, a)', 'a / b'])
    assert.deepEqual(queries(query), [query]);
  assert.deepEqual(
    scopesOf('logs', 'sum(rate({a="b"}[5m]))', ['a', 'service_name']).map(({ name }) => name),
    ['One for each stream', 'One for each service', 'One for all lines together'],
  );

  assert.equal(newDraft('metrics', 'sum(a_bytes{b="c"})').query, 'a_bytes{b="c"}');
  assert.equal(newDraft('metrics', 'avg(a_count)', { a_count: [{ type: 'gauge', help: '' }] }).query, 'a_count');
  for (const query of ['sum(rate(a_total[5m]))', 'sum by (pod) (a)', 'count(a)', 'sum(a_total)'])
    assert.equal(newDraft('metrics', query).query, query);
  assert.equal(ruleOf(newDraft('metrics', 'sum(a) > 5')).expr, 'sum(a) > 5');
  assert.equal(newDraft('metrics', 'sum(a)', {}, 'bytes').query, 'sum(a)');
});

it('says what a rule covers, and keeps the query out of the template', () => {
  const rules = [
    drafted('metrics', 'sum(a_bytes)', '<', '10GiB'),
    drafted('metrics', 'sum(rate(a_total[5m]))', '==', '0'),
    { ...drafted('metrics', 'a_milliseconds', '>', '1500'), for: '90s', keepFiringFor: '10m' },
    drafted('logs', '{job="a"} | json', '<', '1'),
    drafted('metrics', 'a', ABSENT),
    drafted('logs', queryOfInput('failed "for root"'), '>', '9'),
    drafted('logs', withSearch('{job="a"} |= "b"', 'KeyError'), '>', '0'),
  ];
  assert.deepEqual(rules.map(sentenceOf), [
    'Fires when a_bytes is below 10 GiB for 5 min, with one alert for each series, but not without data.',
    'Fires when the total rate of a_total equals 0/s for 5 min, also if there is no data at all.',
    'Fires when a_milliseconds is above 1.5 s for 90s, with one alert for each series, and keeps firing for another 10 min.',
    'Fires when the number of lines of {job="a"} | json in 5 min is below 1, with one alert for each service that had lines in the last 1 h, or with one if there are no lines at all.',
    'Fires when a has no data for 5 min, with one alert for each series that had data in the last 1 h, or with one if there is no data at all.',
    'Fires when the number of lines of any service with “failed” and “for root” in 5 min is above 9, with one alert for each service.',
    'Fires when the number of lines of {job="a"} |= "b" with “KeyError” in 5 min is above 0, with one alert for each service.',
  ]);
  assert.match(
    summaryOf(drafted('metrics', 'a{b="{{ .X }}"}', '>', '1')),
    /^a\{b="\{\{ "\{\{" \}\} \.X \}\}"\} is above 1: /,
  );
});

it('writes a query of spans for the span metrics, or says what they lack', () => {
  const stored = {
    names: ['traces_spanmetrics_calls_total', 'traces_spanmetrics_latency_bucket'],
    labels: ['http_route'],
  };
  const queries = {
    '{ resource.service.name = "a && \\"b" && kind = server } | rate()':
      'sum(rate(traces_spanmetrics_calls_total{service="a && \\"b", span_kind="SPAN_KIND_SERVER"}[5m]))',
    '{ status != error && span.http.route !~ `/a.*` } | count_over_time() by (name, .http.route)':
      'sum by (span_name, http_route) (increase(traces_spanmetrics_calls_total{status_code!="STATUS_CODE_ERROR", http_route!~`/a.*`, http_route!=""}[5m]))',
    '{ } | quantile_over_time(duration, .95) with (precise=true)':
      'histogram_quantile(0.95, sum by (le) (rate(traces_spanmetrics_latency_bucket[5m])))',
  };
  for (const [traceql, promql] of Object.entries(queries)) assert.equal(promqlOfSpans(traceql, stored), promql);
  assert.deepEqual(Object.keys(queries).map(unitOfTraceql), ['rate', 'number', 'seconds']);
  const native = { names: ['traces_spanmetrics_latency'], labels: [] };
  const unitOf = (query: string) => newDraft('metrics', query).unit;
  for (const metrics of [stored, native])
    assert.equal(unitOf(promqlOfSpans('{} | avg_over_time(duration)', metrics)), 'seconds');
  assert.equal(unitOf(promqlOfSpans('{} | rate()', stored, true)), 'share');
  assert.throws(() => promqlOfSpans('{} | rate()', native), /metrics_generator\.processors/);
  const hints = {
    '{ duration > 1s } | rate()': /cannot select/,
    '{ name = "a" || name = "b" } | rate()': /cannot select/,
    '{ span.user = "a" } | rate()': /dimensions/,
    '{ } | rate() by (event.exception.type)': /cannot tell spans apart/,
    '{ } >> { } | rate()': /single spans/,
    '{ } | max_over_time(duration)': /cannot give/,
    '{ } | avg_over_time(span.size)': /cannot give/,
    '{ } | quantile_over_time(duration, .5, .9)': /one quantile/,
  };
  for (const [traceql, hint] of Object.entries(hints)) assert.throws(() => promqlOfSpans(traceql, stored), hint);
});

it('proposes a condition that fits the query', () => {
  const operatorOf = (query: string) => newDraft('metrics', query).operator;
  assert.deepEqual(['up', 'up == 0', 'a > b', 'absent(up)', 'a >= bool b'].map(operatorOf), [
    '>',
    '==',
    '',
    ABSENT,
    '>',
  ]);
  assert.equal(
    ruleOf(newDraft('logs', '{a="b"} | json | n > 5')).expr,
    'sum by (service_name) (count_over_time({a="b"} | json | n > 5 | drop __error__, __error_details__ [5m])) > 0',
  );
});

it('notices a long window', () => {
  assert.deepEqual(['rate(a{b="[1d]"}[5m])', 'rate(a[120m])'].map(longWindowIn), [undefined, '120m']);
});

it('names the field of a rule that has a fault', () => {
  const draft = newDraft('metrics', 'up == 0');
  assert.equal(faultOf({ ...draft, labels: [['', '']] }), undefined);
  assert.match(faultOf({ ...draft, for: '5 minutes' }) ?? '', /“For”/);
  assert.match(faultOf({ ...draft, labels: [['severity', 'page']] }) ?? '', /“severity” is there twice/);
});

it('takes only http and https addresses for links', () => {
  const texts = ['https://a.example/b\n', 'HTTP://a', 'javascript:a//https://a', 'data:,a', '//a', 'http://a is down'];
  assert.deepEqual(texts.filter(isWebUrl), texts.slice(0, 2));
});
