// Links to Explain. The key `e` follows the one over a graph, or else the first of the page.
import { useView } from '../core/view';
import { EXPLAIN_PATH, type Subject } from '../model/subject';

export function ExplainLink({ subject }: { subject: Subject }) {
  return (
    <a class="button" data-explain="page" href={useView().link(EXPLAIN_PATH, subject)}>
      Explain
    </a>
  );
}

/** Lies over the graph in which the user has just chosen the range. */
export function ExplainRange({ subject }: { subject: Subject }) {
  return (
    <a class="button primary explain-range" data-explain="range" href={useView().link(EXPLAIN_PATH, subject)}>
      Explain this range
    </a>
  );
}

export function followExplainLink(): void {
  const find = (place: string) => document.querySelector<HTMLElement>(`[data-explain=${place}]`);
  (find('range') ?? find('page'))?.click();
}
