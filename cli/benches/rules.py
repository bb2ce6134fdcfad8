#!/usr/bin/env python3
"""Measure the CPU time of kube-prometheus' rules in Trine and in Prometheus.

Each server gets eight minutes of the same series just before its rounds. Only the rules write during the rounds.
The CPU time is that of the whole process.
Both servers run at once, because the speed of a virtual machine can change within a minute.
"""

import argparse
import dataclasses
import json
import pathlib
import re
import struct
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

from kube_series import Cluster
from servers import OPENER, Failed, Process, start_node, start_prometheus
from wire import field, label_fields, snappy, varint

EXAMPLE = "example: rules.py --node ./trine --prometheus ./prometheus kube-prometheus/manifests/*Rule.yaml"
SCRAPES = 32
SCRAPE_S = 15
SAMPLES_PER_REQUEST = 2000


def call(url: str, body: bytes | None = None) -> str:
    headers = {"Content-Type": "application/x-protobuf", "Content-Encoding": "snappy"} if body else {}
    try:
        with OPENER.open(urllib.request.Request(url, body, headers), timeout=60) as answer:
            return str(answer.read(), "utf-8")
    except urllib.error.HTTPError as error:
        raise Failed(f"{url} answers {error.code}: {error.read(2000).decode(errors='replace')}") from error


def write_history(urls: Sequence[str], cluster: Cluster) -> None:
    series = [
        (label_fields(labels), value, rate) for labels, value, rate in sorted(cluster.series, key=lambda one: one[0]["instance"])
    ]
    first_s = int(time.time()) - (SCRAPES - 1) * SCRAPE_S
    for scrape in range(SCRAPES):
        timestamp = b"\x10" + varint((first_s + scrape * SCRAPE_S) * 1000)
        # Values rise unevenly, because even steps are too easy to decode.
        elapsed_s = (scrape + scrape * 7 % 5 / 10) * SCRAPE_S
        for offset in range(0, len(series), SAMPLES_PER_REQUEST):
            message = b"".join(
                field(1, labels + field(2, struct.pack("<Bd", 9, value + rate * elapsed_s) + timestamp))
                for labels, value, rate in series[offset : offset + SAMPLES_PER_REQUEST]
            )
            body = snappy(message)
            for url in urls:
                call(f"{url}/api/v1/write", body)


def rule_file(text: str, interval_s: int) -> str:
    """Unwraps a PrometheusRule, and replaces the intervals of its groups."""
    if "\nspec:\n" in text:
        text = re.sub(r"(?m)^  ", "", text.split("\nspec:\n", 1)[1])
    return re.sub(r"(?m)^([- ]+interval:) .*", rf"\1 {interval_s}s", text)


def total(page: str, name: str) -> float:
    return sum(float(value) for value in re.findall(rf"(?m)^prometheus_rule_{name}(?:{{.*}})? (\S+)$", page))


@dataclasses.dataclass
class Figures:
    rows: dict[str, float]
    # Number of series of each recorded name.
    recorded: dict[str, int]


def measure(process: Process, url: str, config: pathlib.Path, flags: argparse.Namespace) -> Figures:
    config.write_text(f"global:\n  evaluation_interval: {flags.interval_s}s\nrule_files: ['{config.parent}/rules-*.yaml']\n")
    call(f"{url}/-/reload", b"")
    # The first rounds do not count, because groups read the results of other groups.
    time.sleep(3 * flags.interval_s)
    before = call(f"{url}/metrics")
    cpu_before_s = process.cpu_s()
    time.sleep(flags.rounds * flags.interval_s)
    cpu_s = process.cpu_s() - cpu_before_s
    after = call(f"{url}/metrics")
    evaluations, failed, missed = (
        total(after, name) - total(before, name)
        for name in ["evaluations_total", "evaluation_failures_total", "group_iterations_missed_total"]
    )
    if failed or not evaluations:
        raise Failed(f"{process.log.stem}: {failed:.0f} of {evaluations:.0f} evaluations failed")
    rules = [rule for group in json.loads(call(f"{url}/api/v1/rules"))["data"]["groups"] for rule in group["rules"]]
    query = urllib.parse.urlencode({"query": 'count by (__name__) ({__name__=~".+:.+"})'})
    counts = json.loads(call(f"{url}/api/v1/query?{query}"))["data"]["result"]
    recorded = {count["metric"]["__name__"]: int(count["value"][1]) for count in counts}
    rows = {
        "CPU ms a round": 1000 * cpu_s * len(rules) / evaluations,
        "ms of all groups in the last round": 1000 * total(after, "group_last_duration_seconds"),
        "rules": len(rules),
        "missed rounds of groups": missed,
        "recorded series": sum(recorded.values()),
        "alerts": sum(len(rule.get("alerts") or []) for rule in rules),
    }
    return Figures(rows, recorded)


def parse_flags() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog=EXAMPLE)
    parser.add_argument("rules", nargs="+", type=pathlib.Path, metavar="FILE", help="rule file or PrometheusRule")
    parser.add_argument("--node", required=True, metavar="FILE", help="binary of Trine")
    parser.add_argument("--prometheus", required=True, metavar="FILE", help="binary of Prometheus")
    parser.add_argument("--pods", type=int, default=1000, help="number of pods [default: %(default)s]")
    parser.add_argument("--interval-s", type=int, default=5, help="interval of all groups [default: %(default)s]")
    parser.add_argument("--rounds", type=int, default=3, help="number of measured rounds [default: %(default)s]")
    flags = parser.parse_args()
    if min(flags.pods, flags.interval_s, flags.rounds) <= 0:
        parser.error("--pods, --interval-s and --rounds must be above 0")
    if (flags.rounds + 3) * flags.interval_s > 120:
        parser.error("--rounds and three more must fit into 120 s, because the series get no new samples")
    return flags


def main() -> None:
    flags = parse_flags()
    cluster = Cluster(flags.pods)
    with tempfile.TemporaryDirectory(prefix="trine-rules-bench-") as folder:
        work = pathlib.Path(folder)
        for number, path in enumerate(flags.rules):
            (work / f"rules-{number}.yaml").write_text(rule_file(path.read_text(), flags.interval_s))
        configs = [work / "trine.yml", work / "prometheus.yml"]
        for config in configs:
            config.write_text("global: {}\n")
        with (
            start_node(flags.node, work, f'--set=prometheus.config_file="{configs[0]}"') as node,
            start_prometheus(flags.prometheus, configs[1]) as prometheus,
            ThreadPoolExecutor() as threads,
        ):
            processes, urls = [node[0], prometheus[0]], [node[1], prometheus[1]]
            write_history(urls, cluster)
            ours, theirs = threads.map(measure, processes, urls, configs, [flags, flags])
    print(f"{len(cluster.series):,} series\n\n| | Trine | Prometheus | ratio |\n|---|---:|---:|---:|")
    for title, value in ours.rows.items():
        peer = theirs.rows[title]
        print(f"| {title} | {value:,.0f} | {peer:,.0f} | {f'{value / peer:.2f}' if peer else ''} |")
    if names := {name for name, _ in ours.recorded.items() ^ theirs.recorded.items()}:
        raise Failed(f"the servers recorded different numbers of series for {', '.join(sorted(names))}")


if __name__ == "__main__":
    try:
        main()
    except (Failed, OSError) as error:
        sys.exit(f"error: {error}")
