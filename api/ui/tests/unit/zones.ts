// The traffic between zones.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { spansZones, trafficPerDay } from '../../src/model/zones';

it('counts only known zones that differ', () => {
  const cases = [[], ['', ''], ['a', 'a'], ['a', ''], ['a', '', 'b']];
  assert.deepEqual(
    cases.map((zones) => spansZones(zones.map((zone) => ({ zone })))),
    [false, false, false, false, true],
  );
});

it('shows bytes a second as GB a day, and nothing without traffic', () => {
  assert.equal(trafficPerDay([]), undefined);
  assert.deepEqual(
    ['0', 'NaN', '1', '33000', '1e6', '1e9'].map((value) => trafficPerDay([{ value }])),
    [undefined, undefined, '< 0.01 GB', '2.85 GB', '86.4 GB', '86400 GB'],
  );
});
