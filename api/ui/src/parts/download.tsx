// A button that saves rows of text as a file.

interface Props {
  format: string;
  file: string;
  rows(): string[];
}

const KEEP_MS = 60_000;

export function Download({ format, file, rows }: Props) {
  const save = () => {
    const href = URL.createObjectURL(new Blob([rows().join('\n'), '\n'], { type: 'application/octet-stream' }));
    Object.assign(document.createElement('a'), { href, download: file }).click();
    setTimeout(() => URL.revokeObjectURL(href), KEEP_MS);
  };
  return (
    <button type="button" aria-label={`Download as ${format}`} title={`Download as ${format}`} onClick={save}>
      <span aria-hidden="true">↓</span> {format}
    </button>
  );
}
