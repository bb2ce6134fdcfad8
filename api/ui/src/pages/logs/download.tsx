// The shown lines as a file.
import { msOfNs } from '../../core/range';
import { type Line, labelsOf } from '../../model/line';

const timeOf = ({ timeNs }: Line): string =>
  new Date(msOfNs(timeNs)).toISOString().replace('Z', `${timeNs.slice(-6).padStart(6, '0')}Z`);

function save(name: string, rows: string[]): void {
  const href = URL.createObjectURL(
    new Blob(
      rows.map((row) => `${row}\n`),
      { type: 'application/octet-stream' },
    ),
  );
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

export function Downloads({ lines }: { lines: Line[] }) {
  const asText = () =>
    save(
      'lines.txt',
      lines.map((line) => `${timeOf(line)} ${line.text}`),
    );
  const asJson = () =>
    save(
      'lines.jsonl',
      lines.map((line) => JSON.stringify({ time_ns: line.timeNs, labels: labelsOf(line), line: line.text })),
    );
  return (
    <span class="joined">
      <button type="button" disabled={lines.length === 0} onClick={asText}>
        Download
      </button>
      <button
        type="button"
        disabled={lines.length === 0}
        aria-label="Download as JSON"
        title="Download with labels, as JSON"
        onClick={asJson}
      >
        JSON
      </button>
    </span>
  );
}
