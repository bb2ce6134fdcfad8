// Sources of completion that LogQL and TraceQL share.
import type { CompletionContext, CompletionResult } from '@codemirror/autocomplete';
import { cut, visible } from '../core/format';
import { quoted } from '../core/quote';

const KEPT_MAX = 100;
const KEPT_MS = 60_000;

/** Returns a cache for loads. A load that fails gives `fallback`, because typing must go on without completion. */
export function remembered<T>(fallback: T): (key: unknown[], load: () => Promise<T>) => Promise<T> {
  const kept = new Map<string, { value: Promise<T>; untilMs: number }>();
  return (key, load) => {
    const text = JSON.stringify(key);
    const found = kept.get(text);
    if (found && found.untilMs > performance.now()) return found.value;
    if (kept.size >= KEPT_MAX) kept.clear();
    const value = load().catch(() => fallback);
    kept.set(text, { value, untilMs: performance.now() + KEPT_MS });
    return value;
  };
}

/** Finds `name = "begun` before the cursor. */
export function openValue(context: CompletionContext): { name: string; from: number } | undefined {
  const found = /([\w.:]+)\s*(?:=~|!~|!=|=)\s*"([^"]*)$/.exec(context.state.sliceDoc(0, context.pos));
  return found?.[1] ? { name: found[1], from: context.pos - (found[2]?.length ?? 0) } : undefined;
}

export function valueOptions(from: number, values: string[]): CompletionResult {
  const options = values.map((value) => ({ label: visible(cut(value, 200)), apply: quoted(value).slice(1, -1) }));
  return { from, options, validFor: /^[^"]*$/ };
}

export function wordOptions(context: CompletionContext, words: string[]): CompletionResult | null {
  const begun = context.matchBefore(/[\w.:]+/);
  if (!begun && !context.explicit) return null;
  return { from: begun?.from ?? context.pos, options: words.map((label) => ({ label })), validFor: /^[\w.:]*$/ };
}
