#!/usr/bin/env python3
"""Measure the CPU time that 100 drop rules add to the ingest.

Each tenant of one node has one set of rules. The tenants take each request of `trine bench` in turns, so a slow moment of the
machine hits all alike. The rules drop nothing, because a dropped fact saves time. The set `none` shows the error of the method.
"""

import argparse
import contextlib
import http.client
import http.server
import json
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
import threading
import time

from servers import Failed, Process, start_node

EXAMPLE = "example: drop_rules.py --node ./trine --bucket logs"
RULES = "/trine/v1/drop/rules"
PATHS = {"metrics": "/api/v1/write", "logs": "/loki/api/v1/push"}
LOADS = {
    "metrics": ["--samples=3000000", "--samples-per-request=10000", "--interval-s=1"],
    "logs": ["--lines=1000000", "--span-s=300"],
}
# A rule applies by the time of the facts. So the five minutes of a load lie after the start of all rules.
AHEAD_S = 420
# Longer than a tick of the kernel, at which the time of a running thread is counted.
REST_S = 0.012
IDLE_S = 2
APPS = ["gateway", "checkout", "cart", "catalog", "payment", "shipping", "search", "accounts", "mailer", "billing"]
NOUNS = ["heartbeat", "lease", "session", "token", "worker", "index", "queue", "socket", "config", "backup"]
VERBS = ["renewed", "skipped", "expired", "loaded", "idle", "polled", "flushed", "opened", "checked", "synced"]
WORDS = [(noun, verb) for noun in NOUNS for verb in VERBS]
REGEXES = [rf'{{namespace="shop"}} |~ `{noun} {verb} after \d+ms`' for noun, verb in WORDS]
SETS = {
    "metrics": {"matchers": [f'{{__name__=~"{noun}_{verb}_.*", job!="{noun}"}}' for noun, verb in WORDS]},
    "logs": {
        "three-filters": [
            f'{{app="{app}"}} {stage}'
            for app in APPS
            for stage in ["|= `lease renewed`", r"|~ `polled \d+ times`", '| detected_level="trace"']
        ]
        + [f'{{app=~"{noun}-.*", container="{verb}"}}' for noun, verb in WORDS[30:]],
        "ten-filters": [f'{{app="{APPS[at % 10]}"}} |= `{noun} {verb}`' for at, (noun, verb) in enumerate(WORDS)],
        "all-regexes": REGEXES,
        # Each line of an access log has the longest literal of the last rule.
        "near-misses": [*REGEXES[1:], '{namespace="shop"} |= `HTTP/1.1` |= `/livez`'],
        "any-case": [f'{{app="{APPS[at % 10]}"}} |~ `(?i){noun} {verb}`' for at, (noun, verb) in enumerate(WORDS)],
        "short-word": [*REGEXES[1:], '{namespace="shop"} |= `pong`'],
        "parser": [*REGEXES[1:], '{app="checkout"} | json | path="/livez"'],
    },
}


def record(binary: str, signal: str) -> list[bytes]:
    """Returns the bodies that `trine bench` sends."""
    bodies: list[bytes] = []

    class Recorder(http.server.BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Recorder) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        command = [binary, "bench", signal, f"--url=http://127.0.0.1:{server.server_port}", "--connections=1", "--queries=0"]
        subprocess.run(
            [*command, f"--end-ms={int(time.time() + AHEAD_S) * 1000}", *LOADS[signal]], check=True, stdout=subprocess.DEVNULL
        )
        server.shutdown()
    return bodies


def ask(client: http.client.HTTPConnection, path: str, tenant: str, body: bytes | None, kind: str = "json") -> str:
    client.request(
        "GET" if body is None else "POST", path, body, {"X-Scope-OrgID": tenant, "Content-Type": f"application/{kind}"}
    )
    reply = client.getresponse()
    text = reply.read().decode()
    if reply.status >= 300:
        raise Failed(f"{path} answered {reply.status}: {text}")
    return text


def cpu_at_rest_s(node: Process) -> float:
    """Waits for the node's work in the background, so that a seal counts for only one request."""
    while True:
        before_s = node.cpu_s()
        time.sleep(REST_S)
        if (now_s := node.cpu_s()) - before_s < REST_S / 10:
            return now_s


def measure(node: Process, client: http.client.HTTPConnection, binary: str, signal: str) -> dict[str, float]:
    """Returns the added time of each set, in percent of the ingest with its seals."""
    sets = {"base": [], "none": [], **SETS[signal]}
    # A tenant's name decides how its data spreads over the shards, so each run has other names.
    tenants = {name: random.randbytes(4).hex() for name in sets}
    for name, queries in sets.items():
        for number, query in enumerate(queries):
            rule = {"name": f"rule-{number}", "signal": signal, "query": query, "force": True}
            ask(client, RULES, tenants[name], json.dumps(rule).encode())
    bodies = record(binary, signal)
    before_s = cpu_at_rest_s(node)
    time.sleep(IDLE_S)
    idle = (node.cpu_s() - before_s) / IDLE_S
    spent: dict[str, list[float]] = {name: [] for name in sets}
    start_s, started = node.cpu_s(), time.monotonic()
    for body in bodies:
        for name in random.sample(list(sets), len(sets)):
            before_s = node.cpu_s()
            ask(client, PATHS[signal], tenants[name], body, "x-protobuf")
            spent[name].append(cpu_at_rest_s(node) - before_s)
    ask(client, "/admin/v1/flush", tenants["base"], b"")
    total_s = node.cpu_s() - start_s - idle * (time.monotonic() - started)
    for name, tenant in tenants.items():
        if any(listed["dropped"] for listed in json.loads(ask(client, RULES, tenant, None))["rules"]):
            raise Failed(f"the set {name} has dropped data; change its rules")
    # The median leaves out the requests that began a seal.
    base = spent.pop("base")
    added = {
        name: len(bodies) * statistics.median(own - other for own, other in zip(times, base, strict=True))
        for name, times in spent.items()
    }
    ingest_s = (total_s - sum(added.values())) / len(sets)
    print(f"the ingest of one tenant took {ingest_s:.2f} s of CPU time", file=sys.stderr)
    return {name: 100 * seconds / ingest_s for name, seconds in added.items()}


def run(flags: argparse.Namespace) -> dict[str, float]:
    with tempfile.TemporaryDirectory(prefix="trine-drop-bench-") as folder:
        work = pathlib.Path(folder)
        (work / "bucket").mkdir()
        bucket = [f'--set=object_store.url="file://{work}/bucket"'] if flags.bucket else []
        with start_node(flags.node, work, *bucket) as (node, url):
            if flags.bucket:
                subprocess.run([flags.node, "admin", "tier", "enable", f"--url={url}"], check=True, stdout=subprocess.DEVNULL)
            with contextlib.closing(http.client.HTTPConnection(url.removeprefix("http://"), timeout=120)) as client:
                return measure(node, client, flags.node, flags.signal)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog=EXAMPLE)
    parser.add_argument("signal", choices=list(SETS))
    parser.add_argument("--node", required=True, help="the trine binary")
    parser.add_argument("--bucket", action="store_true", help="enable the tier, in a temporary folder")
    parser.add_argument("--runs", type=int, default=5, help="runs, each on a new node (default: 5)")
    flags = parser.parse_args()
    if flags.runs < 1:
        parser.error("--runs must be at least 1")
    runs = [run(flags) for _ in range(flags.runs)]
    print("| rules | added CPU time in %, median | min | max |\n|---|---:|---:|---:|")
    for name in runs[0]:
        shares = [one[name] for one in runs]
        print(f"| {name} | {statistics.median(shares):.1f} | {min(shares):.1f} | {max(shares):.1f} |")


if __name__ == "__main__":
    try:
        main()
    except (Failed, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"error: {error}")
