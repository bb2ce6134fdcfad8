// Users' text on the page, in queries and in commands.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { it } from 'node:test';
import { inUnit, visible } from '../../src/core/format';
import { missingShards } from '../../src/core/notes';
import { attribute, selectorOf } from '../../src/core/quote';
import { isTenantList } from '../../src/core/tenants';
import { curlCommand, sdkEnvironment } from '../../src/model/commands';

it('shows control characters, and keeps other text', () => {
  assert.equal(visible('a\u001b[0m\u202eb\u0085\tשלום\n'), 'a\\x1b[0m\\u202eb\\x85\tשלום\n');
});

it('writes numbers with their units', () => {
  const texts = [
    inUnit(1536, 'bytes'),
    inUnit(0.0304, 'seconds'),
    inUnit(-2500, 'rate'),
    inUnit(0.154, 'share'),
    inUnit(Number.NaN, 'bytes'),
  ];
  assert.deepEqual(texts, ['1.5 KiB', '30.4 ms', '-2.5k/s', '15.4 %', 'NaN']);
});

it('quotes unusual names and all values', () => {
  assert.equal(selectorOf({ __name__: 'a.b', 'c d': '"}\\\n' }), '{"a.b", "c d"="\\"}\\\\\\n"}');
  assert.equal(selectorOf({ __name__: 'up' }), 'up');
  assert.equal(attribute('span', 'a "b"'), 'span."a \\"b\\""');
});

it("passes a tenant's name through a shell unchanged", () => {
  const target = { base: 'http://node/a$b', tenant: "it's(*)!", needsToken: true };
  const shell = (script: string) =>
    execFileSync('sh', ['-c', script], { env: { TRINE_TOKEN: 'secret', PATH: process.env.PATH } }).toString();
  const [url, , tenant, , token, , , , body] = shell(`curl() { printf '%s\\n' "$@"; }\n${curlCommand(target)}`).split(
    '\n',
  );
  assert.deepEqual(
    [url, tenant, token],
    ['http://node/a$b/v1/logs', "X-Scope-OrgID: it's(*)!", 'Authorization: Bearer secret'],
  );
  assert.equal(JSON.parse(body ?? '').resourceLogs.length, 1);
  const headers = shell(`${sdkEnvironment(target)}\nprintf %s "$OTEL_EXPORTER_OTLP_HEADERS"`);
  assert.equal(headers, "X-Scope-OrgID=it's(*)!,Authorization=Bearer%20secret");
});

it('takes only lists of tenants that the node takes', () => {
  assert.deepEqual(['a', 'a|b', 'a|', 'a|a', '..', 'ä', 'a\nb', 'x'.repeat(151)].filter(isTenantList), ['a', 'a|b']);
});

it('reads missing shards from their header, whatever the names of nodes are', () => {
  const header =
    '0;node="a, 7;missing";replica=1;position=2, 1;node="b";missing, 12;node="c";replica=3;position=4;partial';
  assert.deepEqual(missingShards(header), [1, 12]);
  assert.deepEqual(missingShards(''), []);
});
