// Samples as CSV: one row for each sample, and one column for each label.
import type { Labels } from '../core/quote';

export interface CsvSeries {
  labels: Labels;
  samples: [timeMs: number, value: string][];
}

const NUMBER = /^[+-]((\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?|inf|infinity|nan)$/i;

/** A spreadsheet runs a cell that begins like a formula, unless an apostrophe comes first. Numbers stay numbers. */
export function csvCell(text: string): string {
  const isFormula = /^\s*[=+@-]./s.test(text) && !NUMBER.test(text.trimStart());
  const safe = isFormula ? `'${text}` : text;
  return /[",;\t\r\n]/.test(safe) ? `"${safe.replaceAll('"', '""')}"` : safe;
}

export function csvRows(series: CsvSeries[]): string[] {
  const names = [...new Set(series.flatMap(({ labels }) => Object.keys(labels)))].sort();
  const rows = series.flatMap(({ labels, samples }) => {
    const values = new Map(Object.entries(labels));
    const cells = names.map((name) => csvCell(values.get(name) ?? ''));
    return samples.map(([timeMs, value]) => [new Date(timeMs).toISOString(), ...cells, csvCell(value)].join());
  });
  const heads = names.map((name) => csvCell(['time', 'value'].includes(name) ? `label_${name}` : name));
  return [['time', ...heads, 'value'].join(), ...rows];
}
