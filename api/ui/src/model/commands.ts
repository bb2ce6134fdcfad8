// Commands and settings that send first data to this node.
import { quoted, shellWord } from '../core/quote';

export interface Target {
  /** Address of the node, without a slash at its end. */
  base: string;
  tenant: string;
  needsToken: boolean;
}

/** OpenTelemetry's JSON needs no time, so the command works with each shell's `date` and each clock. */
export function curlCommand({ base, tenant, needsToken }: Target): string {
  const resource = '"resource":{"attributes":[{"key":"service.name","value":{"stringValue":"hello"}}]}';
  const logs = '"scopeLogs":[{"logRecords":[{"severityText":"info","body":{"stringValue":"My first line"}}]}]';
  return [
    `curl ${shellWord(`${base}/v1/logs`)}`,
    `-H ${shellWord(`X-Scope-OrgID: ${tenant}`)}`,
    ...(needsToken ? ['-H "Authorization: Bearer $TRINE_TOKEN"'] : []),
    "-H 'Content-Type: application/json'",
    `-d '{"resourceLogs":[{${resource},${logs}}]}'`,
  ].join(' \\\n  ');
}

export function prometheusConfig({ base, tenant, needsToken }: Target): string {
  return [
    'remote_write:',
    `  - url: ${quoted(`${base}/api/v1/write`)}`,
    '    send_exemplars: true',
    '    headers:',
    `      X-Scope-OrgID: ${quoted(tenant)}`,
    ...(needsToken ? ['    authorization:', '      credentials_file: /etc/trine-token'] : []),
  ].join('\n');
}

export function sdkEnvironment({ base, tenant, needsToken }: Target): string {
  const token = needsToken ? '",Authorization=Bearer%20$TRINE_TOKEN"' : '';
  return [
    'export OTEL_SERVICE_NAME=my-service',
    `export OTEL_EXPORTER_OTLP_ENDPOINT=${shellWord(base)}`,
    'export OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf',
    `export OTEL_EXPORTER_OTLP_HEADERS=${shellWord(`X-Scope-OrgID=${tenant}`)}${token}`,
    'export OTEL_EXPORTER_OTLP_METRICS_DEFAULT_HISTOGRAM_AGGREGATION=base2_exponential_bucket_histogram',
  ].join('\n');
}
