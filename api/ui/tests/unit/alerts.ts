// Conditions of alerts, and the rule form.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { conditionOf, expressionOf, longWindowIn, parseThreshold } from '../../src/model/condition';
import { faultOf, isWebUrl, newDraft, ruleOf } from '../../src/model/rule-draft';

it('finds a threshold only where it applies to the whole expression', () => {
  const parts = (expression: string) => Object.values(conditionOf(expression));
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
  const above = (query: string) => expressionOf({ query, operator: '>', threshold: '1.1k' });
  assert.deepEqual(['a + b', 'a or b', 'a # note', 'a or b # note'].map(above), [
    'a + b > 1100',
    '( a or b ) > 1100',
    'a # note\n> 1100',
    '( a or b # note\n) > 1100',
  ]);
  assert.deepEqual(['-.5', '400M', '2 GiB/s', '250ms', '7 %'].map(parseThreshold), [-0.5, 4e8, 2 ** 31, 0.25, 0.07]);
  for (const text of ['', '5m', '1,5', '1 or up', '1e999']) assert.equal(parseThreshold(text), undefined);
});

it('proposes a condition that fits the query', () => {
  const operatorOf = (query: string) => newDraft('metrics', query).operator;
  assert.deepEqual(['up', 'up == 0', 'a > b', 'absent(up)', 'a >= bool b'].map(operatorOf), ['>', '==', '', '', '>']);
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
