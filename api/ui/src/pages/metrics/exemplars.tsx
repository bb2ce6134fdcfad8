// Exemplars of a query: marks on its graph, and links from each to its trace and to related metrics.
import type { ComponentChildren } from 'preact';
import { useLinks } from '../../api/links';
import { type Exemplar, queryExemplars } from '../../api/metrics';
import { here } from '../../core/address';
import { dateTime, inUnit, type Unit } from '../../core/format';
import { useLoad } from '../../core/load';
import { useParam, useView } from '../../core/view';
import { originOfLabels, traceIdIn } from '../../model/links';
import { Chips, Result } from '../../parts/basics';
import type { Mark } from '../../parts/chart';
import { RelatedLinks } from '../../parts/related';
import { Table } from '../../parts/table';

const MARKS_MAX = 150;

const idOf = ({ timeMs, value }: Exemplar): string => `${timeMs}_${value}`;

/** Keeps the largest exemplar of each part of the range. They come with the largest first. */
function thinned(exemplars: Exemplar[], lengthMs: number): Exemplar[] {
  const parts = new Map<number, Exemplar>();
  for (const exemplar of exemplars) {
    const part = Math.floor((exemplar.timeMs * MARKS_MAX) / lengthMs);
    if (!parts.has(part)) parts.set(part, exemplar);
  }
  return [...parts.values()];
}

export function useExemplars(
  query: string,
  prefix: string,
  isWanted: boolean,
  unit: Unit,
): { marks?: Mark[]; list?: ComponentChildren } {
  const parameter = `${prefix}exemplar`;
  const chosenId = useParam(parameter);
  const loaded = useLoad(
    [query],
    async (ask) => {
      const all = await queryExemplars(ask, query);
      return { all, marked: thinned(all, ask.range.endMs - ask.range.startMs) };
    },
    { skip: !isWanted },
  );
  if (!isWanted) return {};
  const marks = loaded.data?.marked.map((exemplar) => ({
    timeMs: exemplar.timeMs,
    value: exemplar.value,
    href: here({ [parameter]: idOf(exemplar) }),
    label: `Exemplar ${inUnit(exemplar.value, unit)}`,
    selected: idOf(exemplar) === chosenId,
  }));
  return {
    marks,
    list: <Result of={loaded}>{({ all }) => <Exemplars all={all} unit={unit} chosenId={chosenId} />}</Result>,
  };
}

function Exemplars({ all, chosenId, unit }: { unit: Unit; all: Exemplar[]; chosenId: string }) {
  const { link, utc } = useView();
  const links = useLinks().data;
  const chosen = all.find((exemplar) => idOf(exemplar) === chosenId);
  const related = ({ labels, seriesLabels, timeMs }: Exemplar) => {
    const traceId = traceIdIn(labels, links?.trace_id.exemplar_label);
    return (
      <span class="tools small">
        {traceId && (
          <a class="button" href={link(`ui/trace/${traceId}`)}>
            Trace
          </a>
        )}
        {links && (
          <RelatedLinks
            links={links}
            origin={originOfLabels(links, 'metrics', seriesLabels)}
            range={{ startMs: timeMs, endMs: timeMs }}
          />
        )}
      </span>
    );
  };
  return (
    <section aria-label="Exemplars">
      <Table
        rows={chosen ? [chosen] : all}
        first={3}
        empty="The query's series have no exemplars in this range."
        columns={[
          {
            name: chosen ? 'Chosen exemplar' : 'Largest exemplars',
            cell: ({ timeMs }) => <span class="nowrap">{dateTime(timeMs, utc)}</span>,
          },
          { name: 'Value', look: 'number', cell: ({ value }) => inUnit(value, unit) },
          { name: 'Labels', look: 'minor', cell: ({ labels }) => <Chips labels={labels} /> },
          { name: 'Links', look: 'wide', cell: related },
        ]}
      />
    </section>
  );
}
