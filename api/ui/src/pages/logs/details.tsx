// One line in full, with its fields and its links.
import { useMemo, useRef } from 'preact/hooks';
import { useLinks } from '../../api/links';
import { here } from '../../core/address';
import { preciseTime } from '../../core/format';
import { msOfNs } from '../../core/range';
import { useParam, useView } from '../../core/view';
import { type Line, labelsOf } from '../../model/line';
import { exceptionOf } from '../../model/line-exception';
import { originOfLabels, traceIdIn } from '../../model/links';
import { CopyButton, Notices, Pairs } from '../../parts/basics';
import { Exception } from '../../parts/exception';
import { FilterLinks } from '../../parts/filters';
import { RelatedLinks } from '../../parts/related';
import { SidePanel } from '../../parts/side';
import { LinesAround } from './around';
import { ColumnLink } from './columns';
import { ParserLink } from './fields';
import { FullLine } from './text';
import { filterHref } from './values';

/** Such a value gets the full width, below its name. */
const isLong = (value: string): boolean => value.length > 60 || value.includes('\n');

export function LineDetails({ query, line }: { query: string; line: Line }) {
  const { link, utc } = useView();
  const timeMs = msOfNs(line.timeNs);
  // Lines of the same minute share one request.
  const links = useLinks(timeMs - (timeMs % 60_000));
  const isAround = useParam('around') === '1';
  const labels = labelsOf(line);
  const traceId = traceIdIn(labels, links.data?.trace_id.log_field, line.text);
  const exception = useMemo(() => exceptionOf(line), [line]);
  const pairs = Object.entries(labels).filter(([, value]) => value !== exception?.stack);
  const text = useRef<HTMLDivElement>(null);
  const selectText = () => text.current && getSelection()?.selectAllChildren(text.current);
  const filters = (name: string, value: string) => {
    const href = (keep: boolean) => filterHref(query, name, value, keep, Object.hasOwn(line.stream, name));
    return (
      <>
        <FilterLinks name={name} value={value} hrefOf={href} />
        <ColumnLink name={name} isShort />
      </>
    );
  };
  return (
    <SidePanel
      label="Details of the line"
      title={preciseTime(timeMs, utc) + line.timeNs.slice(-6)}
      closeHref={here({ line: '', around: '' })}
    >
      {exception && <Exception {...exception} />}
      <div ref={text}>
        <FullLine line={line} />
      </div>
      <div class="tools small">
        {traceId && (
          <a class="button primary" href={link(`ui/trace/${traceId}`, { span: labels.span_id })}>
            Trace
          </a>
        )}
        <a class="button" href={here({ around: '1' })}>
          Context
        </a>
        {!exception && <CopyButton text={line.text} select={selectText} />}
        {links.data && (
          <RelatedLinks
            links={links.data}
            origin={originOfLabels(links.data, 'logs', labels)}
            range={{ startMs: timeMs, endMs: timeMs }}
          />
        )}
        <ParserLink query={query} lines={[line]} />
      </div>
      <Notices tone="warn" texts={[links.error?.message]} />
      <div>
        <Pairs labels={Object.fromEntries(pairs.filter(([, value]) => !isLong(value)))} tools={filters} />
        <Pairs labels={Object.fromEntries(pairs.filter(([, value]) => isLong(value)))} tools={filters} stacked />
      </div>
      {isAround && <LinesAround line={line} />}
    </SidePanel>
  );
}
