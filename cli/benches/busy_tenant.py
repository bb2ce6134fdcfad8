"""A tenant that fills each shared pool."""

import collections
import itertools
import socket
import time
from collections.abc import Callable

from tenant import WEBSOCKET, Answer, Tenant, must, pods
from wire import label_fields

SCAN = 'sum by (status) (count_over_time({app="shop"} | regexp `(?P<head>.*) path=(?P<path>.*) status=(?P<status>.*) at` [1h]))'
DAY_S = 86400
# Alerts of one rule.
STORM_PODS = 500
# A name, a request, and the seconds between an answer and the next request.
Client = tuple[str, Callable[[], Answer], float]


class BusyTenant(Tenant):
    def fill(self) -> None:
        for first in range(0, 3000, 250):
            must(self.samples(pods("memory_bytes", range(first, first + 250)), range(DAY_S, -1, -240)))
        must(self.samples(pods("restarts", range(STORM_PODS))))
        texts = [f"level=info path=/orders/{n} status={200 + n % 3} at={'Mozilla/5.0 ' * 35}" for n in range(5000)]
        for number in range(40):
            must(self.lines({"app": "shop", "pod": f"p{number}"}, texts))

    def clients(self, alerts: int) -> list[Client]:
        now_s = int(time.time())
        for n in range(alerts // STORM_PODS):
            must(self.rules(f"storm-{n}", 60, {"alert": f"Storm{n}", "expr": "last_over_time(restarts[1h]) > 0"}))
        preview = {"groups": [{"name": "g", "rules": [{"alert": "High", "expr": "memory_bytes > 0", "for": "5m"}]}]}
        graph = {"query": "memory_bytes", "start": now_s - DAY_S // 4, "end": now_s, "step": 45}
        ids, steps = itertools.count(), range(2000)
        request = label_fields({"__name__": "requests_total", "job": "shop", "request_id": "0" * 32})[:-32]
        return [
            ("previews", lambda: self.yaml(f"/trine/v1/backtest?start_unix_ms={(now_s - DAY_S) * 1000}", preview), 2),
            ("federation", lambda: self.get("/federate", **{"match[]": "requests_total"}), 30),
            ("stalled tails", stalled(10, lambda: self.unread("/loki/api/v1/tail", WEBSOCKET, query='{app="burst"}')), 5),
            ("lines for the tails", lambda: self.lines({"app": "burst"}, ["at Cart.add(Cart.java:12) " * 80] * 500), 3),
            ("series with ids", lambda: self.samples(b"%s%032x" % (request, next(ids)) for _ in steps), 1),
            *[("scans", lambda: self.get("/loki/api/v1/query", query=SCAN, nocache=1), 1)] * 3,
            ("unread graphs", stalled(12, lambda: self.unread("/api/v1/query_range", None, **graph)), 5),
            ("spans with ids", lambda: self.spans(f"GET /orders/{next(ids)}" for _ in steps), 10),
        ]


def stalled(count: int, connect: Callable[[], socket.socket]) -> Callable[[], Answer]:
    """Returns a request that reads only its status. The latest `count` connections stay open."""
    held: collections.deque[socket.socket] = collections.deque()

    def request() -> Answer:
        if len(held) == count:
            held.popleft().close()
        try:
            held.append(connect())
            status = int(held[-1].recv(12)[9:] or 0)
            return status, held[-1].recv(2000).partition(b"\r\n\r\n")[2] if status >= 400 else b""
        except OSError as error:
            return 0, type(error).__name__.encode()

    return request
