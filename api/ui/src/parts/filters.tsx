// Links that add a filter to a query, or remove one.
import { cut, visible } from '../core/format';
import { Text } from './basics';

interface Props {
  name: string;
  value: string;
  hrefOf(keep: boolean): string;
}

export function FilterLink({ name, value, hrefOf, keep }: Props & { keep: boolean }) {
  const label = visible(`${keep ? 'Only' : 'Without'} ${name} ${cut(value, 60)}`);
  return (
    <a class="button quiet" href={hrefOf(keep)} title={label} aria-label={label}>
      {keep ? '=' : '≠'}
    </a>
  );
}

export const FilterLinks = (props: Props) => (
  <>
    <FilterLink {...props} keep />
    <FilterLink {...props} keep={false} />
  </>
);

export function ActiveFilter({ text, href }: { text: string; href: string }) {
  return (
    <span class="chip active-filter">
      <Text value={text} max={60} />
      <a class="button quiet" href={href} title="Remove the filter" aria-label={`Remove ${visible(cut(text, 60))}`}>
        ✕
      </a>
    </span>
  );
}
