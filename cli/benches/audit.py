"""Compares the cluster's answers about one minute of a team with that team's books."""

import json
import time
from typing import Any

from production import FORWARDED, Production
from servers import Failed
from team import SECRET, Tally, Team, until_answered
from tenant import Tenant

# Metrics that an audit draws, beside those that it always counts.
DRAWN_METRICS = 5
# At this age, a sample has surely left the cluster, so it cannot be forwarded any more.
EXPIRED_S = 20 * 60


class Audit:
    def __init__(self, team: Team, minute: int) -> None:
        self.team, self.book = team, team.books[minute]
        self.start_s = minute * 60 - team.lag_s
        self.end_s = self.start_s + 60
        # The samples, lines and spans that were compared.
        self.facts = 0

    def ask(self, path: str, tenant: Tenant | None = None, **query: object) -> Any:
        return json.loads(until_answered(lambda: (tenant or self.team.tenant).get(path, **query)))

    def compare(self, what: str, found: Tally, *names: str) -> None:
        tallies = [self.book.get(name, Tally()) for name in names]
        sent = Tally(sum(tally.count for tally in tallies), sum(tally.sum for tally in tallies))
        if found != sent:
            # An audit that is late may meet the expiry.
            age_s = time.time() - self.start_s
            raise Failed(
                f"{self.team.tenant.name} has sent {sent} of {what} from {self.start_s} to {self.end_s}, "
                f"but finds {found} when the oldest is {age_s:.0f} s old"
            )
        self.facts += sent.count

    def tally(self, path: str, count: str, total: str, tenant: Tenant | None = None) -> Tally:
        results = (self.ask(path, tenant, query=f"sum({query})", time=self.end_s)["data"]["result"] for query in (count, total))
        return Tally(*(sum(int(float(one["value"][1])) for one in result) for result in results))

    def samples(self, name: str, tenant: Tenant | None = None) -> Tally:
        return self.tally("/api/v1/query", f"count_over_time({name}[1m])", f"sum_over_time({name}[1m])", tenant)

    def stored(self) -> int:
        """Returns the number of compared facts."""
        # The sums of the others are beyond the exact numbers of a float.
        names = [name for name, tally in self.book.items() if " " not in name and "_" in name and abs(tally.sum) < 2**53]
        for name in {SECRET, FORWARDED, *self.team.random.sample(names, min(len(names), DRAWN_METRICS))}:
            self.compare(name, self.samples(name), name)
        numbers = 'sum_over_time({job="pods"} | pattern "n=<n> <_>" | unwrap n [1m])'
        lines = self.tally("/loki/api/v1/query", 'count_over_time({job="pods"}[1m])', numbers)
        self.compare("lines", lines, "lines", "secret lines")
        queries = ("{} | count_over_time()", "{} | sum_over_time(span.n)")
        answers = (self.ask("/api/metrics/query", q=query, start=self.start_s, end=self.end_s) for query in queries)
        spans = Tally(*(sum(round(one.get("value", 0)) for one in answer.get("series", [])) for answer in answers))
        self.compare("spans", spans, "spans", "secret spans")
        return self.facts

    def forwarded(self, receiver: Tenant) -> int:
        """Waits for the samples, because forwarding waits for the rules. Those are minutes late on a busy machine."""
        sent = self.book.get(FORWARDED, Tally())
        while (found := self.samples(FORWARDED, receiver)).count < sent.count and time.time() < self.start_s + EXPIRED_S:
            time.sleep(5)
        self.compare("forwarded samples", found, FORWARDED)
        return self.facts

    def kept(self) -> int:
        """Only the copies may be left, once the originals have expired."""
        times = {"start": self.start_s, "end": self.end_s, "limit": 1000}
        spans = Tally()
        # A search of traces includes the whole last second.
        for trace in self.ask("/api/search", None, q="{}", **times | {"end": self.end_s - 1}).get("traces", []):
            for resource in self.ask(f"/api/v2/traces/{trace['traceID']}")["trace"]["resourceSpans"]:
                for span in (span for scope in resource["scopeSpans"] for span in scope["spans"]):
                    spans.add(int(span["attributes"][0]["value"]["intValue"]))
        self.compare("kept spans", spans, "kept spans")
        lines = Tally()
        for stream in self.ask("/loki/api/v1/query_range", None, query='{job="pods"}', **times)["data"]["result"]:
            for value in stream["values"]:
                lines.add(int(value[1].split()[0].removeprefix("n=")))
        self.compare("kept lines", lines, "kept lines")
        return self.facts

    def delete_secrets(self, production: Production) -> int:
        queries = {
            SECRET: ("metrics", SECRET),
            "secret lines": ("logs", '{job="pods"} |= "password=hunter2"'),
            "secret spans": ("traces", "{ span.password != nil }"),
        }
        flags = [f"--start={self.start_s}", f"--end={self.end_s}", f"--tenant={self.team.tenant.name}", "--force"]
        for name, (signal, query) in queries.items():
            if tally := self.book.pop(name, None):
                production.trine("delete", signal, query, *flags)
                self.facts += tally.count
        return self.facts
