// A search within the query's lines, and the query's filters with a link to remove each.
import type { ComponentChildren } from 'preact';
import { change, here } from '../../core/address';
import { useView } from '../../core/view';
import { filtersIn, inTextOnly, withSearch } from '../../model/logql';
import { traceIdOf } from '../../model/search';
import { ActiveFilter } from '../../parts/filters';
import { onFields } from '../../parts/forms';

const LABEL = 'Search these logs';

export function Search({ query, children }: { query: string; children: ComponentChildren }) {
  const { link } = useView();
  const search = onFields((field) => field('text') && change({ q: withSearch(query, field('text')), line: '' }));
  const submitted = (event: Event) => {
    search(event);
    (event.currentTarget as HTMLFormElement).reset();
  };
  const filters = filtersIn(query);
  const terms = filters.flatMap(({ term }) => term ?? []);
  const traceId = terms.map(traceIdOf).find(Boolean);
  return (
    <form class="tools log-search" onSubmit={submitted}>
      <input type="search" name="text" aria-label={LABEL} placeholder={LABEL} />
      {children}
      {filters.map(({ text, term, without }, index) => (
        <ActiveFilter key={index} text={term ?? text} href={here({ q: without, line: '' })} />
      ))}
      {traceId && (
        <a class="button" href={link(`ui/trace/${traceId.padStart(32, '0')}`)}>
          Open the trace
        </a>
      )}
      {terms.length > 0 && (
        <span class="dim small optional">
          Searching lines and their fields. <a href={here({ q: inTextOnly(query), line: '' })}>Search only lines</a> to
          save time.
        </span>
      )}
    </form>
  );
}
