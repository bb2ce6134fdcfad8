// Warnings and missing shards of the answers that the page shows.
import { Store } from './store';

export interface Notes {
  /** Shards that are missing from an answer, or incomplete in it. */
  shards: number[];
  warnings: string[];
}

/** Notes of each load on the page. */
export const shownNotes = new Store<ReadonlyMap<object, Notes>>(new Map());

/** Replaces the notes of one load. */
export function publishNotes(owner: object, notes?: Notes): void {
  const hasNotes = notes !== undefined && notes.shards.length + notes.warnings.length > 0;
  if (!hasNotes && !shownNotes.value.has(owner)) return;
  const all = new Map(shownNotes.value);
  if (hasNotes) all.set(owner, notes);
  else all.delete(owner);
  shownNotes.set(all);
}

/** Reads the header `x-trine-shards`. */
export function missingShards(header: string): number[] {
  const items = header.replace(/"[^"]*"/g, '').split(',');
  return items.filter((item) => /;(missing|partial)\b/.test(item)).map((item) => Number.parseInt(item, 10));
}
