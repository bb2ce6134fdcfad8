// Marks at the errors of a query. The grammar finds them during typing, and the node has the last word.
import { syntaxTree } from '@codemirror/language';
import { type Diagnostic, linter } from '@codemirror/lint';
import { type Extension, StateEffect, StateField } from '@codemirror/state';
import type { EditorView } from '@codemirror/view';
import { placeOfError } from '../model/place';

/** The node's answer to a query. */
export interface Verdict {
  query: string;
  isAccepted: boolean;
  error?: string;
}

export type Check = (view: EditorView) => readonly Diagnostic[] | Promise<readonly Diagnostic[]>;

export const setVerdict = StateEffect.define<Verdict>();

const verdict = StateField.define<Verdict>({
  create: () => ({ query: '', isAccepted: true }),
  update: (old, { effects }) => effects.findLast((effect) => effect.is(setVerdict))?.value ?? old,
});

/** Returns the first place that the grammar cannot read. Later ones mostly follow from it. */
export const syntaxErrors: Check = ({ state }) => {
  const cursor = syntaxTree(state).cursor();
  while (cursor.next()) {
    if (!cursor.type.isError) continue;
    const from = Math.min(cursor.from, state.doc.length - 1);
    return [{ from, to: Math.max(cursor.to, from + 1), severity: 'error', message: 'The query cannot be read here.' }];
  }
  return [];
};

export function errorMarks(check: Check): Extension {
  const find: Check = (view) => {
    const text = view.state.doc.toString();
    const { query, isAccepted, error = '' } = view.state.field(verdict);
    if (!text.trim() || (text === query && isAccepted)) return [];
    const place = text === query ? placeOfError(text, error) : undefined;
    return place ? [{ ...place, severity: 'error', message: error }] : check(view);
  };
  return [
    verdict,
    linter(find, {
      delay: 400,
      needsRefresh: (update) => update.startState.field(verdict) !== update.state.field(verdict),
    }),
  ];
}
