// Thresholds as users type them, such as `900 ms` or `90 %`, and their values in the unit of a query.
import { dateTime, digits, inUnit, type Quantity, UNITS, type Unit } from '../core/format';
import { parseDurationMs, parseTimeMs } from '../core/range';

export interface Threshold {
  /** Value in the unit of the query. */
  value: number;
  /** The threshold with its unit, for a sentence. */
  text: string;
  /** Writes another value of the query in the unit that the user has typed. */
  show(value: number): string;
}

type Reading = (Threshold & { fault?: undefined }) | { value?: undefined; fault: string };

const ADVICE: Record<Quantity, string> = {
  number: 'The query has no known unit. Enter the threshold as a plain number, such as 0.5 or 20k.',
  seconds: 'The query gives a duration. Enter a threshold such as 250 ms, 2 s or 5 min.',
  bytes: 'The query gives bytes. Enter a threshold such as 400 MiB or 2 GB.',
  rate: 'The query gives a rate. Enter a threshold such as 5/s or 100/min.',
  byteRate: 'The query gives a data rate. Enter a threshold such as 10 MiB/s or 100 Mbit/s.',
  share: 'The query gives a percentage. Enter a threshold such as 90 %.',
  ratio: 'The query gives a ratio. Enter a threshold such as 0.8 or 80 %.',
  timestamp: 'The query gives a date. Enter one such as 2026-01-31 12:00 UTC, or put “time() -” first to get an age.',
};

const TIMES: [pattern: RegExp, seconds: number][] = [
  [/^(ns|nanoseconds?)$/i, 1e-9],
  [/^([uµμ]s|microseconds?)$/i, 1e-6],
  [/^(ms|msecs?|milliseconds?)$/i, 1e-3],
  [/^(s|secs?|seconds?)$/i, 1],
  [/^(m|[Mm]ins?|[Mm]inutes?)$/, 60],
  [/^(h|hours?)$/i, 3600],
  [/^(d|days?)$/i, 86_400],
  [/^(w|weeks?)$/i, 604_800],
];

/** The functions for suffixes return NaN for one that they do not know. */
const secondsIn = (suffix: string): number => TIMES.find(([pattern]) => pattern.test(suffix))?.[1] ?? Number.NaN;

/** A small `m` is refused, because it means a thousandth to some users and a million to others. */
function multiplier(suffix: string): number {
  const [found, letter = '', binary] = /^(?:([kKMGTP])(i)?)?$/.exec(suffix) ?? [];
  const power = letter ? 'KMGTP'.indexOf(letter.toUpperCase()) + 1 : 0;
  return found === undefined ? Number.NaN : (binary ? 1024 : 1000) ** power;
}

function bytesIn(suffix: string): number {
  const prefix = suffix.replace(/(b|bytes?)$/i, '');
  return multiplier(prefix === suffix ? prefix : prefix.toUpperCase().replace('I', 'i'));
}

function rateIn(suffix: string, amountIn: (suffix: string) => number): number {
  const [, amount = suffix, time = 's'] = /^(.*?)\s*(?:\/|\bper\b|p(?=s$))\s*(\w+)$/.exec(suffix) ?? [];
  return amountIn(amount) / secondsIn(time);
}

const thingsIn = (suffix: string) => multiplier(suffix.replace(/\s*(r|q|req|(request|line|error|span|op)s?)$/, ''));
const trafficIn = (suffix: string) =>
  /b(its?)?$/.test(suffix) ? multiplier(suffix.replace(/b(its?)?$/, '')) / 8 : bytesIn(suffix);
const percentIn = (suffix: string) => (/^(%|percent)$/.test(suffix) ? 0.01 : Number.NaN);

/** Sizes of the suffixes that each quantity takes, in its base unit. */
const SIZES: Record<Quantity, (suffix: string) => number> = {
  number: thingsIn,
  seconds: secondsIn,
  bytes: bytesIn,
  rate: (suffix) => rateIn(suffix, thingsIn),
  byteRate: (suffix) => rateIn(suffix, trafficIn),
  share: percentIn,
  ratio: percentIn,
  timestamp: () => Number.NaN,
};

/** Returns the value in the query of one `suffix`. */
function sizeOf(suffix: string, unit: Unit): number {
  const [quantity, scale] = UNITS[unit];
  // A rate without a time, such as `2k`, has the time of the query.
  const isBare = !suffix || (['perMinute', 'bitRate'].includes(unit) && multiplier(suffix) > 0);
  return isBare ? multiplier(suffix) : SIZES[quantity](suffix) / scale;
}

const joined = (number: string | number, suffix: string): string =>
  `${number}${/^([kKMGTP]i?)?(\/|$)/.test(suffix) ? '' : ' '}${suffix}`;

/** Removes the error that binary fractions add, as in 7 * 0.01. */
const rounded = (value: number): number => Number(value.toPrecision(15));

const dateText = (value: number, unit: Unit) => `${dateTime(value * UNITS[unit][1] * 1000, true)} UTC`;

function readDate(typed: string, unit: Unit): Reading {
  const timeMs = parseTimeMs(typed.replace(/\s*UTC$/, ''), 0);
  if (timeMs === undefined) return { fault: ADVICE.timestamp };
  const value = rounded(timeMs / 1000 / UNITS[unit][1]);
  return { value, text: dateText(value, unit), show: (other) => dateText(other, unit) };
}

/** A number without a suffix is in the unit of the query. A suffix must fit that unit. */
export function readThreshold(input: string, unit: Unit): Reading {
  const [quantity] = UNITS[unit];
  const typed = input.trim();
  if (quantity === 'timestamp' && /^\d{4}-/.test(typed)) return readDate(typed, unit);
  const durationMs = quantity === 'seconds' && /\d[a-z]+\d/.test(typed) ? parseDurationMs(typed) : undefined;
  if (durationMs) return readThreshold(`${durationMs / 1000} s`, unit);

  const [, written = '', suffix = ''] = /^([-+]?[\d.,]+(?:[eE][-+]?\d+)?)\s*(.*)$/.exec(typed) ?? [];
  if (/^[-+]?[1-9]\d{0,2},\d{3}$/.test(written))
    return {
      fault: `“${written}” has two meanings. Enter ${written.replace(',', '')} or ${Number(written.replace(',', '.'))}.`,
    };
  const hasThousands = /^[-+]?\d{1,3}(,\d{3}){2,}$|^[-+]?\d{1,3}(,\d{3})+\.\d+$/.test(written);
  const number = written ? Number(written.replaceAll(',', hasThousands ? '' : '.')) : Number.NaN;
  const size = sizeOf(suffix, unit);
  const value = suffix ? rounded(number * size) : number;
  if (!Number.isFinite(value)) return { fault: ADVICE[quantity] };
  if (suffix) return { value, text: joined(number, suffix), show: (other) => joined(digits(other / size), suffix) };
  // The axis has percentages, so the user hardly means a multiple of the whole.
  if (unit === 'share' && Math.abs(number) > 1)
    return {
      fault: `The query gives 1 for 100 %. Enter “${number} %”, or “${rounded(number * 100)} %” for the value ${number}.`,
    };
  const show = (other: number) => (quantity === 'timestamp' ? dateText(other, unit) : inUnit(other, unit));
  return { value, text: exactText(value, unit), show };
}

const BYTE_SUFFIXES = ['TiB', 'GiB', 'MiB', 'KiB', 'TB', 'GB', 'MB', 'kB', 'B'];
const SUFFIXES: { [quantity in Quantity]?: string[] } = {
  seconds: ['d', 'h', 'min', 's', 'ms', 'µs', 'ns'],
  bytes: BYTE_SUFFIXES,
  rate: ['/s', '/min', '/h'],
  byteRate: [...BYTE_SUFFIXES, 'Gbit', 'Mbit', 'kbit'].map((suffix) => `${suffix}/s`),
  share: ['%'],
};

/** Returns a text that `readThreshold` reads as exactly this value: that of the axis, or else the shortest one. */
export function exactText(value: number, unit: Unit): string {
  const [quantity] = UNITS[unit];
  // `400 MB` reads better than `0.4 GB`.
  const length = (number: string) => number.replace('.', '..').length;
  const others = (SUFFIXES[quantity] ?? [])
    .map((suffix) => ({ suffix, number: String(Number((value / sizeOf(suffix, unit)).toPrecision(12))) }))
    .sort((a, b) => length(a.number) - length(b.number))
    .map(({ number, suffix }) => joined(number, suffix));
  const first = quantity === 'timestamp' ? dateText(value, unit) : inUnit(value, unit);
  // A text without a suffix would lead back here, and it is the last resort anyway.
  const isExact = (text: string) => Number.isNaN(Number(text)) && readThreshold(text, unit).value === value;
  return [first, ...others].find(isExact) ?? String(value);
}
