// Figures of services, the service graph, and the first tenant.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { Overview } from '../../src/api/overview';
import { frameOf, type Points } from '../../src/core/frame';
import { firstTenant } from '../../src/core/tenants';
import { layOut } from '../../src/model/graph';
import { SERVICE_NAME } from '../../src/model/links';
import { closedAt, isOpen, RECENT_MS } from '../../src/model/refusals';
import { quantileCurve, servicesOf } from '../../src/model/services';

const RANGE = { startMs: 10_000, endMs: 30_000 };
const constant = (labels: Record<string, string>, value: number): Points => ({
  name: '',
  labels,
  points: [
    [20_000, value],
    [30_000, value],
  ],
});

it('puts points on a grid, with gaps for those that are not finite', () => {
  const points: Points['points'] = [
    [10_000, 1],
    [20_001, Number.NaN],
    [29_999, 3],
    [90_000, 4],
  ];
  const { timesMs, series } = frameOf([{ name: 'a', labels: {}, points }], RANGE, 10_000);
  assert.deepEqual(
    [timesMs, series[0]?.values],
    [
      [10_000, 20_000, 30_000],
      [1, null, 3],
    ],
  );
});

it("counts a service's server spans as its requests, and lists services that have only lines", () => {
  const labels = (service: string, kind: string, status = 'unset') => ({
    'resource.service.name': service,
    kind,
    status,
  });
  const all = [
    constant(labels('web', 'server'), 3),
    constant(labels('web', 'server', 'error'), 1),
    constant(labels('web', 'client'), 50),
    constant(labels('cron', 'internal'), 2),
  ];
  const counts = [60, 20, 1000, 40].map((value, index) => ({ labels: all[index]?.labels ?? {}, value }));
  const p95 = [
    { labels: labels('web', 'client'), value: 9 },
    { labels: labels('web', 'server'), value: 0.5 },
  ];
  const volume = frameOf([constant({ job: 'shop/web' }, 10), constant({ job: 'shop/db' }, 7)], RANGE, 10_000);
  const services = servicesOf({ rates: frameOf(all, RANGE, 10_000), counts, p95 }, volume, {
    label: 'job',
    prefixed: true,
    stream: true,
  });
  assert.deepEqual(
    services.map((one) => [one.name, one.perSecond, one.errorShare, one.p95Seconds, one.logBytes]),
    [
      ['web', 4, 0.25, 0.5, 20],
      ['cron', 2, 0, undefined, undefined],
      ['db', undefined, undefined, undefined, 14],
    ],
  );
});

it('does not draw the unfinished last step as a drop of the rate', () => {
  const series = constant({ 'resource.service.name': 'web', kind: 'server' }, 3);
  const rates = frameOf([series], { startMs: 10_000, endMs: 21_000 }, 10_000);
  const counts = [{ labels: series.labels, value: 33 }];
  assert.deepEqual(servicesOf({ rates, counts, p95: [] }, undefined, SERVICE_NAME)[0]?.rates, [null, 3, null]);
});

it('draws a quantile only for steps that have spans and lie within the range', () => {
  const series = [{ name: '', labels: {}, values: [9, 9, 2.009, 0, 9] }];
  const curve = quantileCurve({ range: { startMs: 15, endMs: 45 }, timesMs: [10, 20, 30, 40, 50], series });
  assert.deepEqual(curve, [null, null, 2, null, null]);
});

it('opens a closed banner for a new reason, or if refusals go on', () => {
  const tenant = (time_ms: number, reason: string, name = 'a') => ({
    ...{ name, samples: 0, restricted: false, lines: 0, spans: 0 },
    refused: [{ signal: 'logs', reason, facts: 1 }],
    last_refusal: { time_ms, text: '' },
  });
  const closed = [closedAt(tenant(1, 'old'), 2)];
  const later = [tenant(3, 'old'), tenant(3, 'long'), tenant(3 + RECENT_MS, 'old'), tenant(1, 'old', 'b')];
  assert.deepEqual(
    later.map((one) => isOpen(one, closed)),
    [false, true, true, true],
  );
});

it('puts callees right of their callers, keeps room for long edges, and ends in spite of circles', () => {
  const edges = ['ab', 'bc', 'ac', 'cb', 'cc'].map(([client = '', server = '']) => ({
    client,
    server,
    calls: 1,
    failed: 0,
  }));
  const { places } = layOut(edges);
  assert.deepEqual(
    places.map(({ name, column }) => `${name ?? '-'}${column}`),
    ['a0', 'b1', '-1', 'c2'],
  );
  assert.equal(new Set(places.map(({ column, row }) => `${column} ${row}`)).size, places.length);
});

it("opens the user's data before the demo, and the demo before the cluster's own figures", () => {
  const first = (withData: string[]) => {
    const tenant = (name: string, lines: number) => ({
      name,
      samples: 0,
      restricted: false,
      lines,
      spans: 0,
      refused: [],
      last_refusal: null,
    });
    const overview: Overview = {
      version: '',
      now_ms: 0,
      ready: true,
      troubles: [],
      require_tenant: false,
      own_tenant: 'trine',
      default_tenant: 'default',
      access: { required: false, token: null, admin: true, all_tenants: true, read: true, rules: true },
      tenants: [tenant('empty', 0), ...withData.map((name) => tenant(name, 1))],
    };
    return firstTenant(overview);
  };
  const cases = [[], ['trine'], ['trine', 'demo'], ['demo', 'team'], ['a', 'default']];
  assert.deepEqual(cases.map(first), ['default', 'trine', 'demo', 'team', 'default']);
});
