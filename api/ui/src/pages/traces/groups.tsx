// The spans of a search, grouped by one attribute.
import { spanGroups } from '../../api/span-figures';
import { tagScopes } from '../../api/traces';
import { count, cut, visible } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { attribute } from '../../core/quote';
import { useParam } from '../../core/view';
import { isField, SERVICE } from '../../model/traceql';
import { Card, Notice, Result } from '../../parts/basics';
import { Choice } from '../../parts/forms';
import { GroupTable } from './group-table';

const INTRINSICS = ['name', 'kind', 'status', 'statusMessage', 'rootServiceName', 'rootName'];
const OFFERS_MAX = 1000;

async function loadAttributes(ask: Ask): Promise<string[]> {
  const scopes = (await tagScopes(ask)).filter(({ name }) => name === 'resource' || name === 'span');
  const fields = scopes.flatMap(({ name, tags = [] }) => tags.map((tag) => attribute(name, tag)));
  return fields.filter((field) => field !== SERVICE).sort();
}

export function Groups({ query }: { query: string }) {
  const field = useParam('by') || SERVICE;
  const attributes = useLoad([], loadAttributes, { everyMs: 0 }).data ?? [];
  const groups = useLoad([query, field], (ask) => spanGroups(ask, query, [field]), { skip: !isField(field) });
  const options = ['', ...INTRINSICS, ...attributes.slice(0, OFFERS_MAX)].map((one): [string, string] => [
    one,
    visible(cut(one || SERVICE, 60)),
  ]);
  return (
    <Card label="Groups">
      <div class="bar">
        <h2>Group by</h2>
        <Choice parameter="by" label="Group by" options={options} />
      </div>
      {attributes.length > OFFERS_MAX && (
        <p class="dim">The list has the first {count(OFFERS_MAX)} attributes. The parameter “by” takes any other.</p>
      )}
      {!isField(field) && <Notice tone="bad">The parameter “by” must be an attribute, such as span.http.route.</Notice>}
      <Result of={groups}>
        {(found) => <GroupTable {...found} titles={['Value', 'Spans']} queryOf={() => query} first={50} />}
      </Result>
    </Card>
  );
}
