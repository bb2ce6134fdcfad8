// The query editor: CodeMirror with colours, completion and marks at errors.
import {
  acceptCompletion,
  autocompletion,
  closeBrackets,
  closeBracketsKeymap,
  closeCompletion,
} from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap, insertNewline } from '@codemirror/commands';
import { bracketMatching, syntaxHighlighting } from '@codemirror/language';
import { Prec } from '@codemirror/state';
import { EditorView, highlightSpecialChars, keymap, placeholder } from '@codemirror/view';
import { classHighlighter } from '@lezer/highlight';
import type { Ask } from '../core/http';
import { isSearch } from '../model/logql';
import { errorMarks, setVerdict, syntaxErrors, type Verdict } from './errors';
import { logql } from './logql';
import { promql } from './promql';
import { traceql } from './traceql';

export type Language = 'PromQL' | 'LogQL' | 'TraceQL';

export interface Editor {
  text(): string;
  setText(text: string): void;
  setVerdict(verdict: Verdict): void;
  destroy(): void;
}

const EXAMPLES: Record<Language, string> = {
  PromQL: 'sum by (job) (rate(http_requests_total[5m]))',
  LogQL: '{service_name="shop"} |= "timeout", or a text to find',
  TraceQL: '{ status = error && duration > 1s }, or the id of a trace',
};

function languageOf(language: Language, ask: () => Ask) {
  if (language === 'PromQL') return promql(ask);
  if (language === 'TraceQL') return { support: traceql(ask), check: syntaxErrors };
  const check = (view: EditorView) => (isSearch(view.state.doc.toString()) ? [] : syntaxErrors(view));
  return { support: logql(ask), check };
}

export function createEditor(
  parent: HTMLElement,
  language: Language,
  ask: () => Ask,
  onRun: (text: string) => void,
): Editor {
  const { support, check } = languageOf(language, ask);
  const run = (target: EditorView) => {
    closeCompletion(target);
    onRun(target.state.doc.toString());
    return true;
  };
  const leave = (target: EditorView) => {
    target.contentDOM.blur();
    return true;
  };
  const view = new EditorView({
    parent,
    extensions: [
      support,
      errorMarks(check),
      history(),
      highlightSpecialChars(),
      bracketMatching(),
      closeBrackets(),
      // Enter takes a completion only after the user has chosen one. Otherwise it runs the query.
      autocompletion({ icons: false, selectOnOpen: false }),
      syntaxHighlighting(classHighlighter),
      placeholder(EXAMPLES[language]),
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ 'aria-label': `${language} query`, 'data-search': '' }),
      Prec.high(
        keymap.of([
          { key: 'Enter', run, shift: insertNewline },
          { key: 'Mod-Enter', run },
          { key: 'Tab', run: acceptCompletion },
          { key: 'Escape', run: leave },
        ]),
      ),
      keymap.of([...closeBracketsKeymap, ...defaultKeymap, ...historyKeymap]),
    ],
  });
  const text = () => view.state.doc.toString();
  return {
    text,
    setText(insert) {
      if (insert !== text()) view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert } });
    },
    setVerdict: (verdict) => view.dispatch({ effects: setVerdict.of(verdict) }),
    destroy: () => view.destroy(),
  };
}
