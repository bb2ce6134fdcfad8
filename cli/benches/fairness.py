#!/usr/bin/env python3
"""Measure a small tenant on three nodes, while other tenants fill all shared pools.

The status is 1 if a node ends, or if the small tenant has a failed request or loses a write, a series, an evaluation or an alert.
"""

import argparse
import collections
import contextlib
import http.server
import itertools
import json
import multiprocessing
import pathlib
import re
import sys
import tempfile
import threading
import time
import urllib.request

from busy_tenant import BusyTenant, Client
from servers import Failed, start_alertmanager, start_cluster
from tenant import Answer, Tenant, must, pods

EXAMPLE = "example: fairness.py --node ./trine --alertmanager /usr/bin/prometheus-alertmanager"
INTERVAL_S = 5
# Span metrics are written every 15 s.
SETTLE_S = 35
PROBE = "probe-"


def repeat(clients: list[Client], seconds: float, wait_s: float) -> int:
    """Runs the clients, waits `wait_s` for their last answers, and prints a table. Returns the number of failed requests."""
    end = time.monotonic() + seconds
    seen: dict[str, list[tuple[float, str]]] = {name: [] for name, _, _ in clients}

    def run(client: Client) -> None:
        name, request, pause_s = client
        while (began := time.monotonic()) < end:
            status, body = request()
            reason = re.sub(r"\d+", "N", body[:400].decode(errors="replace").rpartition('"error":"')[2])[:70].strip()
            seen[name].append((time.monotonic() - began, "ok" if 100 < status < 300 else f"{status} {reason}"))
            time.sleep(pause_s)

    threads = [threading.Thread(target=run, args=[client], daemon=True) for client in clients]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(max(0, end + wait_s - time.monotonic()))
    print("\n| request | median ms | p99 ms | max ms | answers |\n|---|---:|---:|---:|---|")
    for name, answers in seen.items():
        ms = sorted(1000 * took_s for took_s, _ in answers) or [float("nan")]
        outcomes = dict(collections.Counter(outcome for _, outcome in list(answers)))
        print(f"| {name} | {ms[len(ms) // 2]:.0f} | {ms[len(ms) * 99 // 100]:.0f} | {ms[-1]:.0f} | {outcomes} |", flush=True)
    return sum(outcome != "ok" for answers in seen.values() for _, outcome in answers)


def start_pager(notified: dict[str, float]) -> dict[str, object]:
    """Notes the time of the first notification of each pod that is down. Returns the configuration of an Alertmanager."""

    class Webhook(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            pod = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["groupLabels"]["pod"]
            notified.setdefault(pod, time.time())
            self.send_response_only(200)
            self.end_headers()

    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Webhook)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    down = {"matchers": ['alertname="Down"'], "receiver": "pager", "group_by": ["pod"], "group_wait": "0s"}
    pager = {"name": "pager", "webhook_configs": [{"url": f"http://127.0.0.1:{server.server_port}"}]}
    return {"route": {"receiver": "none", "group_by": ["alertname"], "routes": [down]}, "receivers": [{"name": "none"}, pager]}


def probe_alertmanager(url: str, seconds: int, sent: dict[str, float]) -> None:
    """Sends alerts straight to the Alertmanager, which tells its own delay apart from Trine's. Notes the time of each."""
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        pod = f"{PROBE}{len(sent)}"
        sent[pod] = time.time()
        body = json.dumps([{"labels": {"alertname": "Down", "pod": pod}}]).encode()
        request = urllib.request.Request(f"{url}/api/v2/alerts", body, {"Content-Type": "application/json"})
        urllib.request.urlopen(request).close()
        time.sleep(2)


def measure(small: Tenant, seconds: int, notified: dict[str, float]) -> bool:
    """Prints the figures of the small tenant. Returns whether it has lost nothing."""
    series, lines, spans = itertools.count(), itertools.count(), itertools.count()
    down_since: list[float] = []

    def go_down() -> Answer:
        answer = small.samples(pods("down", [len(down_since)]))
        down_since.append(time.time())
        return answer

    def total(query: str, path: str = "/api/v1/query") -> int:
        return sum(round(float(one["value"][1])) for one in small.result(query, path))

    clients: list[Client] = [
        ("write of new series", lambda: small.samples(pods("up", [0]) + pods("started", [next(series)])), 0.3),
        ("write of a line", lambda: small.lines({"app": "a"}, [f"line {next(lines)}"]), 0.3),
        ("write of a span", lambda: small.spans([f"GET /page{next(spans) % 20}"]), 1),
        ("write that starts an alert", go_down, 11),
        ("PromQL", lambda: small.get("/api/v1/query", query="up"), 0.3),
        ("LogQL", lambda: small.get("/loki/api/v1/query_range", query='{app="a"}', limit=5), 0.3),
        ("TraceQL", lambda: small.get("/api/search", q="{}", limit=5), 1),
        ("/ready", lambda: small.get("/ready"), 0.3),
    ]
    began_s = time.time()
    failed = repeat(clients, seconds, 150)
    time.sleep(SETTLE_S)
    notified = {pod: at_s for pod, at_s in notified.copy().items() if not pod.startswith(PROBE)}
    times = [at_s for one in small.result("up:sum[1d]") for at_s, _ in one["values"]]
    counts = {
        "new series": (total("count(last_over_time(started[1d]))"), next(series)),
        "lines": (total('count_over_time({app="a"}[1d])', "/loki/api/v1/query"), next(lines)),
        "spans in span metrics": (total("traces_spanmetrics_calls_total"), next(spans)),
        "evaluations": (sum(began_s <= at_s < began_s + seconds for at_s in times), seconds // INTERVAL_S),
        "alerts": (len(notified), len(down_since)),
    }
    print("", *(f"{name}: {found} of {due}" for name, (found, due) in counts.items()), sep="\n")
    delays = [at_s - down_since[int(pod.removeprefix("shop-"), 16)] for pod, at_s in notified.items()]
    print(f"max time from a sample to its notification: {max(delays, default=0):.1f} s, at an interval of {INTERVAL_S} s")
    return not failed and all(found == due for found, due in counts.values())


def parse_flags() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog=EXAMPLE)
    parser.add_argument("--node", required=True, metavar="FILE", help="binary of Trine, or a script that runs it under a limit")
    parser.add_argument("--alertmanager", required=True, metavar="FILE", help="binary of Alertmanager")
    parser.add_argument("--minutes", type=int, default=10, help="length of the load [default: %(default)s]")
    parser.add_argument("--tenants", type=int, default=6, help="number of busy tenants [default: %(default)s]")
    parser.add_argument("--alerts", type=int, default=12_500, help="alerts of each busy tenant [default: %(default)s]")
    return parser.parse_args()


def main() -> None:
    flags = parse_flags()
    notified: dict[str, float] = {}
    with contextlib.ExitStack() as stack:
        work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="trine-fairness-bench-")))
        url = stack.enter_context(start_alertmanager(flags.alertmanager, work, start_pager(notified)))
        settings = ["--memory-bytes=1GiB", f'--set=prometheus.alertmanagers=["{url}"]']
        nodes = stack.enter_context(start_cluster(flags.node, work, 3, *settings))
        small, busy = Tenant("small", list(nodes)), [BusyTenant(f"busy-{n}", list(nodes)) for n in range(flags.tenants)]
        must(small.samples(pods("up", [0])))
        must(small.rules("g", INTERVAL_S, {"record": "up:sum", "expr": "sum(up)"}, {"alert": "Down", "expr": "down > 0"}))
        for number, tenant in enumerate(busy, 1):
            print(f"writing the history of tenant {number} of {len(busy)}", file=sys.stderr)
            tenant.fill()
        clients = [client for tenant in busy for client in tenant.clients(flags.alerts)]
        print(f"the load runs for {flags.minutes} minutes on the ports {list(nodes)}", file=sys.stderr)
        # In a process of their own, the busy clients do not hold the interpreter's lock against the measured ones.
        multiprocessing.get_context("fork").Process(target=repeat, args=(clients, flags.minutes * 60, 0), daemon=True).start()
        probes: dict[str, float] = {}
        threading.Thread(target=probe_alertmanager, args=(url, flags.minutes * 60, probes), daemon=True).start()
        is_whole = measure(small, flags.minutes * 60, notified)
        delay_s = max(notified.get(pod, float("inf")) - sent_s for pod, sent_s in probes.items())
        print(f"max time of the Alertmanager alone: {delay_s:.1f} s")
        print("peak MiB of the nodes:", *(f"{node.peak_mib():.0f}" for node in nodes.values()))
        pages = b"".join(must(small.get("/metrics")) for _ in nodes).decode()
        print("times that each node turned slow:", *re.findall(r"(?m)^trine_node_slow_total (\S+)", pages))
    if not is_whole:
        raise Failed("the small tenant has a failed request or a loss")


if __name__ == "__main__":
    try:
        main()
    except (Failed, OSError) as error:
        sys.exit(f"error: {error}")
