// PromQL in the editor, with names from the chosen tenant and range.
import type { Extension } from '@codemirror/state';
import { type PrometheusClient, PromQLExtension } from '@prometheus-io/codemirror-promql';
import { labelNames, labelValues, metadata, metricNames } from '../api/metrics';
import type { Ask } from '../core/http';
import { metricSelector } from '../core/quote';
import type { Check } from './errors';
import { remembered } from './words';

export function promql(ask: () => Ask): { support: Extension; check: Check } {
  const selector = (metric?: string) => (metric ? metricSelector(metric, []) : undefined);
  const names = remembered<string[]>([]);
  const help = remembered<Awaited<ReturnType<typeof metadata>>>({});
  const client: PrometheusClient = {
    metricNames: () => names(['metrics'], () => metricNames(ask())),
    labelNames: (metric) => names(['labels', metric], () => labelNames(ask(), selector(metric))),
    labelValues: (label, metric) => names(['values', label, metric], () => labelValues(ask(), label, selector(metric))),
    metricMetadata: () => help([], () => metadata(ask())),
    // The interface has these two, but completion does not call them.
    series: async () => [],
    flags: async () => ({}),
  };
  const extension = new PromQLExtension().setComplete({ remote: client }).activateLinter(false);
  const check = extension.getLinter().promQL();
  return { support: extension.asExtension(), check };
}
