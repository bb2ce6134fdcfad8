"""The requests of one tenant. They go to the nodes by turns, and none is retried."""

import contextlib
import http.client
import itertools
import json
import socket
import ssl
import struct
import time
import urllib.parse
from collections.abc import Iterable
from typing import Any, cast

from servers import Failed
from wire import field, label_fields, snappy, varint

# The status and the body. The status is 0 for a broken connection.
Answer = tuple[int, bytes]
PROTOBUF = {"Content-Type": "application/x-protobuf"}
WEBSOCKET = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "A" * 22 + "=="}


def must(answer: Answer) -> bytes:
    if answer[0] // 100 != 2:
        raise Failed(f"a request has the status {answer[0]}: {answer[1][:300]!r}")
    return answer[1]


def pods(name: str, numbers: Iterable[int]) -> list[bytes]:
    return [
        label_fields({"__name__": name, "pod": f"shop-{n:016x}", "namespace": f"ns-{n % 40}", "node": f"node-{n % 500}"})
        for n in numbers
    ]


class Tenant:
    def __init__(self, name: str, ports: list[int], tls: ssl.SSLContext | None = None, token: str = "") -> None:
        self.name = name
        self.ports = itertools.cycle(ports)
        self.tls = tls
        self.headers = {"X-Scope-OrgID": name} | ({"Authorization": f"Bearer {token}"} if token else {})

    def connection(self) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection("127.0.0.1", next(self.ports), timeout=150, context=self.tls)
        return http.client.HTTPConnection("127.0.0.1", next(self.ports), timeout=150)

    def call(self, path: str, body: bytes | None = None, headers: dict[str, str] | None = None) -> Answer:
        with contextlib.closing(self.connection()) as connection:
            try:
                connection.request("POST" if body else "GET", path, body, self.headers | (headers or {}))
                answer = connection.getresponse()
                return answer.status, answer.read()
            except (OSError, http.client.HTTPException) as error:
                return 0, type(error).__name__.encode()

    def get(self, path: str, **query: Any) -> Answer:
        return self.call(f"{path}?{urllib.parse.urlencode(query)}")

    def result(self, query: str, path: str = "/api/v1/query") -> Any:
        return json.loads(must(self.get(path, query=query)))["data"]["result"]

    def unread(self, path: str, headers: dict[str, str] | None = None, **query: Any) -> socket.socket:
        """Sends a request, and leaves its answer in the socket."""
        connection = self.connection()
        connection.request("GET", f"{path}?{urllib.parse.urlencode(query)}", headers=self.headers | (headers or {}))
        return cast(socket.socket, connection.sock)

    def samples(self, series: Iterable[bytes], ages_s: Iterable[int] = (0,)) -> Answer:
        now_ms = time.time_ns() // 10**6
        points = b"".join(field(2, struct.pack("<BdB", 9, 1 + age, 16) + varint(now_ms - age * 1000)) for age in ages_s)
        body = snappy(b"".join(field(1, labels + points) for labels in series))
        return self.call("/api/v1/write", body, {**PROTOBUF, "Content-Encoding": "snappy"})

    def lines(self, labels: dict[str, str], texts: list[str]) -> Answer:
        values = [(str(ns), text) for ns, text in enumerate(texts, time.time_ns())]
        body = json.dumps({"streams": [{"stream": labels, "values": values}]}).encode()
        return self.call("/loki/api/v1/push", body, {"Content-Type": "application/json"})

    def spans(self, names: Iterable[str]) -> Answer:
        now_ns = time.time_ns()
        rest = field(2, b"the span") + struct.pack("<BQBQ", 0x39, now_ns, 0x41, now_ns + 10**6)
        ids = (field(1, struct.pack("<QQ", now_ns, n)) for n in itertools.count())
        spans = b"".join(field(2, next(ids) + field(5, name.encode()) + rest) for name in names)
        resource = field(1, field(1, b"service.name") + field(2, field(1, b"shop")))
        return self.call("/v1/traces", field(1, field(1, resource) + field(2, spans)), PROTOBUF)

    def yaml(self, path: str, document: Any) -> Answer:
        return self.call(path, json.dumps(document).encode(), {"Content-Type": "application/yaml"})

    def rules(self, name: str, interval_s: int, *rules: dict[str, str]) -> Answer:
        return self.yaml("/config/v1/rules/bench", {"name": name, "interval": f"{interval_s}s", "rules": rules})
