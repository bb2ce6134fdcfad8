// Log lines, and the queries of the page Logs.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { piecesOf } from '../../src/model/ansi';
import { treeOf } from '../../src/model/json';
import {
  exported,
  fieldOf,
  fieldsFound,
  fieldsOf,
  indexOfLine,
  lineOf,
  startOf,
  withUniqueIds,
} from '../../src/model/line';
import { exceptionOf } from '../../src/model/line-exception';
import {
  ALL_STREAMS,
  filtersIn,
  inTextOnly,
  isSearch,
  queryOfInput,
  searchIn,
  valuesQuery,
  withSearch,
} from '../../src/model/logql';
import { termsOf } from '../../src/model/search';

it('reads colour codes, never hides text, and keeps other escapes', () => {
  const read = (line: string) =>
    piecesOf(line)
      .map(({ text, look }) => `${text}:${look}`)
      .join();
  assert.equal(read('\x1b[1;32ma\x1b[22mb\x1b[mc'), 'a:ansi-bold ansi-green,b:ansi-green,c:');
  assert.equal(read('\x1b[38;5;196ma\x1b[38:2::0:0:255mb\x1b[93mc'), 'a:ansi-red,b:ansi-blue,c:ansi-yellow');
  assert.equal(read('\x1b[8;48;5;31ma\x1b]0;b\x07\x1b[3'), 'a\x1b]0;b\x07\x1b[3:');
});

it('keeps the digits and the order of JSON, and leaves other lines as text', () => {
  assert.deepEqual(treeOf('{"id": 9007199254740993, "1": ["]\\"", null]}'), {
    kind: 'object',
    entries: [
      ['id', { kind: 'number', text: '9007199254740993' }],
      [
        '1',
        {
          kind: 'array',
          entries: [
            ['0', { kind: 'string', text: ']"' }],
            ['1', { kind: 'keyword', text: 'null' }],
          ],
        },
      ],
    ],
  });
  assert.deepEqual(['12', '[INFO] a', '{"a":', '['.repeat(999) + ']'.repeat(999)].filter(treeOf), []);
});

it('takes plain text as a search, and LogQL as it is', () => {
  assert.ok(['timeout', '502', 'rate limit', 'failed (code 7)', '10.0.0.1', '2026-01-31', '"a {b}"'].every(isSearch));
  assert.deepEqual(['{a=', 'sum by (a) (', 'vector(1)', '1 + 1'].filter(isSearch), []);
  assert.equal(
    queryOfInput(' a."b 502 '),
    `${ALL_STREAMS} | label_format __text=\`{{__line__}}{{range .}}¦{{.}}{{end}}\`` +
      String.raw` | __text=~"(?is).*a\\.\"b.*" | __text=~"(?is)[^¦]*502.*|.*\\b502\\b.*" | drop __text`,
  );
  assert.equal(queryOfInput('""'), ALL_STREAMS);
  assert.equal(queryOfInput(`${ALL_STREAMS}failed "for root"`), queryOfInput('failed "for root"'));
  for (const logql of ['{a="} b"}', '{a="b"} != "c"', '{a="b"} # c', 'rate({a="b"}[1m])'])
    assert.equal(queryOfInput(logql), logql);
});

it('splits a search into words, phrases and trace ids', () => {
  assert.deepEqual(termsOf('a  "b c" “d e” `f "g` a "h'), ['a', 'b c', 'd e', 'f "g', '"h']);
  assert.deepEqual(termsOf(String.raw`"C:\new" "say \"x\"" k="v"`), ['C:\\new', 'say "x"', 'k="v"']);
  const id = '4bf92f3577b34da6a3ce929d0e0e4736';
  assert.deepEqual(termsOf(`00-${id}-00f067aa0ba902b7-01 ${id.toUpperCase()}`), [id]);
  assert.deepEqual(termsOf(id.slice(16).padStart(32, '0')), [id.slice(16)]);
});

it('reads the terms of a search back, removes each, and turns them into line filters', () => {
  const terms = ['502', 'a.*"b', '\\', '¦', '}}|#'];
  const query = terms.reduce(withSearch, ALL_STREAMS);
  assert.equal(query, queryOfInput(terms.join(' ')));
  assert.deepEqual(
    filtersIn(query).map(({ term }) => term),
    terms,
  );
  assert.equal(filtersIn(queryOfInput('x y'))[0]?.without, queryOfInput('y'));
  assert.equal(filtersIn(queryOfInput('x'))[0]?.without, ALL_STREAMS);
  assert.equal(inTextOnly(queryOfInput('x "y z"')), `${ALL_STREAMS} |~ "(?i)x" |~ "(?i)y z"`);
});

it('names the shortest field for each term that the line lacks', () => {
  const line = lineOf('1', 'failed', { app: 'failed' }, { stack: 'KeyError: no book', type: 'KeyError' });
  assert.deepEqual(fieldsFound(line, /(failed|keyerror)/i), [['type', 'KeyError']]);
});

it('tells lines apart that differ only in their metadata', () => {
  const first = lineOf('1', 'x', {}, { a: '1' });
  const lines = withUniqueIds([first, lineOf('1', 'x', {}, { a: '2' })]);
  assert.deepEqual(
    [...lines, first].map(({ id }) => indexOfLine(lines, id)),
    [0, 1, 0],
  );
  assert.equal(indexOfLine([first], lines[0]?.id ?? ''), 0);
});

it('finds an exception in metadata and in JSON, and takes no other field for one', () => {
  const found = (text: string, metadata = {}) => exceptionOf(lineOf('1', text, {}, metadata));
  assert.deepEqual(found('x', { exception_type: 'T' }), { type: 'T', message: '', stack: '' });
  assert.deepEqual(found('{"err":{"type":"T","message":"m","stack":"a\\nb"}}'), {
    type: 'T',
    message: 'm',
    stack: 'a\nb',
  });
  assert.equal(found('{"error.stack_trace":"a\\nb"}')?.stack, 'a\nb');
  assert.equal(found('{"stack":"prod"}', { error_type: '502' }), undefined);
});

it('marks searched texts, and runs no regular expression of the user', () => {
  assert.deepEqual(searchIn(`${queryOfInput('a.b')} |= \`(\` |~ "(a+)+$" |= ""`), /(a\.b|\()/i);
  assert.equal(searchIn('{a="|= `b`"}'), undefined);
});

it('removes one filter, and leaves a query that the node takes', () => {
  const removals = (query: string) => filtersIn(query).map(({ without }) => without);
  assert.deepEqual(removals('{a=",", b!="2"}'), ['{service_name=~".+", b!="2"}', '{a=","}']);
  assert.deepEqual(removals(`${ALL_STREAMS} |= "x" | json | c="3"`), [
    `${ALL_STREAMS} | json | c="3"`,
    `${ALL_STREAMS} |= "x" | json`,
  ]);
  assert.deepEqual(removals(`${ALL_STREAMS} |= "x" or "y" | a="1" or b="2" | json c="d"`), []);
});

it('quotes the filter of values', () => {
  assert.ok(valuesQuery('{a="1"}', 'pod', '".', 7, 1500).endsWith('| pod=~"(?is).*\\"\\\\..*" [1500ms])))'));
});

it('lists the fields of lines, and exports only the stored ones', () => {
  const line = lineOf('1000000007', 'x', { z: '1' }, { pod: 'p' }, { a: '2', __error__: 'e' });
  assert.deepEqual(
    fieldsOf([line], ['y']).map(({ name, isStream }) => `${name} ${isStream}`),
    ['pod false', 'y true', 'z true', 'a false'],
  );
  assert.deepEqual([fieldOf(line, 'a'), fieldOf(line, 'constructor')], ['2', '']);
  assert.deepEqual(exported([line]), [
    '{"timestamp":"1970-01-01T00:00:01.000000007Z","labels":{"z":"1"},"metadata":{"pod":"p"},"line":"x"}',
  ]);
});

it('counts the characters that a list leaves out', () => {
  assert.deepEqual(
    ['a\r\n', 'a'.repeat(2005), 'a\n'.repeat(21)].map((line) => startOf(line).hiddenCount),
    [0, 5, 2],
  );
  assert.equal(startOf('a\r\nb\rc\r').text, 'a\nb\rc');
});
