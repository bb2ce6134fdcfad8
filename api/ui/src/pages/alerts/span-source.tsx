// The way from a metrics query of TraceQL to the query of a rule, with a hint where there is none.
import type { ComponentChildren } from 'preact';
import { labelNames, metricNames } from '../../api/metrics';
import { nowMs } from '../../core/clock';
import type { Ask } from '../../core/http';
import { useLoad } from '../../core/load';
import { shellWord } from '../../core/quote';
import { useParam, useView } from '../../core/view';
import { NotInSpanMetrics, promqlOfSpans, SPAN_METRICS, type SpanMetrics } from '../../model/span-rule';
import { Copyable, Notice, Result, Text } from '../../parts/basics';

/** A rule reads new samples, so those of the page's range do not matter. */
const RECENT_MS = 15 * 60_000;

async function loadSpanMetrics(ask: Ask): Promise<SpanMetrics> {
  const recent = { ...ask, range: { startMs: nowMs() - RECENT_MS, endMs: nowMs() } };
  const [names, labels] = await Promise.all([metricNames(recent, SPAN_METRICS), labelNames(recent, SPAN_METRICS)]);
  return { names, labels };
}

function NoSpanMetrics() {
  const { tenant } = useView();
  const setting = 'metrics_generator.processors=span-metrics,service-graphs';
  return (
    <Notice tone="warn">
      This rule needs span metrics, and the tenant has had none for 15 minutes. Either no spans have arrived in time, or
      the metrics generator is off. An operator can turn it on:
      <Copyable text={`trine admin settings set ${setting} --tenant ${shellWord(tenant)}`} />
    </Notice>
  );
}

function translated(traceql: string, stored: SpanMetrics, isErrorShare: boolean): { query?: string; hint?: string } {
  try {
    return { query: promqlOfSpans(traceql, stored, isErrorShare) };
  } catch (error) {
    if (error instanceof NotInSpanMetrics) return { hint: error.message };
    throw error;
  }
}

export function SpanSource({ traceql, children }: { traceql: string; children(query: string): ComponentChildren }) {
  const { link } = useView();
  const isErrorShare = useParam('errors') === 'share';
  const loaded = useLoad([], loadSpanMetrics, { everyMs: 0 });
  return (
    <Result of={loaded}>
      {(stored) => {
        const { query, hint = '' } = translated(traceql, stored, isErrorShare);
        return (
          <>
            {stored.names.length === 0 && <NoSpanMetrics />}
            <Notice tone={query ? 'info' : 'warn'}>
              Rules cannot run TraceQL, so they read the metrics that Trine makes from spans.{' '}
              {query ? (
                'Their values can differ a little from the graph of the spans.'
              ) : (
                <Text value={hint} max={1000} />
              )}{' '}
              {!query && <a href={link('ui/traces', { q: traceql })}>Change the query</a>}
            </Notice>
            {query && children(query)}
          </>
        );
      }}
    </Result>
  );
}
