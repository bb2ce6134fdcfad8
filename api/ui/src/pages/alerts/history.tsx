// Changes of a rule's alerts. The ruler writes each one as a line into the tenant's logs.
import { queryLines } from '../../api/logs';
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
import { unitOfRule } from './rule-graph';

const CHANGES_MAX = 500;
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

export function History({ group, rule }: GroupRule) {
  const { link, range, utc } = useView();
  const { tenant } = group;
  const query = `{source="trine-rules"} | json | alertname=${quoted(rule.name)} | file=${quoted(group.file)} | group=${quoted(group.name)}`;
  const load = async (ask: Ask) =>
    (await queryLines({ ...ask, tenant, range: lastWeekOf(ask.range) }, { query, limit: CHANGES_MAX })).map(changeOf);
  // The history is loaded again when an alert changes.
  const states = rule.alerts?.map(({ state, activeAt }) => state + activeAt);
  const loaded = useLoad([tenant, query, states], load);
  const unit = unitOfRule(group.signal, rule.query);
  const week = textOf(lastWeekOf(resolve(range, nowMs())));
  return (
    <Card
      label="History"
      title="History of 7 days"
      tools={<a href={link('ui/logs', { q: query, tenant, ...week })}>Open in Logs</a>}
    >
      <Result of={loaded}>
        {(changes) => (
          <>
            <Table
              rows={changes}
              first={20}
              empty="No alert of this rule has changed in the 7 days up to the end of the range."
              columns={[
                { name: 'Time', cell: ({ timeMs }) => dateTime(timeMs, utc) },
                { name: 'State', cell: ({ state }) => <State state={state} /> },
                { name: 'Value', look: 'minor', cell: ({ value }) => inUnit(value, unit) },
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
