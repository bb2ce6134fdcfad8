// Links from a span, a line or an exemplar to the other signals, at the same time.
import { nowMs } from '../core/clock';
import { type Range, textOf, widened } from '../core/range';
import { useView } from '../core/view';
import { type Links, type Origin, podLogsQuery } from '../model/links';

const LINES_MARGIN_MS = 30_000;
/** A curve must show the time before the event, too. */
const METRICS_MARGIN_MS = 15 * 60_000;

/** Returns the parameters for the lines of an event. Clocks of programs differ, so the range has a margin. */
export const linesAt = (range: Range) => ({ ...textOf(widened(range, LINES_MARGIN_MS)), order: 'oldest' });

export function RelatedLinks({ links, origin, range }: { links: Links; origin: Origin; range: Range }) {
  const { link } = useView();
  const { service, pod, host, namespace } = origin;
  const podLines = podLogsQuery(links, origin);
  const wide = widened(range, METRICS_MARGIN_MS);
  const endMs = Math.max(range.endMs, Math.min(wide.endMs, nowMs()));
  const around = { ...textOf({ startMs: wide.startMs, endMs }), at: String(range.startMs), namespace };
  return (
    <>
      {podLines && (
        <a class="button" href={link('ui/logs', { q: podLines, ...linesAt(range) })}>
          Logs of the {pod ? 'pod' : 'host'}
        </a>
      )}
      {pod && links.pod.metrics.length > 0 && (
        <a class="button" href={link('ui/metrics', { pod, ...around })}>
          Metrics of the pod
        </a>
      )}
      {host && links.service.metrics.length + links.pod.metrics.length > 0 && (
        <a class="button" href={link('ui/metrics', { host, ...around, namespace: '' })}>
          Metrics of the host
        </a>
      )}
      {service && links.service.metrics.length > 0 && (
        <a class="button" href={link('ui/metrics', { service, ...around })}>
          Metrics of the service
        </a>
      )}
    </>
  );
}
