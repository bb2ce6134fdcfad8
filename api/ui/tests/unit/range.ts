// Time ranges and nanoseconds.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { addNs, compareNs, msOfNs, rangeOfAddress, resolve, stepMsOf } from '../../src/core/range';

const NOW_MS = Date.UTC(2026, 0, 31, 12);
const read = (query: string) => rangeOfAddress(new URLSearchParams(query), NOW_MS);

it('reads the ranges of its own addresses and of those of Prometheus', () => {
  const minutesAgo = (query: string) => {
    const { text } = read(query);
    return text && Object.values(resolve(text, NOW_MS)).map((timeMs) => (NOW_MS - timeMs) / 60_000);
  };
  assert.equal(minutesAgo(''), undefined);
  assert.deepEqual(minutesAgo('from=now-1h30m'), [90, 0]);
  assert.deepEqual(minutesAgo('to=now-1h'), [90, 60]);
  assert.deepEqual(minutesAgo(`from=${NOW_MS / 1000 - 120}&to=${NOW_MS - 60_000}`), [2, 1]);
  assert.deepEqual(minutesAgo('from=2026-01-31T12:00:00%2B01:00&to=2026-01-31T11:30:00Z'), [60, 30]);
  assert.deepEqual(minutesAgo('g0.range_input=2h'), [120, 0]);
  assert.deepEqual(minutesAgo('g0.range_input=5m&g0.end_input=2026-01-31 11:00:00'), [65, 60]);
  assert.deepEqual(minutesAgo('g0.moment_input=2026-01-31 11:00:00'), [120, 60]);
});

it('names the parameter of a wrong range', () => {
  const cases = {
    'from=now-10y': 'from',
    'from=yesterday': 'from',
    'from=2026-13-45': 'from',
    'from=0&to=60': 'from',
    'from=now&to=now-1s': 'to',
    'from=now-1h&to=99999999999999999999': 'to',
    'g0.range_input=10y': 'g0.range_input',
    'g0.range_input=long&g0.end_input=2026-01-31': 'g0.range_input',
    'g0.end_input=soon': 'g0.end_input',
  };
  for (const [query, name] of Object.entries(cases)) {
    assert.ok(read(query).fault?.startsWith(`The parameter “${name}”`), `${query}: ${read(query).fault}`);
  }
});

it('chooses round steps that give no more points than asked for', () => {
  const stepS = (lengthS: number) => stepMsOf({ startMs: 0, endMs: lengthS * 1000 }, 240) / 1000;
  assert.deepEqual([1, 1800, 86_400, 5 * 365 * 86_400].map(stepS), [1, 10, 600, 8 * 86_400]);
});

it('keeps all digits of nanoseconds', () => {
  assert.equal(addNs('1769860800123456789', 1), '1769860800123456790');
  assert.equal(msOfNs('1769860800123999999'), 1_769_860_800_123);
  const sorted = ['999', '1769860800123456788', '1769860800123456789'];
  assert.deepEqual([...sorted].reverse().sort(compareNs), sorted);
});
