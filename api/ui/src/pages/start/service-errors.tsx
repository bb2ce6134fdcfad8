// A service's failed spans by the type and the pattern of their errors, with their operations and pods.
import type { ComponentChildren } from 'preact';
import { countErrors } from '../../api/error-counts';
import { spanMetrics } from '../../api/traces';
import { count } from '../../core/format';
import { grouped, total } from '../../core/frame';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { type ErrorGroup, errorGroups, groupParams, occurrences, scopeOf, typeName } from '../../model/error-groups';
import { searchQuery, silentSpansQuery } from '../../model/error-queries';
import { placesOf } from '../../model/groups';
import { type Links, namespaceField, podField } from '../../model/links';
import { piped } from '../../model/traceql';
import { Card, Notices, Result, Text } from '../../parts/basics';
import { type Column, Table } from '../../parts/table';
import { useInSight } from '../../parts/use-in-sight';
import { TOO_MANY_MESSAGES } from '../errors/figures';
import { PodLinks } from './service-groups';

const PLACES_MAX = 500;
const NAMES_SHOWN = 3;
/** Longer texts, such as stack traces, are folded. */
const TEXT_LENGTH_SHOWN = 600;

/** The failed spans with one text. A caller may have the text in its status, and its own request in an exception. */
interface Row {
  text: string;
  count: number;
  query: string;
  exception?: ErrorGroup;
}

function rowOf([text, groups]: [string, ErrorGroup[]]): Row {
  const queries = groups.map(queryOf);
  return {
    text,
    count: total(groups.map(({ counts }) => occurrences(counts).count)),
    query:
      queries.length > 1
        ? `{ ${queries.map((one) => `(${one.slice(1, -1).trim()})`).join(' || ')} }`
        : queries.join(''),
    exception: groups.find(({ counts }) => counts.spans),
  };
}

async function load(ask: Ask, service: string) {
  const { tallies, incomplete, faults } = await countErrors(ask, ['spans', 'statuses'], { service, isFailed: true });
  // A span is in only one of the two sources, so their counts add up.
  const groups = [...grouped(tallies, ({ source }) => source).values()].flatMap(errorGroups);
  return {
    rows: [...grouped(groups, textOf)].map(rowOf).sort((a, b) => b.count - a.count),
    faults,
    isCut: incomplete.length > faults.length,
  };
}

function queryOf(group: ErrorGroup): string {
  if (group.counts.statuses && !group.pattern) return silentSpansQuery(group.service, typeName(group));
  return searchQuery(group.counts.statuses ? 'statuses' : 'spans', { ...scopeOf(group), isFailed: true });
}

function textOf(group: ErrorGroup): string {
  const type = typeName(group);
  if (group.counts.statuses && type) return `HTTP ${type}`;
  return [type, group.pattern && (group.text ?? group.pattern)].filter(Boolean).join(': ') || '(no message)';
}

export function Errors({ service, requests, links }: { service: string; requests: string; links?: Links }) {
  const { link } = useView();
  const loaded = useLoad([service], (ask) => load(ask, service));
  const traces = ({ query }: Row) => link('ui/traces', { q: query });
  const error = (row: Row) => (
    <div class="error-group">
      <Message text={row.text} href={row.exception ? link('ui/errors', groupParams(row.exception)) : traces(row)} />
      <Places service={service} query={row.query} links={links} />
    </div>
  );
  const spans = (row: Row) => (
    <a href={traces(row)} title="Show the traces">
      {count(row.count)}
    </a>
  );
  const columns: Column<Row>[] = [
    { name: 'Spans', look: 'number', cell: spans },
    { name: 'Error', look: 'wide', cell: error },
  ];
  const tools = (
    <>
      {loaded.data?.rows[0] && (
        <a href={link('ui/traces', { q: requests, show: 'failed' })}>Compare failed with good</a>
      )}
      <a href={link('ui/errors', { service })}>All exceptions</a>
    </>
  );
  return (
    <Card title="Errors" tools={tools}>
      <Result of={loaded}>
        {({ rows, faults, isCut }) => (
          <>
            <Notices tone="bad" texts={faults} />
            <Notices tone="warn" texts={[isCut ? `${TOO_MANY_MESSAGES} Choose a shorter range.` : undefined]} />
            {faults.length === 0 && (
              <Table rows={rows} columns={columns} first={5} empty="No span has failed in this range." />
            )}
          </>
        )}
      </Result>
    </Card>
  );
}

function Message({ text, href }: { text: string; href: string }) {
  return (
    <>
      <a class="error-message" href={href}>
        <Text value={text} max={TEXT_LENGTH_SHOWN} />
      </a>
      {text.length > TEXT_LENGTH_SHOWN && (
        <details>
          <summary>Whole text</summary>
          <p class="error-message">
            <Text value={text} max={text.length} />
          </p>
        </details>
      )}
    </>
  );
}

/** The operations and pods of one row. A query for all rows would have a series for each message in each pod. */
function Places({ service, query, links }: { service: string; query: string; links?: Links }) {
  const { box, isInSight } = useInSight();
  const field = podField(links);
  const spaceField = namespaceField(links);
  const counting = piped(query, `count_over_time() by (name, ${field}, ${spaceField}) | topk(${PLACES_MAX})`);
  const {
    data = [],
    error,
    loading,
  } = useLoad([counting], (ask) => spanMetrics(ask, counting), { paused: !isInSight });
  const { operations, pods } = placesOf(data, field, spaceField);
  const isCut = data.length >= PLACES_MAX;
  return (
    <div ref={box} class="group-name dim" aria-busy={loading}>
      {error && <Text value={error.message} />}
      <Names names={operations} isCut={isCut} />
      <Names
        names={pods.map(({ name }) => name)}
        isCut={isCut}
        after={(pod, index) => (
          <PodLinks links={links} service={service} pod={pod} namespace={pods[index]?.namespace} />
        )}
      />
    </div>
  );
}

function Names({
  names,
  isCut,
  after,
}: {
  names: string[];
  isCut: boolean;
  after?(name: string, index: number): ComponentChildren;
}) {
  return (
    <>
      {names.slice(0, NAMES_SHOWN).map((name, index) => (
        <span key={index} class="group-name">
          <span class="chip">
            <Text value={name} max={80} />
          </span>
          {after?.(name, index)}
        </span>
      ))}
      {names.length > NAMES_SHOWN && (
        <span>
          and {isCut && 'at least '}
          {names.length - NAMES_SHOWN} more
        </span>
      )}
    </>
  );
}
