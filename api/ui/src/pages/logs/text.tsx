// The text of a line: in its colours, with marks at the searched words, or as a tree of JSON.
import { useMemo, useState } from 'preact/hooks';
import { counted, visible } from '../../core/format';
import { piecesOf } from '../../model/ansi';
import { type Json, treeOf } from '../../model/json';
import { type Line, withPlainEnds } from '../../model/line';
import { Text } from '../../parts/basics';
import { Paged } from '../../parts/table';

const OPEN_DEPTH = 2;

export function LineText({ text, search }: { text: string; search?: RegExp }) {
  const marked = (piece: string) =>
    (search ? piece.split(search) : [piece]).map((part, index) =>
      index % 2 === 1 ? <mark key={index}>{visible(part)}</mark> : visible(part),
    );
  return (
    <>
      {piecesOf(withPlainEnds(text)).map(({ text: piece, look }, index) =>
        look ? (
          <span key={index} class={look}>
            {marked(piece)}
          </span>
        ) : (
          marked(piece)
        ),
      )}
    </>
  );
}

function Branch({ name, json, depth }: { name: string; json: Json; depth: number }) {
  const [isOpen, setOpen] = useState(depth <= OPEN_DEPTH);
  const key = (
    <span class="tok-labelName">
      <Text value={name} />
    </span>
  );
  if ('text' in json)
    return (
      <div>
        {key}: <bdi class={`tok-${json.kind}`}>{visible(json.text) || '""'}</bdi>
      </div>
    );
  return (
    <details open={isOpen} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>
        {key} <span class="dim">{counted(json.entries.length, json.kind === 'array' ? 'item' : 'key')}</span>
      </summary>
      {isOpen && (
        <Paged items={[...json.entries.entries()]}>
          {([index, [child, value]]) => <Branch key={index} name={child} json={value} depth={depth + 1} />}
        </Paged>
      )}
    </details>
  );
}

export function FullLine({ line }: { line: Line }) {
  const tree = useMemo(() => treeOf(line.text), [line.text]);
  const text = (
    <pre>
      <LineText text={line.text} />
    </pre>
  );
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a long line
    <div class={`full-line ${line.level}`} tabIndex={0}>
      {tree && <Branch name="JSON" json={tree} depth={0} />}
      {tree ? (
        <details>
          <summary>Raw line</summary>
          {text}
        </details>
      ) : (
        text
      )}
    </div>
  );
}
