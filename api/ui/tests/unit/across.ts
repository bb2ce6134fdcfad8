// Filters across signals in the grammars of Grafana's editors.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { parser as logql } from '@grafana/lezer-logql';
import { parser as traceql } from '@grafana/lezer-traceql';
import { parser as promql } from '@prometheus-io/lezer-promql';
import { type Language, partnersOf } from '../../src/model/across';

function assertParses(language: string, query: string): void {
  assert.doesNotMatch({ logql, traceql, promql }[language as Language].parse(query).toString(), /⚠/, query);
}

it('accepts the filters of the manual in all three grammars', () => {
  const examples = [...readFileSync('../../docs/operations/filters.md', 'utf8').matchAll(/^```(\w+ql)\n(.*)/gm)];
  assert.equal(examples.length, 5);
  for (const [, language = '', query = ''] of examples) assertParses(language, query);
});

it('keeps a query with backquotes a text, and never nests filters', () => {
  const none = { span_attribute: null, logs: [], metrics: [] };
  const links = { service: none, pod: none, namespace: none, trace_id: { log_field: null, exemplar_label: null } };
  const inner = '{ name = `a"b` }';
  const query = partnersOf(links, 'traceql', inner)[0]?.params.q ?? '';
  assert.equal(JSON.parse(query.split('__traceql__ = ')[1] ?? ''), inner);
  assertParses('logql', query);
  assert.deepEqual(partnersOf(links, 'logql', query), []);
});
