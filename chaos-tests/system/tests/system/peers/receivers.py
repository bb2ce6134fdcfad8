"""Sends spans with one client of Jaeger, Zipkin or OpenTelemetry.

Usage: receivers.py CLIENT HOST PORT COUNT

Every span is called `work`, has the kind `server` and the tag `n`, and every third one has failed. The service is
`client-CLIENT`.
"""

import sys
import time
from collections.abc import Callable, Sequence
from typing import Any


def with_opentelemetry(exporter: object, service: str, count: int) -> None:
    from opentelemetry.sdk.resources import Resource
    from opentelemetry.sdk.trace import TracerProvider
    from opentelemetry.sdk.trace.export import BatchSpanProcessor
    from opentelemetry.trace import SpanKind, Status, StatusCode

    provider = TracerProvider(resource=Resource({"service.name": service}))
    provider.add_span_processor(BatchSpanProcessor(exporter, max_export_batch_size=100))
    tracer = provider.get_tracer("receivers", "1.0")
    for n in range(count // 10):
        with tracer.start_as_current_span("work", kind=SpanKind.SERVER, attributes={"n": 10 * n}) as root:
            root.set_status(Status(StatusCode.ERROR, "broken") if 10 * n % 3 == 0 else Status(StatusCode.OK))
            root.add_event("begun", {"how": "well"})
            for child in range(10 * n + 1, 10 * n + 10):
                with tracer.start_as_current_span("work", kind=SpanKind.SERVER, attributes={"n": child}) as span:
                    if child % 3 == 0:
                        span.set_status(Status(StatusCode.ERROR, "broken"))
    # The shutdown drops the spans that a busy machine has not sent within 30 s.
    provider.force_flush(300_000)
    provider.shutdown()


def jaeger_thrift_udp(host: str, port: int, service: str, count: int) -> None:
    from opentelemetry.exporter.jaeger.thrift import JaegerExporter

    exporter = JaegerExporter(agent_host_name=host, agent_port=port, udp_split_oversized_batches=True)
    with_opentelemetry(exporter, service, count)


def jaeger_binary_udp(host: str, port: int, service: str, count: int) -> None:
    from opentelemetry.exporter.jaeger.thrift import JaegerExporter
    from thrift.protocol.TBinaryProtocol import TBinaryProtocol

    exporter = JaegerExporter(agent_host_name=host, agent_port=port, udp_split_oversized_batches=True)
    # The exporter has no option for the binary protocol.
    agent = exporter._agent_client
    agent.client = type(agent.client)(iprot=TBinaryProtocol(agent.buffer))
    with_opentelemetry(Paced(exporter), service, count)


class Paced:
    """Waits after each packet, because the kernel drops a burst that exceeds the buffer of the receiving socket."""

    def __init__(self, exporter: Any) -> None:
        self.exporter = exporter
        self.shutdown = exporter.shutdown

    def export(self, spans: Sequence[Any]) -> Any:
        time.sleep(0.1)
        return self.exporter.export(spans)


def otlp_grpc(host: str, port: int, service: str, count: int) -> None:
    from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter

    with_opentelemetry(OTLPSpanExporter(endpoint=f"{host}:{port}", insecure=True, timeout=60), service, count)


def otlp_protobuf(host: str, port: int, service: str, count: int) -> None:
    from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter

    with_opentelemetry(OTLPSpanExporter(endpoint=f"http://{host}:{port}/v1/traces", timeout=60), service, count)


def otlp_json(host: str, port: int, service: str, count: int) -> None:
    """Sends the SDK's messages in protobuf's JSON, with ids in hex as OTLP wants them."""
    import base64
    import re
    from urllib.request import Request, urlopen

    from google.protobuf.json_format import MessageToJson
    from opentelemetry.exporter.otlp.proto.common.trace_encoder import encode_spans
    from opentelemetry.sdk.trace.export import SpanExporter, SpanExportResult

    class Exporter(SpanExporter):
        def export(self, spans: Sequence[Any]) -> SpanExportResult:
            text = MessageToJson(encode_spans(spans), use_integers_for_enums=True)
            text = re.sub(r'(?<=Id": ")[^"]+', lambda found: base64.b64decode(found[0]).hex(), text)
            request = Request(f"http://{host}:{port}/v1/traces", text.encode(), {"Content-Type": "application/json"})
            urlopen(request, timeout=30).close()
            return SpanExportResult.SUCCESS

    with_opentelemetry(Exporter(), service, count)


def jaeger_thrift_http(host: str, port: int, service: str, count: int) -> None:
    from opentelemetry.exporter.jaeger.thrift import JaegerExporter

    endpoint = f"http://{host}:{port}/api/traces?format=jaeger.thrift"
    with_opentelemetry(JaegerExporter(collector_endpoint=endpoint), service, count)


def jaeger_grpc(host: str, port: int, service: str, count: int) -> None:
    from opentelemetry.exporter.jaeger.proto.grpc import JaegerExporter

    with_opentelemetry(JaegerExporter(collector_endpoint=f"{host}:{port}", insecure=True), service, count)


def zipkin_json(host: str, port: int, service: str, count: int) -> None:
    from opentelemetry.exporter.zipkin.json import ZipkinExporter

    with_opentelemetry(ZipkinExporter(endpoint=f"http://{host}:{port}/api/v2/spans"), service, count)


def zipkin_proto(host: str, port: int, service: str, count: int) -> None:
    from opentelemetry.exporter.zipkin.proto.http import ZipkinExporter

    with_opentelemetry(ZipkinExporter(endpoint=f"http://{host}:{port}/api/v2/spans"), service, count)


def jaeger_client(host: str, port: int, service: str, count: int) -> None:
    from jaeger_client import Config

    agent = {"reporting_host": host, "reporting_port": port}
    # On a busy machine, the default queue of 100 spans overflows, and many small packets fill the socket's buffer.
    reporter = {"reporter_queue_size": 2 * count, "reporter_batch_size": 100}
    config = Config({"sampler": {"type": "const", "param": 1}, "local_agent": agent, **reporter}, service_name=service)
    tracer = config.initialize_tracer()
    for n in range(count // 10):
        with tracer.start_span("work", tags={"span.kind": "server", "n": 10 * n}) as root:
            if 10 * n % 3 == 0:
                root.set_tag("error", True)
            root.log_kv({"event": "begun", "how": "well"})
            for child in range(10 * n + 1, 10 * n + 10):
                with tracer.start_span("work", child_of=root, tags={"span.kind": "server", "n": child}) as span:
                    if child % 3 == 0:
                        span.set_tag("error", True)
        time.sleep(0.01)
    closing = tracer.close()
    while not closing.done():
        time.sleep(0.01)


def py_zipkin(encoding: str) -> Callable[[str, int, str, int], None]:
    def send(host: str, port: int, service: str, count: int) -> None:
        import requests
        from py_zipkin import Encoding
        from py_zipkin.zipkin import zipkin_client_span, zipkin_server_span

        media = {"V1_THRIFT": "application/x-thrift", "V2_PROTO3": "application/x-protobuf"}
        path = "/api/v1/spans" if encoding.startswith("V1") else "/api/v2/spans"
        headers = {"Content-Type": media.get(encoding, "application/json")}

        def transport(body: bytes) -> None:
            requests.post(f"http://{host}:{port}{path}", data=body, headers=headers, timeout=30).raise_for_status()

        shared = {"service_name": service, "span_name": "work"}
        for n in range(count // 10):
            with zipkin_server_span(
                **shared,
                transport_handler=transport,
                sample_rate=100.0,
                encoding=getattr(Encoding, encoding),
                binary_annotations={"n": str(10 * n), **({"error": "true"} if 10 * n % 3 == 0 else {})},
            ) as root:
                root.add_annotation("begun")
                for child in range(10 * n + 1, 10 * n + 10):
                    tags = {"n": str(child), **({"error": "true"} if child % 3 == 0 else {})}
                    with zipkin_client_span(**shared, binary_annotations=tags):
                        pass

    return send


CLIENTS: dict[str, Callable[[str, int, str, int], None]] = {
    "jaeger-thrift-udp": jaeger_thrift_udp,
    "jaeger-binary-udp": jaeger_binary_udp,
    "otlp-grpc": otlp_grpc,
    "otlp-protobuf": otlp_protobuf,
    "otlp-json": otlp_json,
    "jaeger-thrift-http": jaeger_thrift_http,
    "jaeger-grpc": jaeger_grpc,
    "zipkin-json": zipkin_json,
    "zipkin-proto": zipkin_proto,
    "jaeger-client": jaeger_client,
    "py-zipkin-v1-json": py_zipkin("V1_JSON"),
    "py-zipkin-v1-thrift": py_zipkin("V1_THRIFT"),
    "py-zipkin-v2-json": py_zipkin("V2_JSON"),
    "py-zipkin-v2-proto": py_zipkin("V2_PROTO3"),
}

if __name__ == "__main__":
    client, host, port, count = sys.argv[1:]
    CLIENTS[client](host, int(port), f"client-{client}", int(count))
