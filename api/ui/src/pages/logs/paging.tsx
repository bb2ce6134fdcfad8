// The page of lines that the address names, and the links to other pages.
import { useRef } from 'preact/hooks';
import { type Cursor, type Page, queryPage } from '../../api/log-pages';
import { here } from '../../core/address';
import { type Loaded, useLoad } from '../../core/load';
import { type RangeText, textOf } from '../../core/range';
import { useParam, useView } from '../../core/view';
import { hash } from '../../model/line';

export interface ShownPage extends Page {
  /** Missing on the first page. */
  after?: Cursor;
  nextHref?: string;
}

/** The parameter `after` ends with a hash of its query and range, so any change of these leads to the first page. */
export function usePage(query: string, limit: number, forward: boolean, skip: boolean): Loaded<ShownPage> {
  const { tenant, range } = useView();
  const scopeOf = ({ from, to }: RangeText) => hash(JSON.stringify([tenant, query, forward, from, to]));
  const [, timeNs, shown, scope] = /^(\d{1,19})-(\d{1,6})-(\w+)$/.exec(useParam('after')) ?? [];
  const after: Cursor | undefined =
    timeNs && scope === scopeOf(range) ? { timeNs, shownCount: Number(shown) } : undefined;
  const loaded = useLoad(
    [query, limit, forward, after],
    async (ask) => ({ ...(await queryPage(ask, { query, limit, forward, after })), after, range: textOf(ask.range) }),
    { skip },
  );
  // A page stays until the next one has come, so that the link keeps the focus and the fields are not counted again.
  const last = useRef({ subject: '', page: loaded.data });
  const subject = JSON.stringify([tenant, query, limit, forward]);
  const page = loaded.data ?? (loaded.loading && last.current.subject === subject ? last.current.page : undefined);
  last.current = { subject, page };
  // The range stops moving with the second page. Otherwise its oldest lines would leave it before their page comes.
  const nextHref =
    page?.next &&
    here({ ...page.range, after: `${page.next.timeNs}-${page.next.shownCount}-${scopeOf(page.range)}`, line: '' });
  return { ...loaded, data: page && { ...page, nextHref } };
}

export function PageLinks({ page, forward }: { page: ShownPage; forward: boolean }) {
  return (
    <>
      {page.after && (
        <a class="button" href={here({ after: '', line: '' })}>
          First page
        </a>
      )}
      {page.nextHref && (
        <a key="next" class="button" href={page.nextHref}>
          {forward ? 'Newer logs' : 'Older logs'}
        </a>
      )}
    </>
  );
}
