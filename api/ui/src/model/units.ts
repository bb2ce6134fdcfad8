// Units of queries, judged by the names of the metrics and the arithmetic on them. In doubt, a value is a plain number.
import type { Signal } from '../api/rules';
import { type Quantity, UNITS, type Unit } from '../core/format';
import { masked } from '../core/quote';
import { COMPARISONS, type Expression, parsed, selectorsOf } from './expression';
import { familyOf, type Metadata } from './promql';

/** Powers of the base units. `other` stands for every unit that is not known. */
interface Measure {
  seconds: number;
  bytes: number;
  other: number;
  /** Base units in the value 1, such as 0.001 for milliseconds. */
  scale: number;
  /** Tells a quotient from a count, and a time of day from a duration. */
  sort?: 'share' | 'ratio' | 'timestamp';
}

/** A number stands for a constant. */
type Value = Measure | number;

const COUNT: Measure = { seconds: 0, bytes: 0, other: 0, scale: 1 };
const UNKNOWN: Measure = { ...COUNT, other: 1 };
const MEASURES: Record<Quantity, Measure> = {
  number: UNKNOWN,
  seconds: { ...COUNT, seconds: 1 },
  bytes: { ...COUNT, bytes: 1 },
  rate: { ...COUNT, seconds: -1 },
  byteRate: { ...COUNT, bytes: 1, seconds: -1 },
  share: { ...COUNT, sort: 'share' },
  ratio: { ...COUNT, sort: 'ratio' },
  timestamp: { ...COUNT, seconds: 1, sort: 'timestamp' },
};

const measureOf = (unit: Unit): Measure => ({ ...MEASURES[UNITS[unit][0]], scale: UNITS[unit][1] });

/** Endings of names, and units of metadata. The first one that fits applies. */
const ENDINGS = Object.entries({
  timestampMs: '(timestamp|start_time)_(milliseconds|ms)',
  timestamp:
    '(timestamp|mtime|(start|boot|node|last_gc|creation|completion)_time)_seconds|(start|boot)_time|cert_expiry',
  byteRate: 'bytes_per_second',
  bitRate: 'bits_per_second',
  rate: 'per_second',
  seconds: 'seconds|secs|(?<!per_)sec|spanmetrics_latency',
  milliseconds: 'milliseconds|millis|msecs?|ms',
  microseconds: 'microseconds|micros|usecs?',
  nanoseconds: 'nanoseconds|nanos|nsecs?',
  minutes: 'minutes',
  hours: 'hours',
  days: 'days',
  bytes: 'bytes|octets',
  kibibytes: 'kibibytes',
  mebibytes: 'mebibytes',
  gibibytes: 'gibibytes',
  kilobytes: 'kilobytes',
  megabytes: 'megabytes',
  gigabytes: 'gigabytes',
  percent: 'percent(age)?',
  share: 'ratio',
  ratio: 'up|probe_success|cores',
} satisfies { [unit in Unit]?: string }).map(([unit, ending]) => ({
  unit: unit as Unit,
  pattern: new RegExp(`(^|_)(${ending})(_(max|min|avg|used|free|committed|limit|sent|received))?$`),
}));

/** Remote write passes on the units of OpenTelemetry as they are. */
const SYMBOLS = new Map<string, Unit>([
  ['s', 'seconds'],
  ['us', 'microseconds'],
  ['ns', 'nanoseconds'],
  ['By', 'bytes'],
  ['%', 'percent'],
]);

const unitOfEnding = (name: string): Unit | undefined =>
  ENDINGS.find(({ pattern }) => pattern.test(name.replaceAll('.', '_').toLowerCase()))?.unit;

const perSecond = (measure: Measure): Measure => ({ ...measure, seconds: measure.seconds - 1, sort: 'ratio' });

/** Returns the measure of a metric's values, or of the observations if the name is that of a histogram. */
function ofName(name: string, metadata: Metadata): Measure {
  const [, recorded, operation = ''] = /^[^:]*:(.+):(\w+)$/.exec(name) ?? [];
  if (recorded) return ofRecording(recorded, operation);
  const declared = (metadata[name] ?? metadata[familyOf(name)])?.[0]?.unit ?? '';
  if (/_(bucket|count|info|labels|owner)$/.test(name)) return COUNT;
  const unit = unitOfEnding(familyOf(name)) ?? SYMBOLS.get(declared) ?? unitOfEnding(declared);
  if (unit) return measureOf(unit);
  if (/(_timestamp|_last_seen|^kube_\w+_created|_(seconds|bytes)_created)$/.test(name)) return MEASURES.timestamp;
  // OpenTelemetry defines this ending as a share. Exporters without dots also use it for percentages.
  if (name.endsWith('.utilization')) return MEASURES.share;
  return name.endsWith('_total') ? COUNT : UNKNOWN;
}

/** Recording rules have names of the form `level:metric:operation`. */
function ofRecording(metric: string, operation: string): Measure {
  if (operation.startsWith('ratio')) return MEASURES.ratio;
  if (/^(sum_)?i?rate\d*[smhd]?$/.test(operation)) return perSecond(ofName(metric, {}));
  return /^(p\d+|\w*quantile|sum|avg|min|max)$/.test(operation) ? ofName(metric, {}) : UNKNOWN;
}

function ofSelector({ name, text }: Expression, metadata: Metadata): Measure {
  // kube-state-metrics has one name for all resources.
  if (name.startsWith('kube_') && /\bresource\s*=\s*"memory"/.test(text)) return MEASURES.bytes;
  if (name.startsWith('kube_') && /\bresource\s*=\s*"cpu"/.test(text)) return MEASURES.ratio;
  return ofName(name, metadata);
}

function ofLines({ text }: Expression): Measure {
  const [, word, isConversion] = /\|\s*unwrap\s+(\w+)\s*(\()?/.exec(masked(text)) ?? [];
  if (!word) return COUNT;
  if (isConversion) return word === 'bytes' ? MEASURES.bytes : MEASURES.seconds;
  return measureOf(unitOfEnding(word) ?? 'number');
}

const isNear = (a: number, b: number): boolean => Math.abs(a / b - 1) < 1e-9;
const hasPowersOf = (a: Measure, b: Measure): boolean =>
  a.seconds === b.seconds && a.bytes === b.bytes && a.other === b.other;

/** Returns the measure of values that are added, or that stand beside each other in one answer. */
function common(a: Value, b: Value): Value {
  if (typeof a === 'number' || typeof b === 'number') return typeof a === 'number' ? b : a;
  return hasPowersOf(a, b) && isNear(a.scale, b.scale) ? a : UNKNOWN;
}

/** Multiplies if `power` is 1, and divides if it is -1. */
function product(a: Value, b: Value, power: 1 | -1): Value {
  if (typeof a === 'number' && typeof b === 'number') return a * b ** power;
  if (a === 0 || b === 0) return 0;
  const measured = (value: Value) => (typeof value === 'number' ? { ...COUNT, scale: 1 / Math.abs(value) } : value);
  const [left, right] = [measured(a), measured(b)];
  return {
    seconds: left.seconds + power * right.seconds,
    bytes: left.bytes + power * right.bytes,
    other: left.other + power * right.other,
    scale: left.scale * right.scale ** power,
    sort: left.sort ?? right.sort,
  };
}

function difference(a: Value, b: Value): Value {
  if (typeof b === 'number') return typeof a === 'number' ? a - b : a;
  // The rest of a whole, as in `1 - idle`.
  if (typeof a === 'number') return b.sort === 'ratio' && isNear(a * b.scale, 1) ? { ...b, sort: 'share' } : b;
  const time = [a, b].find(({ sort }) => sort === 'timestamp');
  if (!time) return common(a, b);
  // The other side is a time as well, whatever its name.
  return isNear(a.scale, b.scale) ? { ...time, sort: undefined } : UNKNOWN;
}

function quotient(node: Expression, a: Value, b: Value): Value {
  const value = product(a, b, -1);
  if (typeof value === 'number' || typeof a === 'number' || typeof b === 'number' || !hasPowersOf(a, b)) return value;
  const isOneMetric = new Set(selectorsOf(node).map(({ name }) => familyOf(name))).size === 1;
  return { ...value, sort: isOneMetric || a.bytes > 0 ? 'share' : 'ratio' };
}

function ofBinary(node: Expression, [a = UNKNOWN, b = UNKNOWN]: Value[]): Value {
  const { name } = node;
  if (name === '*') return product(a, b, 1);
  if (name === '/') return quotient(node, a, b);
  if (name === '-') return difference(a, b);
  if (typeof a === 'number' && typeof b === 'number') return { '+': a + b, '^': a ** b }[name] ?? UNKNOWN;
  if (name === '+' || name === 'or') return common(a, b);
  if (name === 'bool') return MEASURES.ratio;
  if (['and', 'unless', ...COMPARISONS].includes(name)) return typeof a === 'number' ? b : a;
  return UNKNOWN;
}

const KEEPS_UNIT =
  /^((avg|min|max|first|last|quantile)(_over_time)?|(approx_)?(top|bottom|limit)k|sort\w*|abs|sign|ceil|floor|round|clamp\w*|label_\w+|predict_linear|scalar|vector|histogram_sum)$/;
/** Functions that keep the unit, but whose answer is no time of day. */
const ADDS_UP = /^((sum|stddev|mad)(_over_time)?|increase|i?delta)$/;
const COUNTS = /^((count|absent|present)(_over_time)?|count_values|group|changes|resets)$/;

type OfSelector = (selector: Expression) => Measure;

const ofBounds = (node: Expression | undefined, read: OfSelector): Value =>
  selectorsOf(node)
    .map((selector) => read({ ...selector, name: selector.name.replace(/_bucket$/, '') }))
    .reduce<Value>(common, 0);

function ofCall(node: Expression, read: OfSelector): Value {
  const { name, args } = node;
  if (/^histogram_(quantile|avg|stddev)$/.test(name)) return ofBounds(args.at(-1), read);
  if (name === 'histogram_fraction') return MEASURES.share;
  if (name === 'time' || name === 'timestamp') return MEASURES.timestamp;
  if (name === 'bytes_over_time') return MEASURES.bytes;
  if (name === 'bytes_rate') return MEASURES.byteRate;
  if (COUNTS.test(name)) return COUNT;
  const values = args.map((arg) => evaluated(arg, name === 'histogram_count' ? () => COUNT : read));
  const inner = values.find((value) => typeof value !== 'number') ?? values[0] ?? UNKNOWN;
  if (name === 'histogram_count' || KEEPS_UNIT.test(name)) return inner;
  if (typeof inner === 'number') return UNKNOWN;
  if (/^(i?rate|rate_counter|deriv)$/.test(name)) return perSecond(inner);
  if (inner.sort === 'timestamp') return /delta|increase/.test(name) ? { ...inner, sort: undefined } : UNKNOWN;
  return ADDS_UP.test(name) ? inner : UNKNOWN;
}

function evaluated(node: Expression, read: OfSelector): Value {
  if (node.kind === 'selector') return read(node);
  if (node.kind === 'call') return ofCall(node, read);
  if (node.kind !== 'binary') return Number(node.text);
  const sides = node.args.map((arg) => evaluated(arg, read));
  return ofBinary(node, sides);
}

function unitOf(value: Value): Unit {
  if (typeof value === 'number') return 'number';
  const isPlain = hasPowersOf(value, COUNT);
  // A factor of 100 makes a percentage, even if the names do not say what was divided.
  if ((isPlain || value.other !== 0) && isNear(value.scale, 0.01)) return 'percent';
  if (hasPowersOf(value, perSecond(UNKNOWN))) return unitOf({ ...value, other: 0 });
  const fits = (unit: Unit) => {
    const known = measureOf(unit);
    const isSort = isPlain ? known.sort === value.sort : (known.sort === 'timestamp') === (value.sort === 'timestamp');
    return isSort && hasPowersOf(known, value) && isNear(known.scale, value.scale);
  };
  return (Object.keys(UNITS) as Unit[]).find(fits) ?? 'number';
}

/** Returns the unit of the observations in a query's histograms. */
export const unitOfBounds = (query: string, metadata: Metadata = {}): Unit =>
  unitOf(ofBounds(parsed(query, 'metrics'), (selector) => ofSelector(selector, metadata)));

/** The metadata gives the units of metrics whose names have none. */
export function unitOfQuery(signal: Signal, query: string, metadata: Metadata = {}): Unit {
  const root = parsed(query, signal);
  const read: OfSelector = signal === 'logs' ? ofLines : (selector) => ofSelector(selector, metadata);
  return root ? unitOf(evaluated(root, read)) : 'number';
}

export const unitOfPromql = (query: string): Unit => unitOfQuery('metrics', query);
export const unitOfLogql = (query: string): Unit => unitOfQuery('logs', query);
