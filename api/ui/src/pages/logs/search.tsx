// A search within the query's lines, and the query's filters with a link to remove each.
import { change, here } from '../../core/address';
import { filtersIn, withSearch } from '../../model/logql';
import { ActiveFilter } from '../../parts/filters';
import { onFields } from '../../parts/forms';

const LABEL = 'Search these logs';

export function Search({ query }: { query: string }) {
  const search = onFields((field) => field('text') && change({ q: withSearch(query, field('text')), line: '' }));
  const submitted = (event: Event) => {
    search(event);
    (event.currentTarget as HTMLFormElement).reset();
  };
  return (
    <form class="tools" onSubmit={submitted}>
      <input type="search" name="text" aria-label={LABEL} placeholder={LABEL} />
      {filtersIn(query).map(({ text, without }, index) => (
        <ActiveFilter key={index} text={text} href={here({ q: without, line: '' })} />
      ))}
    </form>
  );
}
