// The shown lines as a file.
import { exported, type Line, timeOf } from '../../model/line';
import { Download } from '../../parts/download';

export function Downloads({ lines }: { lines: Line[] }) {
  return lines.length === 0 ? null : (
    <span class="joined">
      <Download format="Text" file="lines.txt" rows={() => lines.map((line) => `${timeOf(line)} ${line.text}`)} />
      <Download format="JSON" file="lines.jsonl" rows={() => exported(lines)} />
    </span>
  );
}
