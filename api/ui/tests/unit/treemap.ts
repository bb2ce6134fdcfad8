// The layout of the picture of shares.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { treemap } from '../../src/model/treemap';

it('fills a box with tiles whose areas are their shares', () => {
  const box = { left: 0, top: 0, width: 8, height: 4 };
  const tiles = (...shares: number[]) =>
    treemap(
      shares.map((share) => ({ share })),
      box,
    ).map(([, tile]) => Object.values(tile).join());
  assert.deepEqual(tiles(), []);
  assert.deepEqual(tiles(4, 2, 1, 1), ['0,0,4,4', '4,0,2,4', '6,0,2,2', '6,2,2,2']);
  assert.deepEqual(tiles(1, 1, 14), ['0,0,1,2', '0,2,1,2', '1,0,7,4']);
});
