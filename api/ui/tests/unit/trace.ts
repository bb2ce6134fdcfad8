// The tree of a trace.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { failures, slowest, traceOf, unfolded } from '../../src/model/trace';

const START_NS = 1_769_860_800_000_000_001n;
const idOf = (id: number) => Buffer.from(id.toString(16).padStart(16, '0'), 'hex').toString('base64');

function trace(spans: [id: number, parent: number, startNs: number, endNs: number][]) {
  const wire = spans.map(([id, parent, startNs, endNs]) => ({
    spanId: idOf(id),
    parentSpanId: parent ? idOf(parent) : undefined,
    name: String(id),
    startTimeUnixNano: String(START_NS + BigInt(startNs)),
    endTimeUnixNano: String(START_NS + BigInt(endNs)),
  }));
  return traceOf('1', { resourceSpans: [{ scopeSpans: [{ spans: wire }] }] });
}

it('orders spans as a tree, exact to the nanosecond', () => {
  const { spans, durationNs } = trace([
    [4, 2, 3, 4],
    [3, 1, 20, 90],
    [2, 1, 1, 30],
    [1, 0, 0, 100],
  ]);
  const rows = spans.map(({ name, depth, offsetNs, selfNs }) => [name, depth, offsetNs, selfNs]);
  assert.deepEqual(rows, [
    ['1', 0, 0, 11],
    ['2', 1, 1, 28],
    ['4', 2, 3, 1],
    ['3', 1, 20, 70],
  ]);
  assert.deepEqual([durationNs, slowest(spans)?.name], [100, '3']);
  assert.deepEqual(
    unfolded(spans, new Set(['0000000000000002'])).map(({ name }) => name),
    ['1', '2', '3'],
  );
});

it('keeps and marks spans with a missing parent, reversed times, a repeated id or a circle', () => {
  const { spans, hasRoot } = trace([
    [2, 1, 0, 9],
    [3, 2, 5, 1],
    [3, 2, 6, 7],
    [7, 5, 1, 2],
    [5, 6, 2, 3],
    [6, 5, 3, 4],
    [8, 8, 4, 5],
  ]);
  assert.equal(hasRoot, false);
  assert.deepEqual(
    spans.map(({ name, faults }) => `${name} ${faults.join()}`),
    [
      '2 The parent of this span, 0000000000000001, is missing.',
      '3 This span ends before it starts.',
      '3 Another span has the same id.',
      '5 This span is its own ancestor.',
      '7 ',
      '6 ',
      '8 This span is its own ancestor.',
    ],
  );
});

it('takes a trace that is 50,000 spans deep', () => {
  const { spans } = trace(Array.from({ length: 50_000 }, (_, index) => [index + 1, index, index, 60_000]));
  assert.equal(spans.at(-1)?.depth, 49_999);
});

it('lists failed spans from the deepest one up, and those of one depth by their starts', () => {
  const { spans } = trace([
    [1, 0, 0, 9],
    [2, 1, 1, 9],
    [3, 1, 2, 9],
    [4, 2, 7, 8],
    [5, 3, 3, 6],
    [6, 5, 4, 5],
  ]);
  for (const span of spans) span.failed = span.name !== '6';
  assert.equal(
    failures(spans)
      .map(({ name }) => name)
      .join(),
    '5,4,2,3,1',
  );
});
