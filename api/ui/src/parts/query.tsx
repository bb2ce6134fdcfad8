// The input of a query. The editor is the largest part of the bundle, so it is loaded when a page first needs it.
import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { nowMs } from '../core/clock';
import type { Loaded } from '../core/load';
import { resolve } from '../core/range';
import { useView } from '../core/view';
import type { Editor, Language } from '../editor/editor';
import { Notice } from './basics';

interface Props {
  language: Language;
  /** The query that the page shows the answer of. */
  query: string;
  answer: Loaded<unknown>;
  onRun(query: string): void;
  children?: ComponentChildren;
}

export function QueryInput({ language, query, answer, onRun, children }: Props) {
  const { tenant, range } = useView();
  const box = useRef<HTMLDivElement>(null);
  const [editor, setEditor] = useState<Editor>();
  const [isMissing, setMissing] = useState(false);
  const latest = useRef({ onRun, range });
  latest.current = { onRun, range };

  // A new tenant gets a new editor, because completion keeps the names that it has loaded.
  useLayoutEffect(() => {
    let made: Editor | undefined;
    let isWanted = true;
    const ask = () => ({ tenant, range: resolve(latest.current.range, nowMs()) });
    import('../editor/editor').then(
      ({ createEditor }) => {
        if (!isWanted || !box.current) return;
        made = createEditor(box.current, language, ask, (text) => latest.current.onRun(text));
        setEditor(made);
      },
      () => setMissing(true),
    );
    return () => {
      isWanted = false;
      made?.destroy();
    };
  }, [language, tenant]);
  useLayoutEffect(() => editor?.setText(query), [editor, query]);
  const isAccepted = answer.data !== undefined;
  useLayoutEffect(
    () => editor?.setVerdict({ query, isAccepted, error: answer.error?.message }),
    [editor, query, isAccepted, answer.error],
  );

  return (
    <>
      <div class="query">
        <div class="editor" ref={box} />
        <button type="button" class="primary" onClick={() => onRun(editor?.text() ?? query)}>
          Run
        </button>
        {children && <div class="query-tools">{children}</div>}
      </div>
      {isMissing && <Notice tone="bad">The editor could not be loaded. Load the page again.</Notice>}
    </>
  );
}
