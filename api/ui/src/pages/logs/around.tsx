// The lines before and after a line, in its stream and without the query's filters.
import { useState } from 'preact/hooks';
import { queryLines } from '../../api/logs';
import { change } from '../../core/address';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { selectorOf } from '../../core/quote';
import { addNs } from '../../core/range';
import type { Line } from '../../model/line';
import { Chips, Result } from '../../parts/basics';
import { Dialog } from '../../parts/dialog';
import { VirtualList } from '../../parts/virtual';
import { LineRow } from './row';
import { FullLine } from './text';

const LINES_EACH_SIDE = 100;
const REACH_NS = 3600e9;

async function loadAround(ask: Ask, { stream, timeNs }: Line): Promise<Line[]> {
  const request = { query: selectorOf(stream), limit: LINES_EACH_SIDE };
  const [before, after] = await Promise.all([
    queryLines(ask, { ...request, startNs: addNs(timeNs, -REACH_NS), endNs: timeNs }),
    queryLines(ask, { ...request, startNs: timeNs, endNs: addNs(timeNs, REACH_NS), forward: true }),
  ]);
  return [...before.reverse(), ...after];
}

export function LinesAround({ line }: { line: Line }) {
  const loaded = useLoad([line.id], (ask) => loadAround(ask, line), { everyMs: 0 });
  const [chosenId, setChosenId] = useState<string>();
  // The query may have rewritten the line's text, and then only its time is left to know it by.
  const indexIn = (lines: Line[]) => {
    const index = lines.findIndex(({ id }) => id === (chosenId ?? line.id));
    return index >= 0 ? index : lines.findIndex(({ timeNs }) => timeNs === line.timeNs);
  };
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
              selected={indexIn(lines)}
              onSelect={({ id }) => setChosenId(id)}
            />
            <FullLine line={lines[indexIn(lines)] ?? line} />
          </>
        )}
      </Result>
    </Dialog>
  );
}
