// The fields of a query's lines. Only the open ones are counted, because each count is a query.
import { useMemo, useState } from 'preact/hooks';
import { streamLabels } from '../../api/logs';
import { here } from '../../core/address';
import { useLoad } from '../../core/load';
import { useParam } from '../../core/view';
import { fieldsOf, type Line, type LineField } from '../../model/line';
import { parserFor, selectorIn, withStage } from '../../model/logql';
import { Notices, Text } from '../../parts/basics';
import { Paged } from '../../parts/table';
import { ColumnLink } from './columns';
import { AllValues, Values } from './values';

const VALUES_MAX = 6;
const OPEN_MAX = 3;
const SAMPLED_LINES = 20;

export function ParserLink({ query, lines }: { query: string; lines: Line[] }) {
  const parser = lines
    .slice(0, SAMPLED_LINES)
    .map((line) => parserFor(query, line.text))
    .find(Boolean);
  return parser ? (
    <a class="button" href={here({ q: withStage(query, `| ${parser}`) })}>
      Find fields with {parser}
    </a>
  ) : null;
}

function Field({ query, field, startsOpen }: { query: string; field: LineField; startsOpen: boolean }) {
  const [isOpen, setOpen] = useState(startsOpen);
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        <span class="clip">
          <Text value={field.name} max={60} />
        </span>
      </summary>
      {isOpen && <Values query={query} field={field} max={VALUES_MAX} />}
      <a class="button quiet" href={here({ field: field.name })} aria-label={`All values of ${field.name}`}>
        All values
      </a>
      <ColumnLink name={field.name} />
    </details>
  );
}

export function Fields({ query, lines }: { query: string; lines: Line[] }) {
  const selector = selectorIn(query);
  const labels = useLoad([selector], (ask) => streamLabels(ask, selector));
  const fields = useMemo(() => fieldsOf(lines, labels.data ?? []), [lines, labels.data]);
  const name = useParam('field');
  const chosen = fields.find((field) => field.name === name) ?? { name, isStream: false };
  const isName = /^[a-zA-Z_]\w*$/.test(name);
  return (
    <aside class="card fields" aria-label="Fields">
      <h2>
        Fields <span class="dim">in the whole range</span>
      </h2>
      <Notices
        tone="bad"
        texts={[labels.error?.message, name && !isName ? 'The parameter “field” is not the name of a field.' : '']}
      />
      <ParserLink query={query} lines={lines} />
      <Paged items={fields}>
        {(field) => (
          <Field key={field.name} query={query} field={field} startsOpen={fields.indexOf(field) < OPEN_MAX} />
        )}
      </Paged>
      {isName && <AllValues query={query} field={chosen} />}
    </aside>
  );
}
