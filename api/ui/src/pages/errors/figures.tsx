// Words and figures that the list of errors and the page of one group share.
import { useRef } from 'preact/hooks';
import { count, counted, visible } from '../../core/format';
import { type Counts, linesCount, occurrences } from '../../model/error-groups';
import type { Source } from '../../model/error-queries';
import { CopyButton } from '../../parts/basics';

export const SOURCE_NAMES: Record<Source, string> = {
  spans: 'Spans',
  traces: 'Spans, with each message once in a trace',
  statuses: 'Failed spans without an exception',
  metadata: 'Log lines',
  fields: 'Log lines in JSON or logfmt',
};

export const TOO_MANY_MESSAGES =
  'There are too many different messages. Groups may be missing, and the counts are lower bounds.';

export function countText(counts: Counts, isBound: boolean): string {
  const { count: value, isExact } = occurrences(counts);
  return `${isExact && !isBound ? '' : '≥ '}${count(value)}`;
}

export function sourcesText(counts: Counts): string {
  const lines = linesCount(counts);
  const parts = [counts.spans && counted(counts.spans, 'span'), lines && counted(lines, 'log line')];
  return parts.filter(Boolean).join(', ');
}

export const CountingNote = () => (
  <p class="dim error-note">
    An exception that is in several spans and in a log line counts once. If spans and logs disagree, the count is a
    lower bound (≥). A span with several exceptions counts only for its first. A group is new if it did not occur in the
    24 hours before the range, or for as long as the range if that is longer.
  </p>
);

export function QueryText({ query }: { query: string }) {
  const code = useRef<HTMLPreElement>(null);
  return (
    <div class="error-query small">
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll a long query */}
      <pre ref={code} tabIndex={0}>
        {visible(query)}
      </pre>
      <CopyButton text={query} select={() => code.current && getSelection()?.selectAllChildren(code.current)} />
    </div>
  );
}
