// PromQL, with the parameters of Prometheus' page: `g0.expr`, `g0.tab`, and the same for `g1` and further queries.
import { queryInstant, queryRange } from '../../api/metrics';
import { type Changes, change, here } from '../../core/address';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { selectorOf } from '../../core/quote';
import { parseDurationMs } from '../../core/range';
import { submit, useView } from '../../core/view';
import { Card, Notices, Result, Tabs, Text } from '../../parts/basics';
import { QueryInput } from '../../parts/query';
import { Table } from '../../parts/table';
import { useExemplars } from './exemplars';
import { MetricNames } from './names';
import { SeriesView } from './series';

const PANELS_MAX = 10;
const POINTS_MAX = 11_000;

export function MetricsPage() {
  const { params } = useView();
  const prefixes = Array.from({ length: PANELS_MAX }, (_, index) => `g${index}.`);
  const shown = prefixes.filter(
    (prefix) => prefix === 'g0.' || [...params.keys()].some((name) => name.startsWith(prefix)),
  );
  const free = prefixes.find((prefix) => !shown.includes(prefix));
  return (
    <>
      {shown.map((prefix) => (
        <Panel key={prefix} prefix={prefix} />
      ))}
      {free && params.get('g0.expr') && (
        <div>
          <a class="button" href={here({ [`${free}tab`]: 'graph' })}>
            Add a query
          </a>
        </div>
      )}
    </>
  );
}

/** Reads the step of Prometheus 3 or of Prometheus 2. */
function stepOf(params: URLSearchParams, prefix: string): { stepMs?: number; name: string; fault?: string } {
  const name = params.get(`${prefix}res_step`) ? `${prefix}res_step` : `${prefix}step_input`;
  const text = params.get(name);
  if (!text) return { name };
  const stepMs = parseDurationMs(text) ?? Math.round(Number(text) * 1000);
  return stepMs > 0 && Number.isFinite(stepMs)
    ? { name, stepMs }
    : { name, fault: `The parameter “${name}” is not a duration.` };
}

function Panel({ prefix }: { prefix: string }) {
  const { params } = useView();
  const read = (name: string) => params.get(prefix + name) ?? '';
  const query = read('expr');
  const isTable = ['1', 'table'].includes(read('tab'));
  const isStacked = read('display_mode') === 'stacked' || read('stacked') === '1';
  const step = stepOf(params, prefix);
  const loadGraph = async (ask: Ask) => {
    if (step.stepMs && (ask.range.endMs - ask.range.startMs) / step.stepMs > POINTS_MAX) {
      throw new Error(`The parameter “${step.name}” gives more than 11,000 points. Choose a longer step.`);
    }
    return queryRange(ask, query, step.stepMs);
  };
  const graph = useLoad([query, step.stepMs], loadGraph, { skip: !query || isTable });
  const table = useLoad([query], (ask) => queryInstant(ask, query), { skip: !query || !isTable });
  const showsExemplars = read('show_exemplars') === '1';
  const exemplars = useExemplars(query, prefix, showsExemplars && graph.data !== undefined);

  const removal: Changes = Object.fromEntries(
    [...params.keys()].filter((name) => name.startsWith(prefix)).map((name) => [name, '']),
  );
  const tabs = [
    ['Graph', 'graph'],
    ['Table', 'table'],
  ].map(([name = '', tab]) => ({
    name,
    href: here({ [`${prefix}tab`]: tab }),
    current: isTable === (tab === 'table'),
  }));
  const toggle = (name: string, isOn: boolean, changes: Changes) => (
    <label class="check">
      <input type="checkbox" checked={isOn} onChange={() => change(changes)} />
      {name}
    </label>
  );
  return (
    <>
      <Card label={`Query ${Number.parseInt(prefix.slice(1), 10) + 1}`}>
        <QueryInput
          language="PromQL"
          query={query}
          answer={isTable ? table : graph}
          onRun={(text) => submit({ [`${prefix}expr`]: text, [`${prefix}series`]: '' })}
        >
          {prefix !== 'g0.' && (
            <a class="button" href={here(removal)}>
              Remove
            </a>
          )}
        </QueryInput>
        <Notices tone="bad" texts={[step.fault]} />
        {query && (
          <div class="bar">
            <Tabs label="Form of the answer" tabs={tabs} />
            {!isTable &&
              toggle('Stacked', isStacked, {
                [`${prefix}display_mode`]: isStacked ? '' : 'stacked',
                [`${prefix}stacked`]: '',
              })}
            {!isTable &&
              toggle('Exemplars', showsExemplars, { [`${prefix}show_exemplars`]: showsExemplars ? '' : '1' })}
          </div>
        )}
        <Result of={graph} parameter={`${prefix}expr`}>
          {(frame) => (
            <SeriesView frame={frame} parameter={`${prefix}series`} stacked={isStacked} marks={exemplars.marks}>
              {exemplars.list}
            </SeriesView>
          )}
        </Result>
        <Result of={table} parameter={`${prefix}expr`}>
          {(rows) => (
            <Table
              rows={rows}
              empty="No series has a value at the end of the range."
              columns={[
                {
                  name: 'Series',
                  look: 'wide',
                  cell: (row) => (
                    <code>
                      <Text value={selectorOf(row.labels)} max={1000} />
                    </code>
                  ),
                },
                {
                  name: 'Value',
                  look: 'number',
                  cell: (row) => (
                    <pre>
                      <Text value={row.value} max={5000} />
                    </pre>
                  ),
                },
              ]}
            />
          )}
        </Result>
      </Card>
      {!query && <MetricNames hrefOf={(text) => here({ [`${prefix}expr`]: text })} />}
    </>
  );
}
