// Numbers, times and users' text, as the pages show them.

/** A `ratio` is a quotient that may well be above 1, such as CPU seconds per second. It is shown as a plain number. */
export type Quantity = 'number' | 'bytes' | 'seconds' | 'rate' | 'byteRate' | 'share' | 'ratio' | 'timestamp';

/** Each unit with its quantity, and with its size in the unit of that quantity's name. */
export const UNITS = {
  number: ['number', 1],
  seconds: ['seconds', 1],
  nanoseconds: ['seconds', 1e-9],
  microseconds: ['seconds', 1e-6],
  milliseconds: ['seconds', 1e-3],
  minutes: ['seconds', 60],
  hours: ['seconds', 3600],
  days: ['seconds', 86_400],
  bytes: ['bytes', 1],
  kibibytes: ['bytes', 2 ** 10],
  mebibytes: ['bytes', 2 ** 20],
  gibibytes: ['bytes', 2 ** 30],
  kilobytes: ['bytes', 1e3],
  megabytes: ['bytes', 1e6],
  gigabytes: ['bytes', 1e9],
  rate: ['rate', 1],
  perMinute: ['rate', 1 / 60],
  byteRate: ['byteRate', 1],
  mebibyteRate: ['byteRate', 2 ** 20],
  bitRate: ['byteRate', 1 / 8],
  share: ['share', 1],
  percent: ['share', 0.01],
  ratio: ['ratio', 1],
  timestamp: ['timestamp', 1],
  timestampMs: ['timestamp', 1e-3],
} satisfies Record<string, [Quantity, number]>;
export type Unit = keyof typeof UNITS;

export const isUnit = (text: string): text is Unit => Object.hasOwn(UNITS, text);

export const digits = (value: number): string => String(Number(value.toPrecision(Math.abs(value) >= 1000 ? 4 : 3)));

function scaled(value: number, base: number, suffixes: string[]): string {
  let power = 0;
  while (power < suffixes.length - 1 && Math.abs(value) >= base ** (power + 1)) power += 1;
  return digits(value / base ** power) + suffixes[power];
}

export const count = (value: number): string => value.toLocaleString('en-US');
export const counted = (value: number, noun: string, plural = `${noun}s`): string =>
  `${count(value)} ${value === 1 ? noun : plural}`;
export const bytes = (value: number): string => scaled(value, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB']);

export function seconds(value: number): string {
  const units = [
    [86_400, 'd'],
    [3600, 'h'],
    [60, 'min'],
    [1, 's'],
    [1e-3, 'ms'],
    [1e-6, 'µs'],
  ] as const;
  const [size, name] = units.find(([least]) => Math.abs(value) >= least) ?? [1e-9, value === 0 ? 's' : 'ns'];
  return `${digits(value / size)} ${name}`;
}

/** `utc` applies only to values that are times of day. */
export function inUnit(value: number, unit: Unit, utc = true): string {
  if (!Number.isFinite(value)) return String(value);
  const plain = () => scaled(value, 1000, ['', 'k', 'M', 'G', 'T', 'P']);
  if (unit === 'perMinute') return `${plain()}/min`;
  if (unit === 'bitRate') return `${scaled(value, 1000, [' ', ' k', ' M', ' G', ' T'])}bit/s`;
  const [quantity, size] = UNITS[unit];
  const base = value * size;
  const forms: Record<Quantity, () => string> = {
    number: plain,
    ratio: plain,
    bytes: () => bytes(base),
    seconds: () => seconds(base),
    rate: () => `${plain()}/s`,
    byteRate: () => `${bytes(base)}/s`,
    share: () => `${digits(base * 100)} %`,
    timestamp: () => dateTime(base * 1000, utc),
  };
  return forms[quantity]();
}

/** Returns `2026-01-31 12:00:00.000`, in UTC or in the browser's zone. */
export function preciseTime(timeMs: number, utc: boolean): string {
  const date = new Date(timeMs - (utc ? 0 : new Date(timeMs).getTimezoneOffset() * 60_000));
  return Number.isNaN(date.getTime()) ? 'no time' : date.toISOString().replace('T', ' ').slice(0, -1);
}

export const dateTime = (timeMs: number, utc: boolean): string => preciseTime(timeMs, utc).slice(0, 19);

export function ago(timeMs: number, nowMs: number): string {
  const passedS = Math.round((nowMs - timeMs) / 1000);
  const round = (value: number) => seconds(value).replace(/\.\d+/, '');
  return passedS < -1 ? `in ${round(-passedS)}` : `${round(Math.max(0, passedS))} ago`;
}

/** Replaces characters that would hide or reorder text by their escapes. Tabs and line breaks stay. */
export function visible(text: string): string {
  return text.replace(/(?![\t\n])[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu, (sign) => {
    const code = sign.charCodeAt(0);
    return code < 0x100 ? `\\x${code.toString(16).padStart(2, '0')}` : `\\u${code.toString(16).padStart(4, '0')}`;
  });
}

export const cut = (text: string, lengthMax: number): string =>
  text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;

export const messageOf = (error: unknown): string => (error instanceof Error ? error.message : String(error));
