// The shown lines as a file.
import { exported, type Line, timeOf } from '../../model/line';
import { Download } from '../../parts/download';

export function Downloads({ lines, forward }: { lines: Line[]; forward: boolean }) {
  // Lines of one time keep their order in the file, and an import must get the oldest of them first.
  const oldestFirst = () => (forward ? lines : [...lines].reverse());
  return lines.length === 0 ? null : (
    <span class="joined">
      <Download format="Text" file="lines.txt" rows={() => lines.map((line) => `${timeOf(line)} ${line.text}`)} />
      <Download format="JSON" file="lines.jsonl" rows={() => exported(oldestFirst())} />
    </span>
  );
}
