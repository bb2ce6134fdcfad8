// The shared address of a saved view, which gives way to the view's own address.
import { useEffect } from 'preact/hooks';
import { OPENER, useSavedView } from '../../api/views';
import { go, pageAt, urlOf } from '../../core/address';
import { useView } from '../../core/view';
import { Notice, Result } from '../../parts/basics';

export function OpenViewPage() {
  const { path, tenant, link } = useView();
  const loaded = useSavedView(path.slice(OPENER.length));
  const page = loaded.data && pageAt(loaded.data.address);
  // Views that open each other would never end.
  const url =
    page &&
    !page.path.startsWith(OPENER) &&
    urlOf(page.path, { tenant: page.params.get('tenant') || tenant }, page.params);
  useEffect(() => {
    if (url) go(url, true);
  }, [url]);
  return (
    <>
      <Result of={loaded}>
        {() =>
          !url && <Notice tone="bad">This view does not lead to a page of Trine. Delete it, or save it again.</Notice>
        }
      </Result>
      <p>
        <a href={link('ui/views')}>All saved views</a>
      </p>
    </>
  );
}
