"""Exports one span over gRPC and one over HTTP. The SDK's variables name the endpoint, the authority and the headers."""

from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter as Grpc
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter as Http
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor

for name, exporter in [("grpc", Grpc()), ("http", Http())]:
    provider = TracerProvider()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    provider.get_tracer("secured").start_span(name).end()
    provider.shutdown()
