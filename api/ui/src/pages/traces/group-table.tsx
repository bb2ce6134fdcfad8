// Count, errors and p95 of groups of spans. Each count leads to its traces.
import type { ComponentChildren } from 'preact';
import { GROUPS_MAX } from '../../api/span-figures';
import { count, inUnit, seconds } from '../../core/format';
import { useView } from '../../core/view';
import type { Group } from '../../model/groups';
import { FAILING_SHARE } from '../../model/services';
import { FAILED, narrowed } from '../../model/traceql';
import { Badge, Notice, Text } from '../../parts/basics';
import { type Column, Table } from '../../parts/table';

export const NONE = <span class="dim">–</span>;

export function ErrorShare({ share = 0 }: { share?: number }) {
  if (share === 0) return <span class="dim">0 %</span>;
  return <Badge tone={share >= FAILING_SHARE ? 'bad' : 'warn'}>{inUnit(share, 'share')}</Badge>;
}

interface Props<G> {
  groups: G[];
  isCut: boolean;
  /** Titles of the columns for the name and the count. */
  titles: [name: string, count: string];
  /** Returns the name of a group, and then its details. By default, these are the values of its fields. */
  namesOf?(group: Group): string[];
  /** Returns the query whose spans were grouped. */
  queryOf(group: G): string;
  /** Returns the page of a group that has one. Other names lead to their traces. */
  pageOf?(group: Group): string | undefined;
  moreLinks?(group: Group): ComponentChildren;
  empty?: string;
  first?: number;
}

export function GroupTable<G extends Group>({
  groups,
  isCut,
  titles,
  namesOf = ({ labels }) => Object.values(labels),
  queryOf,
  pageOf,
  moreLinks,
  empty,
  first = 8,
}: Props<G>) {
  const { link } = useView();
  const traces = (group: G, ...more: string[]) =>
    link('ui/traces', { q: narrowed(queryOf(group), [group.condition, ...more].join(' && ')) });
  const name = (group: G) => {
    const [title, ...details] = namesOf(group);
    return (
      <span class="group-name">
        <a class="strong" href={pageOf?.(group) ?? traces(group)}>
          <Text value={title || '(no value)'} max={200} />
        </a>
        {details.length > 0 && (
          <span class="dim">
            <Text value={details.join(' ')} max={200} />
          </span>
        )}
        {moreLinks?.(group)}
      </span>
    );
  };
  const spans = (group: G) => (
    <a href={traces(group)} title="Show the traces">
      {count(group.count)}
    </a>
  );
  const errors = (group: G) =>
    group.failed === 0 ? (
      <ErrorShare />
    ) : (
      <a href={traces(group, FAILED)} title="Show the failed traces">
        <ErrorShare share={group.failed / group.count} />
      </a>
    );
  const columns: Column<G>[] = [
    { name: titles[0], look: 'wide', cell: name },
    { name: titles[1], look: 'number', cell: spans },
    { name: 'Errors', look: 'number', cell: errors },
    { name: 'p95', look: 'number', cell: ({ p95Seconds }) => (p95Seconds ? seconds(p95Seconds) : NONE) },
  ];
  return (
    <>
      {isCut && (
        <Notice tone="warn">
          There are more than {count(GROUPS_MAX)} pairs of value and status. The rarest are left out, so counts and
          errors may be too low. Choose a shorter range.
        </Notice>
      )}
      <Table rows={groups} columns={columns} first={first} empty={empty ?? 'No span matches in this range.'} />
    </>
  );
}
