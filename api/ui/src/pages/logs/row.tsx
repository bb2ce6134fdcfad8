// One line in a list.
import { cut, preciseTime, visible } from '../../core/format';
import { msOfNs } from '../../core/range';
import { useView } from '../../core/view';
import type { Line } from '../../model/line';

/** More than any screen shows in one row. */
const LENGTH_MAX = 600;

export function LineRow({ line }: { line: Line }) {
  const time = preciseTime(msOfNs(line.timeNs), useView().utc);
  return (
    <span class={`line ${line.level}`}>
      <time>
        <span class="day">{time.slice(5, 11)}</span>
        {time.slice(11)}
      </time>
      <span class="level">{line.level === 'unknown' ? '' : line.level.replace('critical', 'crit')}</span>
      <bdi class="source">{visible(cut(line.stream.service_name ?? '', 60))}</bdi>
      <span class="text">{visible(cut(line.text, LENGTH_MAX)).replaceAll('\n', ' ⏎ ')}</span>
    </span>
  );
}
