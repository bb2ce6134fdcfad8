// The spans and lines of a tenant as `trine export` writes them. No aggregating query has a part in these.
import { mkdtempSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Node, scratch, trine } from './nodes';

export interface RawSpan {
  id: string;
  traceId: string;
  parent?: RawSpan;
  name: string;
  service: string;
  pod: string;
  database?: string;
  isServer: boolean;
  startMs: number;
  seconds: number;
  /** Message of a failed span. */
  error?: string;
}

export interface RawLine {
  timeMs: number;
  service: string;
  text: string;
}

/** Returns the values of one field of a protobuf message. A varint stays in its encoded form. */
function repeated(message: Buffer, number: number): Buffer[] {
  const values: Buffer[] = [];
  let offset = 0;
  const varint = (): number => {
    const byte = message.readUint8(offset++);
    return byte < 128 ? byte : byte - 128 + 128 * varint();
  };
  while (offset < message.length) {
    const tag = varint();
    const type = tag & 7;
    const length = type === 2 ? varint() : type === 1 ? 8 : 4;
    const start = offset;
    if (type === 0) varint();
    else offset += length;
    if (tag >> 3 === number) values.push(message.subarray(start, offset));
  }
  return values;
}

const field = (message: Buffer, ...path: number[]): Buffer =>
  path.reduce((outer, number) => repeated(outer, number)[0] ?? Buffer.alloc(0), message);

const texts = (pairs: Buffer[]): Record<string, string> =>
  Object.fromEntries(pairs.map((pair) => [String(field(pair, 1)), String(field(pair, 2, 1))]));

/** Reads a `ResourceSpans`. The numbers are those of OTLP's trace.proto. */
function spansOf(group: Buffer): (RawSpan & { parentId: string })[] {
  const resource = texts(repeated(field(group, 1), 1));
  const spans = repeated(group, 2).flatMap((scope) => repeated(scope, 2));
  return spans.map((span) => {
    const startNs = field(span, 7).readBigUint64LE();
    return {
      id: field(span, 2).toString('hex'),
      traceId: field(span, 1).toString('hex'),
      parentId: field(span, 4).toString('hex'),
      name: String(field(span, 5)),
      service: resource['service.name'] ?? '',
      pod: resource['k8s.pod.name'] ?? '',
      database: texts(repeated(span, 9))['db.system.name'],
      isServer: field(span, 6)[0] === 2,
      startMs: Number(startNs) / 1e6,
      seconds: Number(field(span, 8).readBigUint64LE() - startNs) / 1e9,
      error: field(span, 15, 3)[0] === 2 ? String(field(span, 15, 2)) : undefined,
    };
  });
}

function lineOf(json: string): RawLine {
  const { timestamp, labels, line } = JSON.parse(json);
  return { timeMs: Date.parse(timestamp), service: labels.service_name, text: line };
}

export async function exported(node: Node, tenant: string): Promise<{ spans: RawSpan[]; lines: RawLine[] }> {
  const folder = mkdtempSync(join(scratch, 'export-'));
  for (const signal of ['traces', 'logs'])
    await trine(
      'export',
      `--url=${node.url}`,
      `--tenant=${tenant}`,
      `--signal=${signal}`,
      '--start=-3h',
      `--output=${join(folder, signal)}`,
    );
  const files = readdirSync(join(folder, 'traces')).filter((name) => name.endsWith('.pb'));
  const spans = files.flatMap((name) => repeated(readFileSync(join(folder, 'traces', name)), 1)).flatMap(spansOf);
  const byId = new Map(spans.map((span) => [span.id, span]));
  for (const span of spans) span.parent = byId.get(span.parentId);
  return { spans, lines: readFileSync(join(folder, 'logs'), 'utf8').trim().split('\n').map(lineOf) };
}
