// The table of groups. A row loads its trend and its times while it is in sight.
import { useState } from 'preact/hooks';
import { inWholeSeconds } from '../../api/error-counts';
import { groupTimeline, type Timeline } from '../../api/error-times';
import { here } from '../../core/address';
import { RED } from '../../core/colors';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { useView } from '../../core/view';
import { type ErrorGroup, groupParams, sourcesOf, typeName } from '../../model/error-groups';
import { Ago, Badge, Text } from '../../parts/basics';
import { Sparkline } from '../../parts/chart';
import { More } from '../../parts/table';
import { useInSight } from '../../parts/use-in-sight';
import { NONE } from '../traces/group-table';
import { countText, sourcesText } from './figures';

const ROWS = 50;

/** Spans and lines may have the same exceptions, so a step has the largest of their counts. */
function trendOf({ trends }: Timeline): number[] {
  const curves = trends.map(({ frame }) => frame.series[0]?.values ?? []);
  // The first step ends before the range.
  return (curves[0] ?? []).map((_, index) => Math.max(...curves.map((values) => values[index] ?? 0))).slice(1);
}

const keyOf = (group: ErrorGroup): string => JSON.stringify(groupParams(group));

export function ErrorTable({
  groups,
  fresh,
  isBound,
}: {
  groups: ErrorGroup[];
  fresh: Set<ErrorGroup>;
  isBound: boolean;
}) {
  const [shown, setShown] = useState(ROWS);
  return (
    <>
      <table class="error-table">
        <thead>
          <tr>
            <th scope="col">Exception</th>
            <th scope="col" class="number">
              Count
            </th>
            <th scope="col" class="minor">
              Trend
            </th>
            <th scope="col" class="number minor">
              First in range
            </th>
            <th scope="col" class="number">
              Last in range
            </th>
          </tr>
        </thead>
        <tbody>
          {groups.slice(0, shown).map((group) => (
            <Row key={keyOf(group)} group={group} isNew={fresh.has(group)} isBound={isBound} />
          ))}
        </tbody>
      </table>
      <More hidden={groups.length - shown} onClick={() => setShown(shown + 4 * ROWS)} />
    </>
  );
}

function Row({ group, isNew, isBound }: { group: ErrorGroup; isNew: boolean; isBound: boolean }) {
  const { link } = useView();
  const { box, isInSight } = useInSight();
  const load = (ask: Ask) => groupTimeline({ ...inWholeSeconds(ask), isPreview: true }, group, group.counts);
  const { data, error, loading } = useLoad([sourcesOf(group.counts)], load, { paused: !isInSight });
  const time = (timeMs?: number) => (timeMs ? <Ago timeMs={timeMs} /> : NONE);
  return (
    <tr aria-busy={loading}>
      <td class="wide">
        <div ref={box} class="error-name">
          <a href={link('ui/errors', groupParams(group))}>
            <strong>
              <Text value={typeName(group) || 'Exception'} max={120} />
            </strong>{' '}
            <code>
              <Text value={group.pattern} max={400} />
            </code>
          </a>
          <div class="group-name dim">
            {isNew && <Badge tone="bad">New</Badge>}
            <a class="chip" href={here({ service: group.service })} title="Show only this service">
              <Text value={group.service || '(no service)'} max={80} />
            </a>
            <span>{sourcesText(group.counts)}</span>
            {error && (
              <span class="error-text">
                <Text value={`The trend has failed: ${error.message}`} />
              </span>
            )}
          </div>
        </div>
      </td>
      <td class="number strong">{countText(group.counts, isBound)}</td>
      <td class="minor">
        <Sparkline values={data && trendOf(data)} color={RED} />
      </td>
      <td class="number minor">{time(data?.firstMs)}</td>
      <td class="number">{time(data?.lastMs)}</td>
    </tr>
  );
}
