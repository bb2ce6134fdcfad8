// The lines before and after a line, in its stream and without the query's filters.
import { useState } from 'preact/hooks';
import { linesAt } from '../../api/log-pages';
import { queryLines } from '../../api/logs';
import { change } from '../../core/address';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { selectorOf } from '../../core/quote';
import { addNs } from '../../core/range';
import { indexOfLine, type Line } from '../../model/line';
import { Chips, Result } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { VirtualList } from '../../parts/virtual';
import { LineRow } from './row';
import { FullLine } from './text';

const LINES_EACH_SIDE = 100;
const REACH_NS = 3600e9;

/** The query may have rewritten the line's text, and then only its time is left to know it by. */
function placeOf(line: Line, lines: Line[]): number {
  const index = indexOfLine(lines, line.id);
  return index >= 0 ? index : lines.findIndex(({ timeNs }) => timeNs === line.timeNs);
}

async function loadAround(ask: Ask, line: Line): Promise<Line[]> {
  const { stream, timeNs } = line;
  const request = { query: selectorOf(stream), limit: LINES_EACH_SIDE };
  const [before, tied, after] = await Promise.all([
    queryLines(ask, { ...request, startNs: addNs(timeNs, -REACH_NS), endNs: timeNs }),
    linesAt(ask, request.query, timeNs),
    queryLines(ask, { ...request, startNs: addNs(timeNs, 1), endNs: addNs(timeNs, REACH_NS), forward: true }),
  ]);
  const place = before.length + Math.max(0, placeOf(line, tied));
  const lines = [...before.reverse(), ...tied, ...after];
  return lines.slice(Math.max(0, place - LINES_EACH_SIDE), place + LINES_EACH_SIDE + 1);
}

export function LinesAround({ line }: { line: Line }) {
  const loaded = useLoad([line.id], (ask) => loadAround(ask, line), { everyMs: 0 });
  const [chosen, setChosen] = useState(line);
  return (
    <Dialog title="Context" wide onClose={() => change({ around: '' })}>
      <Chips labels={line.stream} />
      <Result of={loaded}>
        {(lines) => (
          <>
            <VirtualList
              label="Lines of the stream"
              items={lines}
              row={(other) => <LineRow line={other} />}
              selected={placeOf(chosen, lines)}
              onSelect={(other) => setChosen(other)}
            />
            <FullLine line={lines[placeOf(chosen, lines)] ?? line} />
          </>
        )}
      </Result>
    </Dialog>
  );
}
