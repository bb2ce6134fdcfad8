// Patterns of messages, and groups of errors.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  type Counts,
  errorGroups,
  groupParams,
  keyOfParams,
  knownAmong,
  occurrences,
  type Tally,
  talliesOf,
  typeName,
  withDistinctTypes,
} from '../../src/model/error-groups';
import type { Source } from '../../src/model/error-queries';
import { patternOf, patternRegex, VARIANTS_MIN, widener } from '../../src/model/message-pattern';

/** JavaScript lacks RE2's flags within a group. */
const matches = (pattern: string, message: string) =>
  new RegExp(`^(?:${patternRegex(pattern).replaceAll('(?s:', '(?:')})$`, 's').test(message);

const tally = (source: Source, type: string, text: string, count = 1, service = 'shop'): Tally => ({
  source,
  service,
  type,
  pattern: patternOf(text),
  text,
  count,
});
const names = Array.from({ length: VARIANTS_MIN }, (_, index) => `'${String.fromCharCode(103 + index)}'`);

it('masks ids, keeps the first line, and finds each message again by its pattern only', () => {
  const cases = [
    ["'no shelf for book 17'", "'no shelf for book <_>'"],
    ['order 0f8fad5b-d9cb-469f-abcd-70867728950e of ann@example.test', 'order <_> of <_>'],
    ['connect ECONNREFUSED 10.0.0.7:5432', 'connect ECONNREFUSED <_>:<_>'],
    ['commit deadbeef is lost', 'commit <_> is lost'],
    ['\n  bad query\r\nSELECT 1', 'bad query'],
    ['a <*> b <_> (.*) $1 \\', 'a <_> b <_> (.*) $<_> \\'],
    [`${'😀'.repeat(199)}7 and more`, `${'😀'.repeat(199)}<_>…`],
    ['', ''],
  ];
  for (const [message = '', pattern = ''] of cases) {
    assert.equal(patternOf(message), pattern);
    assert.equal(patternOf(pattern), pattern);
    assert.deepEqual(
      cases.filter(([other = '']) => matches(pattern, other)),
      [[message, pattern]],
    );
  }
  assert.ok(!matches('book <_>', 'book x'));
  assert.equal(patternOf('x'.repeat(500_000)), `${'x'.repeat(200)}…`);
});

it('takes a word for a name only if many messages differ in nothing else', () => {
  const patterns = names.map((name) => `user ${name} is unknown`);
  assert.equal(widener(patterns.slice(1))("user 'h' is unknown"), "user 'h' is unknown");
  const widen = widener([...patterns, "user 'g' is banned"]);
  assert.deepEqual(["user 'g' is unknown", "user 'g' is banned"].map(widen), [
    'user <*> is unknown',
    "user 'g' is banned",
  ]);
  assert.ok(matches('user <*> is unknown', 'user José is unknown'));
});

it('never adds spans and logs, and knows when a count is only a lower bound', () => {
  const cases: [Counts, number, boolean][] = [
    [{ spans: 5, traces: 5, metadata: 5, fields: 5 }, 5, true],
    [{ spans: 15, traces: 5, metadata: 5 }, 5, true],
    [{ metadata: 7 }, 7, true],
    [{ spans: 4 }, 4, true],
    [{ spans: 1, traces: 1, metadata: 9 }, 9, false],
    [{ spans: 15, traces: 5 }, 5, false],
  ];
  for (const [counts, count, isExact] of cases) assert.deepEqual(occurrences(counts), { count, isExact });
});

it('joins the types that spans and logs give to one exception, and keeps other groups apart', () => {
  const groups = errorGroups([
    tally('spans', 'sqlite3.OperationalError', 'table t1 is locked', 5),
    tally('spans', 'sqlite3.OperationalError', 'table t2 is locked', 4),
    tally('metadata', 'OperationalError', 'table <_> is locked', 9),
    tally('spans', 'EPIPE', 'broken pipe', 8),
    tally('metadata', 'Error', 'broken pipe', 8),
    tally('spans', 'EPIPE', 'broken pipe', 7, 'mail'),
    tally('spans', 'A', 'late', 6),
    tally('spans', 'B', 'late', 5),
    tally('spans', 'C', '', 4),
    tally('metadata', 'D', '', 3),
  ]);
  assert.deepEqual(
    groups.map((group) => `${occurrences(group.counts).count} ${typeName(group)}`),
    ['9 sqlite3.OperationalError', '8 EPIPE, Error', '7 EPIPE', '6 A', '5 B', '4 C', '3 D'],
  );
});

it('knows a group from earlier ones with other ids, names or modules', () => {
  const earlier = names.map((name) => tally('spans', 'app.Unknown', `user ${name}`));
  const isKnown = knownAmong(errorGroups([...earlier, tally('metadata', 'KeyError', 'book 1')]));
  const cases = [
    tally('metadata', 'Unknown', 'user zoe'),
    tally('spans', 'KeyError', 'book 2'),
    tally('spans', 'KeyError', 'shelf 2'),
    tally('spans', 'KeyError', 'book 2', 1, 'mail'),
  ];
  assert.deepEqual(
    cases.map((one) => errorGroups([one]).every(isKnown)),
    [true, true, false, false],
  );
});

it('gives a failed span without a message its HTTP status, and leaves out one with an exception', () => {
  const types = (labels: Record<string, string>) =>
    talliesOf('statuses', {}, { labels, value: 1 }).map(({ type }) => type);
  assert.deepEqual(types({ statusMessage: '', 'span.http.status_code': '502' }), ['502']);
  assert.deepEqual(types({ statusMessage: '', 'span.http.response.status_code': '503' }), ['503']);
  assert.deepEqual(types({ statusMessage: 'late', 'span.http.status_code': '504' }), ['']);
  assert.deepEqual(types({ statusMessage: '', 'event.exception.type': 'KeyError' }), []);
});

it('keeps an empty type in the address of a group', () => {
  const { type } = groupParams({ service: 'shop', types: ['', 'Error'], pattern: '' });
  assert.deepEqual(keyOfParams(new URLSearchParams(type.map((one) => ['type', one]))).types, ['Error', '']);
  assert.deepEqual(keyOfParams(new URLSearchParams()), { service: '', types: [''], pattern: '' });
});

it('puts kinds of one type into different queries, in their order', () => {
  const kinds = ['A1', 'B2', 'A3', 'C4', 'A5'].map(([type = '', pattern = '']) => ({ types: [type], pattern }));
  const patterns = withDistinctTypes(kinds).map((list) => list.map(({ pattern }) => pattern).join(''));
  assert.deepEqual([patterns, withDistinctTypes([])], [['124', '3', '5'], []]);
});
