"""Exports ten spans a second with the SDK's default settings until its standard input ends. The spans are children of one.

Usage: busy_exporter.py grpc|http ENDPOINT TRACE-ID; prints the number of spans
"""

import select
import sys

from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter as Grpc
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter as Http
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor


def main(protocol: str, endpoint: str, trace_id: str) -> None:
    exporter = Grpc(endpoint=endpoint, insecure=True) if protocol == "grpc" else Http(endpoint=f"{endpoint}/v1/traces")
    provider = TracerProvider()
    provider.add_span_processor(BatchSpanProcessor(exporter))
    tracer = provider.get_tracer("busy")
    parent = trace.SpanContext(int(trace_id, 16), 1, True, trace.TraceFlags(1))
    inside = trace.set_span_in_context(trace.NonRecordingSpan(parent))
    count = 0
    while not select.select([sys.stdin], [], [], 0.1)[0]:
        tracer.start_span("work", inside).end()
        count += 1
    provider.shutdown()
    print(count)


main(*sys.argv[1:])
