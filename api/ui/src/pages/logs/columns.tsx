// The fields that the list shows as columns, and whether its lines wrap.
import { useMemo } from 'preact/hooks';
import { change, here } from '../../core/address';
import { useParam } from '../../core/view';
import { fieldOf, type Line } from '../../model/line';
import { Text } from '../../parts/basics';

export interface LineColumn {
  name: string;
  width: string;
}

const DEFAULT = 'service_name';
/** An empty parameter would stand for the default. */
const NONE = '-';
const COLUMNS_MAX = 8;
const WIDTH_CH_MAX = 32;

export const COLUMNS_DEFAULT: LineColumn[] = [{ name: DEFAULT, width: '12ch' }];

function useNames(): string[] {
  const names = new Set((useParam('columns') || DEFAULT).split(','));
  return [...names].filter((name) => name && name !== NONE).slice(-COLUMNS_MAX);
}

export function useColumns(lines: Line[]): LineColumn[] {
  const names = useNames();
  const widthOf = (name: string) => Math.max(name.length, ...lines.map((line) => fieldOf(line, name).length));
  return useMemo(
    () => names.map((name) => ({ name, width: `${Math.min(WIDTH_CH_MAX, widthOf(name)) + 0.5}ch` })),
    [lines, names.join()],
  );
}

export function ColumnLink({ name, isShort }: { name: string; isShort?: boolean }) {
  const names = useNames();
  const isShown = names.includes(name);
  const columns = (isShown ? names.filter((other) => other !== name) : [...names, name]).join() || NONE;
  const action = isShown ? 'Remove column' : 'Add column';
  return (
    <a class="button quiet" href={here({ columns })} title={action} aria-label={`${action} ${name}`}>
      {isShort ? (isShown ? '⊟' : '⊞') : action}
    </a>
  );
}

export function ColumnTitles({ columns }: { columns: LineColumn[] }) {
  return (
    <div class="line titles">
      <span class="when">time</span>
      <span class="level">level</span>
      {columns.map(({ name, width }) => (
        <span key={name} class="source" style={{ width }}>
          <Text value={name} />
        </span>
      ))}
      <span>line</span>
    </div>
  );
}

export const useWrap = (): boolean => useParam('wrap') !== '0';

export function WrapChoice() {
  const wraps = useWrap();
  return (
    <label class="check">
      <input type="checkbox" checked={wraps} onChange={() => change({ wrap: wraps ? '0' : '' })} />
      Wrap
    </label>
  );
}
