// Filters across signals that lead from a whole query to its partners in the other signals.
import { labelName, masked, quoted } from '../core/quote';
import { type Links, podField } from './links';
import { ALL_STREAMS, withStage } from './logql';

export type Language = 'promql' | 'logql' | 'traceql';

export interface Partner {
  name: string;
  path: string;
  params: Record<string, string>;
}

/** Finds a trace id in the text of a line of any format. */
const FIND_ID = String.raw`| regexp "(?i)trace[_.-]?id\\W{1,4}(?P<trace_id>[0-9a-f]{16,32})"`;

const filter = (language: Language, text: string): string =>
  `__${language}__ = ${text.includes('`') ? quoted(text) : `\`${text}\``}`;
const logs = (name: string, q: string): Partner => ({ name, path: 'ui/logs', params: { q } });
const traces = (name: string, condition: string): Partner => ({
  name,
  path: 'ui/traces',
  params: { q: `{ .${condition} }` },
});

/** `labels` are those of the series that a PromQL query gives. An inner query cannot have a filter of its own. */
export function partnersOf(links: Links, language: Language, query: string, labels: string[] = []): Partner[] {
  if (/__(prom|log|trace)ql__/.test(masked(query))) return [];
  const withIds = (lines: string) => (links.trace_id.log_field ? lines : withStage(lines, FIND_ID));
  const by = (outer: string, inner: string) =>
    filter(language, `on(${outer === inner ? outer : `${outer}=${inner}`}) ${query}`);
  const ofLines = links.pod.logs.find(({ prefixed }) => !prefixed);
  const ofSpans = links.pod.span_attribute && podField(links);
  const series = links.pod.metrics.find(
    ({ label, prefixed }) => !prefixed && (language !== 'promql' || labels.includes(label)),
  );
  const ofSeries = series && labelName(series.label);
  const metrics = (inner?: string | null) =>
    inner && ofSeries && { name: 'Metrics of these pods', path: 'ui/metrics', params: { filter: by(ofSeries, inner) } };
  const all = {
    logql: [traces('Traces of these lines', filter(language, withIds(query))), metrics(ofLines?.label)],
    traceql: [logs('Logs of these traces', `${withIds(ALL_STREAMS)} | ${filter(language, query)}`), metrics(ofSpans)],
    promql: [
      ofSeries && ofLines && logs('Logs of these pods', `${ALL_STREAMS} | ${by(ofLines.label, ofSeries)}`),
      ofSeries && ofSpans && traces('Traces of these pods', by(ofSpans, ofSeries)),
    ],
  };
  return all[language].flatMap((partner) => partner || []);
}
