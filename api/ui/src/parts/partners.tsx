// Links from a query to its partners in the other signals.
import { useLinks } from '../api/links';
import { useView } from '../core/view';
import { type Language, partnersOf } from '../model/across';
import { podNoun } from '../model/links';

export function Partners({ language, query, labels }: { language: Language; query: string; labels?: string[] }) {
  const { link } = useView();
  const links = useLinks().data;
  return (
    <>
      {(links ? partnersOf(links, language, query, labels) : []).map(({ name, path, params }) => (
        <a key={name} class="button" href={link(path, params)}>
          {links && podNoun(links) === 'host' ? name.replace('pods', 'hosts') : name}
        </a>
      ))}
    </>
  );
}
