// Changes of a rule's alerts. The ruler writes each one as a line into the tenant's logs.
import { useEffect, useRef, useState } from 'preact/hooks';
import { queryLines } from '../../api/logs';
import { useUnit } from '../../api/query-facts';
import type { GroupRule } from '../../api/rules';
import { nowMs } from '../../core/clock';
import { dateTime, inUnit } from '../../core/format';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { quoted } from '../../core/quote';
import { msOfNs, type Range, resolve, textOf } from '../../core/range';
import { useView } from '../../core/view';
import type { Line } from '../../model/line';
import { Card, Chips, Result } from '../../parts/basics';
import { Table } from '../../parts/table';
import { State } from './alert-parts';

const CHANGES_MAX = 500;
const RELOAD_MS_MIN = 30_000;
const WEEK_MS = 7 * 86_400_000;

/** An alert may have begun long before the range of its graph. */
const lastWeekOf = ({ endMs }: Range): Range => ({ startMs: Math.max(1000, endMs - WEEK_MS), endMs });

function changeOf({ timeNs, fields }: Line) {
  const labels = Object.entries(fields).flatMap(([name, value]) =>
    name.startsWith('labels_') ? [[name.slice('labels_'.length), value] as const] : [],
  );
  const state = fields.from === 'firing' && fields.to === 'inactive' ? 'resolved' : fields.to;
  return { timeMs: msOfNs(timeNs), state, value: Number(fields.value), labels: Object.fromEntries(labels) };
}

function queryOf({ group, rule }: GroupRule): string {
  // Labels only tell rules of one name apart. A single rule keeps its history when its labels change.
  const hasTwin = group.rules.some((other) => other !== rule && other.name === rule.name);
  const labels = Object.entries(hasTwin ? rule.labels : {})
    .filter(([name, value]) => /^\w+$/.test(name) && !value.includes('{{'))
    .map(([name, value]) => [`labels_${name}`, value] as const);
  const fields = [...Object.entries({ alertname: rule.name, file: group.file, group: group.name }), ...labels];
  const filters = fields.map(([name, value]) => `${name}=${quoted(value)}`).join(' | ');
  return `{source="trine-rules"} |= ${quoted(JSON.stringify(rule.name).slice(1, -1))} | json | ${filters}`;
}

/** Follows the first change of a value at once, and later ones after a pause. */
function useThrottled(value: string): string {
  const [last, setLast] = useState({ value, timeMs: 0 });
  useEffect(() => {
    if (value === last.value) return;
    const waitMs = Math.max(0, last.timeMs + RELOAD_MS_MIN - nowMs());
    const timer = setTimeout(() => setLast({ value, timeMs: nowMs() }), waitMs);
    return () => clearTimeout(timer);
  }, [value, last]);
  return last.value;
}

export function History({ group, rule }: GroupRule) {
  const { link, range, utc } = useView();
  const { tenant } = group;
  const query = queryOf({ group, rule });
  const load = async (ask: Ask) =>
    (await queryLines({ ...ask, tenant, range: lastWeekOf(ask.range) }, { query, limit: CHANGES_MAX })).map(changeOf);
  // The history is loaded again when an alert changes.
  const states = useThrottled((rule.alerts ?? []).map(({ state, activeAt }) => state + activeAt).join());
  const loaded = useLoad([tenant, query, states], load);
  const rows = useRef(loaded.data);
  rows.current = loaded.data ?? rows.current;
  const unit = useUnit(group.signal, rule.query, tenant);
  const week = textOf(lastWeekOf(resolve(range, nowMs())));
  return (
    <Card
      label="History"
      title="History of 7 days"
      tools={<a href={link('ui/logs', { q: query, tenant, ...week })}>Open in Logs</a>}
    >
      <Result of={{ ...loaded, data: rows.current }}>
        {(changes) => (
          <>
            <Table
              rows={changes}
              first={20}
              empty="No alert of this rule has changed in the 7 days up to the end of the range."
              columns={[
                { name: 'Time', cell: ({ timeMs }) => dateTime(timeMs, utc) },
                { name: 'State', cell: ({ state }) => <State state={state} /> },
                { name: 'Value', look: 'minor', cell: ({ value }) => inUnit(value, unit, utc) },
                { name: 'Labels', look: 'wide', cell: ({ labels }) => <Chips labels={labels} /> },
              ]}
            />
            {changes.length === CHANGES_MAX && (
              <p class="dim">These are the last {CHANGES_MAX} changes. Logs has the earlier ones.</p>
            )}
          </>
        )}
      </Result>
    </Card>
  );
}
