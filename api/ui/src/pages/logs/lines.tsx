// The list of lines, between their fields and the details of the selected one.
import { useMemo } from 'preact/hooks';
import { linesAt } from '../../api/log-pages';
import { change } from '../../core/address';
import { useLoad } from '../../core/load';
import { useParam } from '../../core/view';
import { indexOfLine, type Line } from '../../model/line';
import { searchIn } from '../../model/logql';
import { Empty, Notices } from '../../parts/basics';
import { VirtualList } from '../../parts/virtual';
import { ColumnTitles, useColumns } from './columns';
import { LineDetails } from './details';
import { Fields } from './fields';
import { LineRow } from './row';

interface Props {
  query: string;
  lines: Line[];
  /** The list returns to its top when this changes. */
  pageKey?: string;
  empty?: string;
  follow?: boolean;
  onScroll?(atEnd: boolean): void;
}

/** Finds the line that the address names. It is loaded by its time if newer lines have pushed it out of the list. */
function useSelected(query: string, lines: Line[]): { index: number; line?: Line; fault?: string } {
  const id = useParam('line');
  const index = useMemo(() => (id ? indexOfLine(lines, id) : -1), [lines, id]);
  const timeNs = /^(\d{1,19})-/.exec(id)?.[1] ?? '';
  const loaded = useLoad([query, id], (ask) => linesAt(ask, query, timeNs), {
    skip: index >= 0 || !timeNs,
    everyMs: 0,
  });
  const line = lines[index] ?? loaded.data?.[indexOfLine(loaded.data, id)];
  return {
    index,
    line,
    fault: id && !line && !loaded.loading ? 'The query does not find the line in the parameter “line”.' : undefined,
  };
}

export function LineBrowser({
  query,
  lines,
  pageKey,
  empty = 'No line matches in this range.',
  follow,
  onScroll,
}: Props) {
  const selected = useSelected(query, lines);
  const columns = useColumns(lines);
  const search = useMemo(() => searchIn(query), [query]);
  return (
    <>
      <Notices tone="warn" texts={[selected.fault]} />
      <div class="split">
        {!selected.line && lines.length > 0 && <Fields query={query} lines={lines} />}
        <div class="card list">
          {lines.length > 0 && <ColumnTitles columns={columns} />}
          {lines.length === 0 ? (
            <Empty>{empty}</Empty>
          ) : (
            <VirtualList
              key={pageKey}
              label="Lines"
              items={lines}
              row={(line) => <LineRow line={line} columns={columns} search={search} />}
              selected={selected.index}
              onSelect={(line, byKey) => change({ line: line.id }, byKey)}
              follow={follow}
              onScroll={onScroll}
            />
          )}
        </div>
        {selected.line && <LineDetails query={query} line={selected.line} />}
      </div>
    </>
  );
}
