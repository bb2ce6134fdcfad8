// One line in a list.
import { counted, cut, preciseTime, visible } from '../../core/format';
import { msOfNs } from '../../core/range';
import { useView } from '../../core/view';
import { fieldOf, fieldsFound, type Line, labelsOf, levelNameOf, startOf } from '../../model/line';
import { COLUMNS_DEFAULT, type LineColumn, useWrap } from './columns';
import { LineText } from './text';

interface Props {
  line: Line;
  columns?: LineColumn[];
  search?: RegExp;
}

const BEFORE_HIT = 30;
const EXCERPT_MAX = 120;

/** Shows the fields that a search has found, because the line alone would look like a false hit. */
function FoundFields({ line, search }: { line: Line; search: RegExp }) {
  const excerptOf = (value: string) => {
    const start = Math.max(0, value.search(search) - BEFORE_HIT);
    return (start > 0 ? '…' : '') + cut(value.slice(start), EXCERPT_MAX).replace(/\s+/g, ' ');
  };
  return (
    <>
      {fieldsFound(line, search).map(([name, value]) => (
        <span key={name} class="found">
          {' '}
          {visible(cut(name, 60))}=<LineText text={excerptOf(value)} search={search} />
        </span>
      ))}
    </>
  );
}

export function LineRow({ line, columns = COLUMNS_DEFAULT, search }: Props) {
  const time = preciseTime(msOfNs(line.timeNs), useView().utc);
  const wraps = useWrap();
  const level = levelNameOf(labelsOf(line));
  const { text, hiddenCount } = startOf(line.text);
  return (
    <span class={`line ${line.level} ${wraps ? 'wrapped' : ''}`}>
      <time class="when">
        <span class="day">{time.slice(5, 11)}</span>
        {time.slice(11)}
      </time>
      <span class="level">{level === 'unknown' ? '' : visible(cut(level, 20))}</span>
      {columns.map(({ name, width }) => (
        <bdi key={name} class="source" style={{ width }}>
          {visible(cut(fieldOf(line, name), 60))}
        </bdi>
      ))}
      <span class="text">
        <LineText text={wraps ? text : text.replaceAll('\n', ' ⏎ ')} search={search} />
        {hiddenCount > 0 && <span class="dim"> … {counted(hiddenCount, 'more character')} in the details</span>}
        {search && <FoundFields line={line} search={search} />}
      </span>
    </span>
  );
}
