// OpenTelemetry's messages in Tempo's JSON: ids in base64, and no field that has its default value.
import type { Labels } from '../core/quote';

interface WireValue {
  arrayValue?: { values?: WireValue[] };
  kvlistValue?: { values?: WirePair[] };
  stringValue?: string;
  boolValue?: boolean;
  intValue?: string;
  doubleValue?: number | string;
  bytesValue?: string;
}

export interface WirePair {
  key?: string;
  value?: WireValue;
}

export interface WireSpan {
  spanId?: string;
  parentSpanId?: string;
  name?: string;
  kind?: string | number;
  startTimeUnixNano?: string;
  endTimeUnixNano?: string;
  attributes?: WirePair[];
  events?: { timeUnixNano?: string; name?: string; attributes?: WirePair[] }[];
  links?: { traceId?: string; spanId?: string }[];
  status?: { code?: string | number; message?: string };
}

export interface WireTrace {
  resourceSpans?: { resource?: { attributes?: WirePair[] }; scopeSpans?: { spans?: WireSpan[] }[] }[];
}

function textOf(value: WireValue = {}): string {
  if (value.arrayValue) return `[${(value.arrayValue.values ?? []).map(textOf).join(', ')}]`;
  if (value.kvlistValue) return JSON.stringify(attributesOf(value.kvlistValue.values));
  return String(value.stringValue ?? value.intValue ?? value.doubleValue ?? value.boolValue ?? value.bytesValue ?? '');
}

export const attributesOf = (pairs: WirePair[] = []): Labels =>
  Object.fromEntries(pairs.map(({ key, value }) => [key ?? '', textOf(value)]));

export function hexOf(base64 = ''): string {
  let hex = '';
  for (const sign of atob(base64)) hex += sign.charCodeAt(0).toString(16).padStart(2, '0');
  return hex;
}
