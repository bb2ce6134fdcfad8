// Figures as a page shows them, and their comparison with raw spans.
import assert from 'node:assert/strict';
import type { Locator } from 'playwright-core';
import { until } from './nodes';
import type { RawSpan } from './raw';

const UNITS: Record<string, number> = { '': 1, k: 1e3, '/s': 1, '%': 0.01, s: 1, ms: 1e-3, µs: 1e-6, B: 1, KiB: 1024 };

export function numberOf(text = ''): number {
  const [, digits = '', unit = '?'] = /^([\d.,]+) ?(\S*)$/.exec(text.trim()) ?? [];
  const size = UNITS[unit];
  assert.ok(size, `“${text}” is no figure`);
  return Number(digits.replaceAll(',', '')) * size;
}

/** The default tolerance is that of three digits. */
export function assertNear(text: string | undefined, expected: number, what: string, tolerance = 0.005): void {
  assert.ok(Math.abs(numberOf(text) - expected) <= expected * tolerance, `${what} is ${expected}, not ${text}`);
}

export const failed = (spans: RawSpan[]): RawSpan[] => spans.filter(({ error }) => error !== undefined);
export const errorShare = (spans: RawSpan[]): number => failed(spans).length / spans.length;
export const maxSeconds = (spans: RawSpan[]): number => Math.max(...spans.map(({ seconds }) => seconds));

export function assertP95(text: string | undefined, spans: RawSpan[], what: string): void {
  const sorted = spans.map(({ seconds }) => seconds).sort((a, b) => a - b);
  assertNear(text, sorted[Math.ceil(0.95 * sorted.length) - 1] ?? 0, `the p95 of ${what}`, 0.05);
  assert.ok(numberOf(text) <= maxSeconds(spans), `the p95 of ${what}, ${text}, is above the max`);
}

/** Waits for the answer in a card, and returns the texts of its table. */
export async function cellsOf(place: Locator): Promise<string[][]> {
  await place.locator('tbody, .result .empty').waitFor();
  // biome-ignore lint/performance/useDomNodeTextContent: line breaks of the layout separate the parts of a cell
  const texts = (all: HTMLTableRowElement[]) => all.map((row) => [...row.cells].map((cell) => cell.innerText.trim()));
  return place.locator('tbody tr').evaluateAll(texts);
}

/** Compares a table of names, counts, errors and p95 with the spans of each name. */
export async function assertGroups(place: Locator, expected: Map<string, RawSpan[]>): Promise<void> {
  const found = (await cellsOf(place)).map(([name = '', ...figures]) => [name.split('\n')[0], ...figures]);
  assert.deepEqual(found.map(([name]) => name).sort(), [...expected.keys()].sort());
  for (const [name = '', count, errors, p95] of found) {
    const spans = expected.get(name) ?? [];
    assert.equal(numberOf(count), spans.length, `the count of ${name}`);
    assertNear(errors, errorShare(spans), `the share of errors of ${name}`);
    assertP95(p95, spans, name);
  }
}

/** Compares each point of a sparkline. Its y is 19 for zero and 1 for the max, with one decimal. */
export async function assertSparkline(place: Locator, expected: number[], what: string): Promise<void> {
  const heightsOf = (all: SVGPolylineElement[]) => all.flatMap(({ points }) => [...points].map(({ y }) => 19 - y));
  const heights = await place.locator('.sparkline polyline').evaluateAll(heightsOf);
  const max = Math.max(...expected);
  assert.equal(heights.length, max > 0 ? expected.length : 0, `the count of points in ${what}`);
  const isNear = (height: number, index: number) => Math.abs(height - (18 * (expected[index] ?? 0)) / max) < 0.051;
  assert.ok(heights.every(isNear), `${what} has the heights ${heights} for the values ${expected}`);
}

/** Points at a share of a chart's width, and returns the time and the values in its tip. The page must be in UTC. */
export async function tipAt(place: Locator, share: number): Promise<{ timeMs: number; values: Map<string, string> }> {
  const plot = place.locator('.u-over');
  const { width = 0 } = (await plot.boundingBox()) ?? {};
  const [time, ...rows] = await until('a tip', async () => {
    await plot.hover({ position: { x: share * width, y: 20 } });
    const texts = await place.locator('.tip > div').allInnerTexts();
    return texts.length > 0 ? texts : undefined;
  });
  return {
    timeMs: Date.parse(`${time}Z`),
    values: new Map(rows.map((row) => row.trim().split(/\n+/) as [string, string])),
  };
}
