// Time ranges: their texts in the address, and their times.

/** A range as the address has it, such as `now-30m` to `now`. */
export interface RangeText {
  from: string;
  to: string;
}

export interface Range {
  startMs: number;
  endMs: number;
}

export const RANGE_DEFAULT: RangeText = { from: 'now-30m', to: 'now' };

const UNITS_MS = { y: 31_536_000_000, w: 604_800_000, d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 };
const LENGTH_MS_MAX = 5 * UNITS_MS.y;
/** The year 2100. Tempo's API counts seconds in 32 bits. */
const TIME_MS_MAX = 4_102_444_800_000;
const STEPS_S = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 21_600, 43_200, 86_400];

/** Reads a duration in Prometheus' form, such as `1h30m`. */
export function parseDurationMs(text: string): number | undefined {
  if (!/^(\d+(ms|[ywdhms]))+$/.test(text)) return undefined;
  const parts = [...text.matchAll(/(\d+)(ms|[ywdhms])/g)];
  return parts.reduce((sum, [, count, unit]) => sum + Number(count) * UNITS_MS[unit as keyof typeof UNITS_MS], 0);
}

/** Reads `now`, `now-1h`, Unix seconds or milliseconds, or a date. A date without a zone is in UTC. */
export function parseTimeMs(text: string, nowMs: number): number | undefined {
  if (text === 'now') return nowMs;
  if (text.startsWith('now-')) {
    const agoMs = parseDurationMs(text.slice(4));
    return agoMs === undefined ? undefined : nowMs - agoMs;
  }
  if (/^\d+(\.\d+)?$/.test(text)) return Math.round(Number(text) * (Number(text) < 1e11 ? 1000 : 1));
  const date = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/.exec(text);
  const timeMs = date ? Date.parse(`${date[1]}T${date[2] ?? '00:00'}${date[3] ?? 'Z'}`) : Number.NaN;
  return Number.isNaN(timeMs) ? undefined : timeMs;
}

/** Returns the fault of a range as a sentence that names its parameter. */
export function rangeFault(text: RangeText, nowMs: number, names: RangeText = { from: 'from', to: 'to' }) {
  const startMs = parseTimeMs(text.from, nowMs);
  const endMs = parseTimeMs(text.to, nowMs);
  const noTime = (name: string) =>
    `The parameter “${name}” is not a time. Use now, now-1h, or a date such as 2026-01-31T12:00:00Z.`;
  if (endMs === undefined || endMs > TIME_MS_MAX) return noTime(names.to);
  if (startMs === undefined) return noTime(names.from);
  if (endMs <= startMs) return `The parameter “${names.to}” must be later than “${names.from}”.`;
  if (endMs - startMs > LENGTH_MS_MAX) return `The parameter “${names.from}” makes the range longer than five years.`;
  return startMs < 1000 ? `The parameter “${names.from}” must be after the start of 1970.` : undefined;
}

export const textOf = ({ startMs, endMs }: Range): RangeText => ({
  from: new Date(startMs).toISOString(),
  to: new Date(endMs).toISOString(),
});

/** Returns the times of a range that has no fault. */
export function resolve(text: RangeText, nowMs: number): Range {
  return { startMs: parseTimeMs(text.from, nowMs) ?? nowMs, endMs: parseTimeMs(text.to, nowMs) ?? nowMs };
}

/** Translates the range of Prometheus' page: a length, and an end that may be missing. */
function prometheusRange(length: string, end: string | null, nowMs: number): RangeText {
  if (!end) return { from: `now-${length}`, to: 'now' };
  const endMs = parseTimeMs(end, nowMs);
  const lengthMs = parseDurationMs(length);
  return { from: endMs === undefined || lengthMs === undefined ? '' : String(Math.max(0, endMs - lengthMs)), to: end };
}

/** Reads the range of an address. `text` is missing if the address has none, or one with a fault. */
export function rangeOfAddress(params: URLSearchParams, nowMs: number): { text?: RangeText; fault?: string } {
  const checked = (text: RangeText, names?: RangeText) => {
    const fault = rangeFault(text, nowMs, names);
    return fault ? { fault } : { text };
  };
  const [from, to] = [params.get('from'), params.get('to')];
  if (from) return checked({ from, to: to || 'now' });
  if (to) return checked(prometheusRange('30m', to, nowMs));
  const endName = params.get('g0.end_input') ? 'g0.end_input' : 'g0.moment_input';
  const [length, end] = [params.get('g0.range_input'), params.get(endName)];
  if (!length && !end) return {};
  return checked(prometheusRange(length || '1h', end, nowMs), { from: 'g0.range_input', to: endName });
}

/** Returns a round step that divides the range into at most `points` parts. */
export function stepMsOf({ startMs, endMs }: Range, points: number): number {
  const leastS = (endMs - startMs) / 1000 / points;
  return 1000 * (STEPS_S.find((step) => step >= leastS) ?? Math.ceil(leastS / 86_400) * 86_400);
}

/** Returns the range with a margin on both sides. */
export const widened = ({ startMs, endMs }: Range, marginMs: number): Range => ({
  startMs: Math.floor(startMs - marginMs),
  endMs: Math.ceil(endMs + marginMs),
});

/** Nanoseconds stay text, because a number of JavaScript loses their last digits. */
export const nsOfMs = (timeMs: number): string => `${Math.round(timeMs)}000000`;
export const msOfNs = (timeNs: string): number => Number(timeNs.slice(0, -6) || '0');
export const addNs = (timeNs: string, addedNs: number): string => String(BigInt(timeNs) + BigInt(addedNs));
export const compareNs = (a: string, b: string): number => a.length - b.length || (a < b ? -1 : Number(a > b));
