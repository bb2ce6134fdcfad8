"""The telemetry of a team whose pods come and go, with a count of all that the cluster has acknowledged."""

import collections
import dataclasses
import json
import random
import struct
import time
from collections.abc import Callable

from kube_series import Cluster, Labels
from servers import Failed
from tenant import PROTOBUF, Answer, Tenant, must
from wire import field, label_fields, snappy, varint

SCRAPE_S = 15
POD_LIFETIME_S = 600
SERVICES = ["frontend", "cart", "checkout", "payment", "database"]
# One in so many traces fails, and as many have a secret. The same holds for their lines.
RARE = 100
# A metric whose series are deleted.
SECRET = "secret_total"
RETRY_FOR_S = 120
# The encoded labels, the name, the first value and the increase a second.
Series = tuple[bytes, str, float, float]


@dataclasses.dataclass
class Tally:
    """Each line and span has a number, and each sample a whole value. With their sum, a doubled one cannot hide a lost one."""

    count: int = 0
    sum: int = 0

    def add(self, number: int) -> None:
        self.count += 1
        self.sum += number


def until_answered(request: Callable[[], Answer]) -> bytes:
    """Retries as an agent does. Each try goes to the next node."""
    end = time.monotonic() + RETRY_FOR_S
    while (answer := request())[0] in (0, 429, 502, 503, 504):
        if time.monotonic() > end:
            raise Failed(f"a request has failed for {RETRY_FOR_S} s, last with the status {answer[0]}: {answer[1][:300]!r}")
        time.sleep(0.1 if answer[0] else 0.01)
    return must(answer)


def text_attribute(number: int, key: str, text: str) -> bytes:
    return field(number, field(1, key.encode()) + field(2, field(1, text.encode())))


def encoded(series: list[tuple[Labels, float, float]]) -> list[Series]:
    return [(label_fields(labels), labels["__name__"], value, rate) for labels, value, rate in series]


class Team:
    """Its timestamps lie `lag_s` behind the clock, and never on a whole second."""

    def __init__(self, tenant: Tenant, pods: int, texts: list[str], lag_s: int) -> None:
        self.tenant, self.texts, self.lag_s = tenant, texts, lag_s
        self.random = random.Random(tenant.name)
        self.cluster = Cluster(pods)
        self.hosts = encoded([one for one in self.cluster.series if not one[0].get("namespace", "").startswith("team-")])
        self.pods: collections.deque[tuple[Labels, list[Series]]] = collections.deque(maxlen=pods)
        self.started_pods = 0
        self.size = pods
        self.began_s = int(time.time())
        # The tallies of each minute, by a metric's name or by a kind of lines or spans.
        self.books: dict[int, dict[str, Tally]] = collections.defaultdict(lambda: collections.defaultdict(Tally))
        # The last second whose requests are all acknowledged.
        self.written_s = self.began_s
        self.replace_pods(self.began_s)

    def replace_pods(self, second: int) -> None:
        while self.started_pods < self.size + self.size * (second - self.began_s) // POD_LIFETIME_S:
            self.cluster.series = []
            self.cluster.pod(self.started_pods)
            info = self.cluster.series[0][0]
            labels = {name: info[name] for name in ("namespace", "pod", "node")}
            self.cluster.add(labels, SECRET)
            self.pods.append((labels, encoded(self.cluster.series)))
            self.started_pods += 1

    def requests(self, seconds: range) -> dict[str, Callable[[], Answer]]:
        """Returns one write for each signal. Each second has a trace for every fifth pod, and two lines for each pod."""
        series, spans = b"", b""
        streams: list[object] = []
        for second in seconds:
            self.replace_pods(second)
            book, at_ns = self.books[second // 60], (second - self.lag_s) * 10**9 + 10**8
            traces = [self.random.getrandbits(128) for _ in range(max(1, self.size // 5))]
            series += self.samples(second, book)
            streams += self.lines(at_ns, traces, book)
            spans += self.spans(at_ns, traces, book)
        samples, lines = snappy(series), json.dumps({"streams": streams}).encode()
        return {
            "metrics": lambda: self.tenant.call("/api/v1/write", samples, {**PROTOBUF, "Content-Encoding": "snappy"}),
            "logs": lambda: self.tenant.call("/loki/api/v1/push", lines, {"Content-Type": "application/json"}),
            "traces": lambda: self.tenant.call("/v1/traces", spans, PROTOBUF),
        }

    def samples(self, second: int, book: dict[str, Tally]) -> bytes:
        turn = second % SCRAPE_S
        first = self.started_pods - len(self.pods)
        due = self.hosts[turn::SCRAPE_S]
        due += [one for number, (_, series) in enumerate(self.pods, first) if number % SCRAPE_S == turn for one in series]
        timestamp = b"\x10" + varint((second - self.lag_s) * 1000 + 100)
        message = []
        for labels, name, first_value, rate in due:
            value = round(first_value + rate * (second - self.began_s + self.random.random()))
            book[name].add(value)
            message.append(field(1, labels + field(2, struct.pack("<Bd", 9, value) + timestamp)))
        return b"".join(message)

    def lines(self, at_ns: int, traces: list[int], book: dict[str, Tally]) -> list[object]:
        streams: list[object] = []
        for labels, _ in self.pods:
            values = []
            for trace in self.random.choices(traces, k=2):
                number, secret = self.random.getrandbits(24), "password=hunter2 " * (trace % RARE == 1)
                book["secret lines" if secret else "lines"].add(number)
                if trace % RARE == 0:
                    book["kept lines"].add(number)
                at_ns += 1000
                values.append((str(at_ns), f"n={number} trace_id={trace:032x} {secret}{self.random.choice(self.texts)}"))
            streams.append({"stream": labels | {"job": "pods"}, "values": values})
        return streams

    def spans(self, at_ns: int, traces: list[int], book: dict[str, Tally]) -> bytes:
        """Each trace is a chain of calls through all services."""
        resources = []
        for depth, service in enumerate(SERVICES):
            spans = []
            for trace in traces:
                number = self.random.getrandbits(24)
                book["secret spans" if trace % RARE == 1 else "spans"].add(number)
                if trace % RARE == 0:
                    book["kept spans"].add(number)
                span = field(1, trace.to_bytes(16, "big")) + field(2, struct.pack("<Q", depth + 1))
                span += field(4, struct.pack("<Q", depth)) if depth else b""
                span += field(5, b"GET /page/%d" % (trace % 7)) + bytes([0x30, 2 + depth % 2])
                span += struct.pack("<BQBQ", 0x39, at_ns + depth * 10**5, 0x41, at_ns + 10**6 + number * (5 - depth))
                span += field(9, field(1, b"n") + field(2, b"\x18" + varint(number)))
                span += text_attribute(9, "password", "hunter2") if trace % RARE == 1 else b""
                spans.append(field(2, span + (field(15, b"\x18\x02") if trace % RARE == 0 else b"")))
            pod = self.random.choice(self.pods)[0]["pod"]
            resource = text_attribute(1, "service.name", service) + text_attribute(1, "k8s.pod.name", pod)
            resources.append(field(1, field(1, resource) + field(2, b"".join(spans))))
        return b"".join(resources)
