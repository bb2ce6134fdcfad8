// Queries that the pages make or change.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ALL_STREAMS, isLinesQuery, parserFor, selectorIn, withFilter } from '../../src/model/logql';
import { placeOfError } from '../../src/model/place';
import { isMetricsQuery, queryOfForm } from '../../src/model/traceql';

it('adds filters outside of strings and comments', () => {
  const filtered = (query: string, keep: boolean, isStream: boolean) => withFilter(query, 'b', '"', { keep, isStream });
  assert.equal(filtered('{a="}"} |= `}`', true, true), '{a="}", b="\\""} |= `}`');
  assert.equal(filtered('{a="1"} # note', false, false), '{a="1"} # note\n| b!="\\""');
  assert.equal(filtered(ALL_STREAMS, true, true), '{b="\\""}');
  assert.equal(filtered(ALL_STREAMS, false, true), '{service_name=~".+", b!="\\""}');
  assert.equal(selectorIn('# {x}\n{a="}"} | json'), '{a="}"}');
});

it('tells queries for numbers from those for lines and traces', () => {
  assert.deepEqual(['# rate\n({a="1"})', 'rate({a="1"}[1m])'].map(isLinesQuery), [true, false]);
  assert.deepEqual(['{ } | rate()', '{ name = "| rate()" }', '{ } | count() > 1'].map(isMetricsQuery), [
    true,
    false,
    false,
  ]);
});

it('offers a parser only if the query has none', () => {
  assert.deepEqual(
    ['{"a":1}', 'a=1 b="2"', 'plain text'].map((text) => parserFor('{a="1"}', text)),
    ['json', 'logfmt', undefined],
  );
  assert.equal(parserFor('{a="1"} | json', '{"a":1}'), undefined);
});

it('makes TraceQL of the form, and refuses fields that would change the query', () => {
  const empty = { service: '', name: '', status: '', min: '', max: '', key: '', value: '' };
  assert.equal(queryOfForm(empty), '{ }');
  assert.equal(
    queryOfForm({ ...empty, service: 'a" }', min: '1.5 s', key: 'code', value: '200' }),
    '{ resource.service.name = "a\\" }" && duration >= 1.5s && (.code = 200 || .code = "200") }',
  );
  assert.throws(() => queryOfForm({ ...empty, status: 'ok } || {' }), /“status”/);
  assert.throws(() => queryOfForm({ ...empty, max: '5' }), /“max”/);
});

it('finds the place that an error names', () => {
  const marked = (query: string, message: string) => {
    const place = placeOfError(query, message);
    return place && query.slice(place.from, place.to);
  };
  assert.equal(marked('a{b="ää"} + raet(c)', '1:15: parse error: unknown function'), 'raet');
  assert.equal(marked('{a="ä"}\n| jsno x', 'parse error at line 2, col 3: syntax error'), 'jsno');
  assert.equal(marked('sum( ', '1:6: parse error: unclosed left parenthesis'), '(');
  assert.equal(marked('up', 'query timed out'), undefined);
});
