import assert from 'node:assert/strict';
import { it } from 'node:test';
import { pointsOf, treeOf } from '../../src/model/suspects';

it('joins the paths to suspects, also where one lies on the way to another', () => {
  const leaf = (service: string, suspect: number) => ({ service, suspect, below: [] });
  assert.deepEqual(treeOf([['web', 'cart', 'db'], ['web', 'cart'], ['mail']]), [
    { service: 'web', suspect: -1, below: [{ service: 'cart', suspect: 1, below: [leaf('db', 0)] }] },
    leaf('mail', 2),
  ]);
});

it('draws a small graph from zero, and leaves out missing steps', () => {
  assert.equal(pointsOf([1, null, 2], 0, 3), '0.0,50.0 100.0,0.0');
  assert.equal(pointsOf([0, 0], 1, 2), '100.0,100.0');
});
