"""A person who opens a team's dashboards, searches its logs and traces, and tails its logs."""

import contextlib
import json
import pathlib
import random
import re
import time
from collections.abc import Callable, Iterator
from functools import partial

from servers import Failed
from team import SERVICES, Team
from tenant import WEBSOCKET, Answer

RANGE_S = 900
SEARCHES = [
    ("LogQL", "/loki/api/v1/query_range", {"query": '{namespace="$namespace"} |~ "(?i)error"', "limit": "1000"}),
    ("LogQL", "/loki/api/v1/query_range", {"query": 'sum by (detected_level) (count_over_time({namespace="$namespace"}[15s]))'}),
    ("LogQL", "/loki/api/v1/label/pod/values", {}),
    ("TraceQL", "/api/search", {"q": '{ resource.service.name = "$service" && status = error }'}),
    ("TraceQL", "/api/metrics/query_range", {"q": '{ resource.service.name = "$service" } | rate() by (name)'}),
]


def panel_queries(document: object) -> Iterator[str]:
    if isinstance(document, dict):
        if document.get("expr"):
            yield document["expr"]
        document = list(document.values())
    if isinstance(document, list):
        for inner in document:
            yield from panel_queries(inner)


def read_dashboards(folder: pathlib.Path) -> list[list[str]]:
    """Returns the queries of each dashboard of Kubernetes and of its hosts."""
    files = [*folder.glob("kubernetes-*.json"), folder / "node-exporter-nodes.json"]
    return [list(panel_queries(json.loads(file.read_text()))) for file in sorted(files) if "windows" not in file.name]


def visit(team: Team, dashboards: list[list[str]]) -> Iterator[tuple[str, Callable[[], Answer]]]:
    """Yields the language and the request of each query of one dashboard, and of the searches."""
    pod = random.choice(team.pods.copy())[0]
    values = pod | {"cluster": "", "instance": pod["node"], "service": random.choice(SERVICES)}

    def filled(query: str) -> str:
        return re.sub(r"\$\{?(\w+)\}?", lambda name: "2m" if name[1].startswith("__") else values.get(name[1], ".*"), query)

    end_s = (int(time.time()) - team.lag_s) // 15 * 15
    times = {"start": str(end_s - RANGE_S), "end": str(end_s), "step": "15s"}
    panels = [("PromQL", "/api/v1/query_range", {"query": query}) for query in random.choice(dashboards)]
    for language, path, parameters in panels + SEARCHES:
        yield language, partial(team.tenant.get, path, **times, **{name: filled(text) for name, text in parameters.items()})


def tail(team: Team, until_s: float) -> int:
    """Follows one namespace until a Unix time, and drops the connection. Returns the number of received lines."""
    lines = 0
    namespace = random.choice(team.pods.copy())[0]["namespace"]
    query = f'{{namespace="{namespace}"}}'
    # The node may be dead, or be killed meanwhile.
    with contextlib.suppress(OSError), team.tenant.unread("/loki/api/v1/tail", WEBSOCKET, query=query) as connection:
        connection.settimeout(10)
        # A node that starts answers 503.
        if (status := connection.recv(12)[9:]) not in (b"101", b"503", b""):
            raise Failed(f"a tail has the status {status.decode()}")
        while time.time() < until_s and (received := connection.recv(1 << 16)):
            lines += received.count(b" trace_id=")
    return lines
