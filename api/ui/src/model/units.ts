// Units of metrics and queries, judged by the names of the metrics. In doubt, a value is a plain number.
import type { Unit } from '../core/format';
import { masked } from '../core/quote';

/** Functions whose answer has the unit of their argument. */
const KEEPS_UNIT =
  /^((sum|avg|min|max|last|quantile|stddev)(_over_time)?|topk|bottomk|sort(_desc)?|abs|increase|i?delta|label_(replace|join)|histogram_(quantile|avg))$/;
const PER_SECOND = /^(i?rate|deriv)$/;

function unitOfName(metric: string): Unit {
  const name = metric.replace(/_(total|sum)$/, '');
  if (name.endsWith('_bytes')) return 'bytes';
  if (/(timestamp|(start|boot|node)_time)_seconds$/.test(name)) return 'number';
  if (/_seconds$|spanmetrics_latency$/.test(name)) return 'seconds';
  return name.endsWith('_ratio') ? 'share' : 'number';
}

function partsOf(query: string): { metrics: string[]; functions: string[]; operators: string } {
  const text = masked(query).replace(
    /\{[^}]*\}|\[[^\]]*\]|\b(by|without|on|ignoring)\s*\([^)]*\)|\b(and|or|unless|offset)\b/g,
    ' ',
  );
  const words = [...text.matchAll(/\b([a-zA-Z_][\w:]*)\s*(\()?/g)];
  return {
    metrics: words.flatMap(([, name = '', call]) => (call ? [] : name)),
    functions: words.flatMap(([, name = '', call]) => (call ? name : [])),
    operators: text.replace(/[^*/%^]/g, ''),
  };
}

const common = (units: Unit[]): Unit => (new Set(units).size === 1 && units[0]) || 'number';

/** Returns the unit of the observations in a query's histograms. */
export const unitOfBounds = (query: string): Unit =>
  common(partsOf(query).metrics.map((metric) => unitOfName(metric.replace(/_bucket$/, ''))));

export function unitOfPromql(query: string): Unit {
  const { metrics, functions, operators } = partsOf(query);
  if (metrics.includes('bool') || !functions.every((name) => KEEPS_UNIT.test(name) || PER_SECOND.test(name)))
    return 'number';
  const isMean = operators === '/' && /^(.+)_sum,\1_count$/.test(metrics.join());
  if (operators) return isMean ? unitOfName(metrics[0] ?? '') : 'number';
  if (functions.some((name) => name.startsWith('histogram_'))) return unitOfBounds(query);
  const unit = common(metrics.map(unitOfName));
  if (!functions.some((name) => PER_SECOND.test(name))) return unit;
  // Seconds per second are a number of cores or of requests in flight.
  if (unit === 'seconds') return 'number';
  return unit === 'bytes' ? 'byteRate' : 'rate';
}

const LOGQL_UNITS = new Map<string, Unit>([
  ['rate', 'rate'],
  ['bytes_rate', 'byteRate'],
  ['bytes_over_time', 'bytes'],
  ['bytes', 'bytes'],
  ['duration', 'seconds'],
  ['duration_seconds', 'seconds'],
]);

export function unitOfLogql(query: string): Unit {
  const { functions, operators } = partsOf(query);
  const units = functions.filter((name) => !KEEPS_UNIT.test(name)).map((name) => LOGQL_UNITS.get(name) ?? 'number');
  return operators ? 'number' : common(units);
}
