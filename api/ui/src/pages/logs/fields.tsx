// The fields of the shown lines with their most frequent values. A click on a value filters by it.
import { useMemo } from 'preact/hooks';
import { here } from '../../core/address';
import { cut } from '../../core/format';
import { type Line, labelsOf } from '../../model/line';
import { parserFor, withFilter, withStage } from '../../model/logql';
import { Text } from '../../parts/basics';

interface FieldValues {
  name: string;
  isStream: boolean;
  counts: Map<string, number>;
}

const FIELDS_MAX = 40;
const VALUES_MAX = 6;
const OPEN_MAX = 4;
const FIRST = ['service_name', 'detected_level', 'level'];

function fieldsOf(lines: Line[]): FieldValues[] {
  const fields = new Map<string, FieldValues>();
  for (const line of lines) {
    for (const [name, value] of Object.entries(labelsOf(line))) {
      const field = fields.get(name) ?? { name, isStream: true, counts: new Map() };
      fields.set(name, field);
      field.isStream &&= Object.hasOwn(line.stream, name);
      field.counts.set(value, (field.counts.get(value) ?? 0) + 1);
    }
  }
  const rank = ({ name, isStream }: FieldValues) =>
    FIRST.includes(name) ? FIRST.indexOf(name) : FIRST.length + Number(!isStream);
  return [...fields.values()].sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name)).slice(0, FIELDS_MAX);
}

export const filterHref = (query: string, name: string, value: string, keep: boolean, isStream: boolean): string =>
  here({ q: withFilter(query, name, value, { keep, isStream }), line: '' });

export function ExcludeLink({ href, name, value }: { href: string; name: string; value: string }) {
  return (
    <a class="button quiet" href={href} title="Leave out these lines" aria-label={`Without ${name} ${cut(value, 60)}`}>
      ≠
    </a>
  );
}

export function Fields({ query, lines }: { query: string; lines: Line[] }) {
  const fields = useMemo(() => fieldsOf(lines), [lines]);
  const parser = lines
    .slice(0, 20)
    .map((line) => parserFor(query, line.text))
    .find((name) => name);
  return (
    <aside class="card fields" aria-label="Fields">
      {parser && (
        <a class="button" href={here({ q: withStage(query, `| ${parser}`) })}>
          Find fields with {parser}
        </a>
      )}
      {fields.map(({ name, isStream, counts }, index) => (
        <details key={name} open={index < OPEN_MAX}>
          <summary>
            <span class="clip">
              <Text value={name} max={60} />
            </span>
            <span class="dim">{counts.size}</span>
          </summary>
          {[...counts]
            .sort((a, b) => b[1] - a[1])
            .slice(0, VALUES_MAX)
            .map(([value, count]) => (
              <div key={value} class="value" style={{ '--share': `${(100 * count) / lines.length}%` }}>
                <a class="clip" href={filterHref(query, name, value, true, isStream)}>
                  <Text value={value || '(empty)'} max={60} />
                </a>
                <span class="dim">{count}</span>
                <ExcludeLink href={filterHref(query, name, value, false, isStream)} name={name} value={value} />
              </div>
            ))}
        </details>
      ))}
    </aside>
  );
}
