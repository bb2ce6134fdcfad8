// One line in a list.
import { counted, cut, preciseTime, visible } from '../../core/format';
import { msOfNs } from '../../core/range';
import { useView } from '../../core/view';
import { fieldOf, type Line, startOf } from '../../model/line';
import { COLUMNS_DEFAULT, type LineColumn, useWrap } from './columns';
import { LineText } from './text';

interface Props {
  line: Line;
  columns?: LineColumn[];
  search?: RegExp;
}

export function LineRow({ line, columns = COLUMNS_DEFAULT, search }: Props) {
  const time = preciseTime(msOfNs(line.timeNs), useView().utc);
  const wraps = useWrap();
  const { text, hiddenCount } = startOf(line.text);
  return (
    <span class={`line ${line.level} ${wraps ? 'wrapped' : ''}`}>
      <time class="when">
        <span class="day">{time.slice(5, 11)}</span>
        {time.slice(11)}
      </time>
      <span class="level">{line.level === 'unknown' ? '' : line.level.replace('critical', 'crit')}</span>
      {columns.map(({ name, width }) => (
        <bdi key={name} class="source" style={{ width }}>
          {visible(cut(fieldOf(line, name), 60))}
        </bdi>
      ))}
      <span class="text">
        <LineText text={wraps ? text : text.replaceAll('\n', ' ⏎ ')} search={search} />
        {hiddenCount > 0 && <span class="dim"> … {counted(hiddenCount, 'more character')} in the details</span>}
      </span>
    </span>
  );
}
