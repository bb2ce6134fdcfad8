// Samples that the tests send as Prometheus does, with any names, labels and times.
import { until } from './nodes';

export type Labels = Record<string, string>;

export interface Series {
  labels: Labels;
  samples: [timeMs: number, value: number][];
}

const SERIES_PER_REQUEST = 2000;
const LITERAL_BYTES_MAX = 65_536;

function varint(value: number): number[] {
  return value < 128 ? [value] : [128 + (value % 128), ...varint(Math.floor(value / 128))];
}

const field = (number: number, body: Buffer): Buffer =>
  Buffer.concat([Buffer.from([number * 8 + 2, ...varint(body.length)]), body]);

/** Most labels and times recur in many series. Encoding each anew would take longer than the node needs to store it. */
const pieces = new Map<string | number, Buffer>();

function piece(key: string | number, encode: () => Buffer): Buffer {
  const bytes = pieces.get(key) ?? encode();
  pieces.set(key, bytes);
  return bytes;
}

const encodedLabel = ([name, value]: [string, string]): Buffer =>
  piece(`${name}\0${value}`, () =>
    field(1, Buffer.concat([field(1, Buffer.from(name)), field(2, Buffer.from(value))])),
  );

function encoded({ labels, samples }: Series): Buffer {
  const pairs = Object.entries(labels)
    .filter(([, value]) => value)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(encodedLabel);
  // Each sample has 18 bytes, because a time of this century has six as a varint.
  const points = Buffer.alloc(18 * samples.length);
  for (const [index, [timeMs, value]] of samples.entries()) {
    const sample = piece(timeMs, () => Buffer.from([0x12, 16, 0x09, ...Buffer.alloc(8), 0x10, ...varint(timeMs)]));
    points.set(sample, 18 * index);
    points.writeDoubleLE(value, 18 * index + 3);
  }
  return field(1, Buffer.concat([...pairs, points]));
}

/** Snappy's format allows a block that has only literals. */
function snappy(bytes: Buffer): Buffer {
  const parts: Buffer[] = [Buffer.from(varint(bytes.length))];
  for (let offset = 0; offset < bytes.length; offset += LITERAL_BYTES_MAX) {
    const literal = bytes.subarray(offset, offset + LITERAL_BYTES_MAX);
    parts.push(Buffer.from([61 << 2, (literal.length - 1) & 255, (literal.length - 1) >> 8]), literal);
  }
  return Buffer.concat(parts);
}

export async function remoteWrite(node: { url: string }, tenant: string, all: Series[]): Promise<void> {
  const headers = { 'content-type': 'application/x-protobuf', 'content-encoding': 'snappy', 'x-scope-orgid': tenant };
  for (let first = 0; first < all.length; first += SERIES_PER_REQUEST) {
    const body = new Uint8Array(snappy(Buffer.concat(all.slice(first, first + SERIES_PER_REQUEST).map(encoded))));
    await until('remote write to take samples', async () => {
      const response = await fetch(`${node.url}/api/v1/write`, { method: 'POST', headers, body });
      if (!response.ok) throw new Error(await response.text());
      return true;
    });
  }
}

/** Reads a page in Prometheus' text format. */
export function samplesOfPage(page: string): { labels: Labels; value: number }[] {
  return [...page.matchAll(/^(\w+)(?:\{(.*)\})? (\S+)$/gm)].map(([, name = '', text = '', value]) => {
    const pairs = [...text.matchAll(/(\w+)=("(?:[^"\\]|\\.)*")/g)].map(([, label, quoted = '']) => [
      label,
      JSON.parse(quoted),
    ]);
    return { labels: { __name__: name, ...Object.fromEntries(pairs) }, value: Number(value) };
  });
}
