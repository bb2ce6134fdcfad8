#!/usr/bin/env python3
"""Measure the CPU time of restricted queries against handwritten matchers, and of writes with a JWT against a token.

One node gets the data of `trine bench`. The two forms of a request take turns, so a slow moment of the machine hits both alike.
"""

import argparse
import base64
import http.client
import http.server
import json
import pathlib
import statistics
import subprocess
import sys
import tempfile
import threading
import time
import urllib.parse
from collections.abc import Callable

from servers import Failed, Process, start_node

EXAMPLE = "example: restricted.py --node ./trine"
LOADS = {"metrics": ["--samples=5000000"], "logs": ["--lines=2000000"], "traces": ["--spans=1000000"]}
# The selector of the restriction, and the same as a part of a query.
VISIBLE = {
    "metrics": ('{instance=~".*[0-2]:9100"}', ', instance=~".*[0-2]:9100"'),
    "logs": ('{app=~"checkout|cart|gateway"}', ', app=~"checkout|cart|gateway"'),
    "traces": ('{service_name="shop"}', ' && resource.service.name = "shop"'),
}
# Each @ stands for the handwritten matcher.
QUERIES = [
    ("metrics", "/api/v1/query_range", "query", 'sum by (mode) (rate(node_cpu_seconds_total{job="node"@}[5m]))'),
    ("metrics", "/api/v1/query_range", "query", 'node_load1{instance="10.20.0.10:9100"@}'),
    ("metrics", "/api/v1/label/pod/values", "match[]", '{job="node"@}'),
    ("logs", "/loki/api/v1/query_range", "query", '{namespace="shop"@}'),
    ("logs", "/loki/api/v1/query_range", "query", '{namespace="shop"@} |= "a zebra ran"'),
    ("logs", "/loki/api/v1/query_range", "query", 'sum by (app) (count_over_time({namespace="shop"@} |= "error" [1m]))'),
    ("traces", "/api/search", "q", "{ status = error@ }"),
    ("traces", "/api/search", "q", "{ span.user.id = 4711@ }"),
    ("traces", "/api/search", "q", "{ kind = server@ } >> { status = error@ }"),
    ("traces", "/api/metrics/query_range", "q", "{ kind = server@ } | rate() by (name)"),
    ("traces", "/api/metrics/query_range", "q", "{ kind = server@ } >> { kind = client@ } | rate()"),
    ("traces", "/api/v2/search/tags", "q", "{ kind = server@ }"),
    ("traces", "/api/v2/search/tag/name/values", "q", "{ kind = server@ }"),
]
TURNS = 9
TURN_S = 0.15


def ask(client: http.client.HTTPConnection, method: str, path: str, headers: dict[str, str], body: object = None) -> str:
    client.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"} | headers)
    reply = client.getresponse()
    text = reply.read().decode()
    if reply.status >= 300:
        raise Failed(f"{path} answered {reply.status}: {text}")
    return text


def compare(node: Process, name: str, *forms: Callable[[], object]) -> None:
    """Prints the median CPU time of each form."""
    spent: list[list[float]] = [[] for _ in forms]
    for _ in range(TURNS):
        for form, times in zip(forms, spent, strict=True):
            before_s, end, count = node.cpu_s(), time.monotonic() + TURN_S, 0
            while count == 0 or time.monotonic() < end:
                form()
                count += 1
            times.append((node.cpu_s() - before_s) * 1000 / count)
    first, second = map(statistics.median, spent)
    print(f"{first:9.2f} ms {second:9.2f} ms {second / first:5.2f}  {name}", flush=True)


def compare_queries(node: Process, client: http.client.HTTPConnection, end_s: int, is_old: bool) -> None:
    for signal, path, parameter, query in QUERIES:
        selector, matcher = VISIBLE[signal]

        def form(text: str, headers: dict[str, str], path: str = path, parameter: str = parameter) -> Callable[[], str]:
            parameters = {parameter: text, "start": end_s - 3600, "end": end_s, "step": 60, "nocache": 1}
            return lambda: ask(client, "GET", f"{path}?{urllib.parse.urlencode(parameters)}", headers)

        policy = {"X-Prom-Label-Policy": f"default:{urllib.parse.quote(selector)}"}
        handwritten = form(query.replace("@", matcher), {})
        restricted = handwritten if is_old else form(query.replace("@", ""), policy)
        if not 0.5 < len(restricted()) / len(handwritten()) < 2:
            raise Failed(f"the two forms of {query} have answers of different sizes")
        compare(node, f"{path} {query.replace('@', '')}", handwritten, restricted)


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def start_issuer(work: pathlib.Path) -> tuple[str, str]:
    """Serves the documents of an issuer until the end of the program. Returns its URL, and a JWT of a pod's size."""

    def openssl(*arguments: str, data: bytes = b"") -> bytes:
        return subprocess.run(["openssl", *arguments], input=data, cwd=work, check=True, capture_output=True).stdout

    openssl("genrsa", "-out", "key.pem", "2048")
    modulus = bytes.fromhex(openssl("rsa", "-in", "key.pem", "-noout", "-modulus").decode().split("=")[1])

    class Documents(http.server.BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.send_response(200)
            self.end_headers()
            keys = [{"kty": "RSA", "n": encoded(modulus), "e": "AQAB"}]
            self.wfile.write(json.dumps({"issuer": url, "jwks_uri": url, "keys": keys}).encode())

        def log_message(self, *_: object) -> None:
            pass

    server = http.server.HTTPServer(("127.0.0.1", 0), Documents)
    url = f"http://127.0.0.1:{server.server_port}"
    threading.Thread(target=server.serve_forever, daemon=True).start()
    claims = {"iss": url, "aud": "trine", "sub": "agent", "exp": int(time.time()) + 3600, "pod": "p" * 400}
    text = ".".join(encoded(json.dumps(part).encode()) for part in [{"alg": "RS256"}, claims])
    return url, f"{text}.{encoded(openssl('dgst', '-sha256', '-sign', 'key.pem', data=text.encode()))}"


def compare_writes(node: Process, client: http.client.HTTPConnection, jwt: str) -> None:
    rights = {"scopes": ["ingest"], "tenants": ["default"]}
    token = json.loads(ask(client, "POST", "/admin/v1/tokens", {}, {"name": "agent"} | rights))["token"]
    ask(client, "PUT", "/admin/v1/grants/agent", {}, {"issuer": "id", "claims": [{"name": "sub", "value": "agent"}]} | rights)
    ask(client, "POST", "/admin/v1/tokens", {}, {"name": "admin", "scopes": ["admin"]})
    ask(client, "PATCH", "/admin/v1/settings", {}, {"settings": {"access.mode": "required"}})

    def push(value: str) -> str:
        stream = {"stream": {"app": "writer"}, "values": [[str(time.time_ns() + n), "a line"] for n in range(10)]}
        return ask(client, "POST", "/loki/api/v1/push", {"Authorization": f"Bearer {value}"}, {"streams": [stream]})

    print("       token          JWT ratio")
    compare(node, "push of 10 lines", lambda: push(token), lambda: push(jwt))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, epilog=EXAMPLE)
    parser.add_argument("--node", required=True, help="the binary of Trine")
    parser.add_argument("--old", action="store_true", help="run the handwritten queries twice, for a release before 0.4.0")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        issuer, jwt = start_issuer(pathlib.Path(folder))
        trust = [f"--set=access.issuers.id.url={issuer}", '--set=access.issuers.id.audiences=["trine"]']
        with start_node(options.node, pathlib.Path(folder), *([] if options.old else trust)) as (node, url):
            end_s = int(time.time()) // 60 * 60 - 300
            for signal, load in LOADS.items():
                command = [options.node, "bench", signal, f"--url={url}", "--queries=0", f"--end-ms={end_s * 1000}", *load]
                subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
            client = http.client.HTTPConnection(url.removeprefix("http://"))
            ask(client, "POST", "/admin/v1/flush", {})
            node.wait_idle()
            client.close()
            print(" handwritten   restricted ratio")
            compare_queries(node, client, end_s, options.old)
            if not options.old:
                compare_writes(node, client, jwt)


if __name__ == "__main__":
    try:
        main()
    except Failed as failure:
        sys.exit(f"error: {failure}")
