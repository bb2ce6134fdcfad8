#!/usr/bin/env python3
"""Measure Trine's agent against one node. With --peer, also another agent that reads Promtail's configuration.

The script starts the node and the agents on loopback, and gives each agent only `-config.file=FILE`.
docs/benchmarks/agent.md has the method.
"""

import argparse
import contextlib
import dataclasses
import datetime
import json
import math
import pathlib
import random
import shlex
import subprocess
import sys
import tempfile
import time
import urllib.parse
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from servers import OPENER, Ended, Failed, Process, free_port, running, start_node

EXAMPLE = 'example: agent.py --node ./trine --agent "./trine agent" --peer ./promtail'
LIMIT = "systemd-run --scope --quiet -p CPUQuota=20% -p MemoryMax=128M -p MemorySwapMax=0"
# Time without a new stored line after which a run fails.
PATIENCE_S = 120
PROBES_PER_SECOND = 20


@dataclasses.dataclass
class Node:
    url: str

    def ask(self, tenant: str, page: str, **parameters: object) -> Any:
        query = urllib.parse.urlencode(parameters | {"nocache": 1})
        request = urllib.request.Request(f"{self.url}/loki/api/v1/{page}?{query}", headers={"X-Scope-OrgID": tenant})
        with OPENER.open(request, timeout=PATIENCE_S) as answer:
            return json.load(answer)["data"]["result"]

    def count(self, tenant: str) -> int:
        """Counts the lines that have passed all three stages."""
        samples = self.ask(tenant, "query", query='sum(count_over_time({job="bench", stream=~".+", level=~".+"}[1d]))')
        return sum(int(sample["value"][1]) for sample in samples)

    def probes(self, tenant: str, start_ns: int) -> set[int]:
        """Returns the times of the probes from `start_ns` on."""
        streams = self.ask(tenant, "query_range", query='{job="bench"}', start=start_ns, end=time.time_ns(), limit=5000)
        return {int(entry[0]) for stream in streams for entry in stream["values"]}


def cri_line(time_ns: int, rng: random.Random) -> str:
    """Returns a line of a JSON logger, as the runtime writes it."""
    second = datetime.datetime.fromtimestamp(time_ns // 10**9, datetime.UTC)
    level = rng.choices(["info", "debug", "warn", "error"], [80, 12, 6, 2])[0]
    return (
        f"{second:%Y-%m-%dT%H:%M:%S}.{time_ns % 10**9:09}Z {'stderr' if level == 'error' else 'stdout'} F "
        f'{{"level":"{level}","msg":"request done","method":"{rng.choice(["GET", "GET", "POST"])}",'
        f'"path":"/api/orders/{rng.randrange(10**6)}","status":{rng.choice([200, 200, 200, 204, 404, 500])},'
        f'"duration_ms":{rng.expovariate(0.02):.2f},"trace_id":"{rng.getrandbits(128):032x}"}}\n'
    )


@dataclasses.dataclass
class Load:
    paths: list[pathlib.Path]
    file_bytes: list[int]
    lines: int

    @classmethod
    def write(cls, folder: pathlib.Path, files: int, megabytes: float) -> "Load":
        """Writes files of equal size. Their lines begin an hour ago, and are 100 µs apart."""
        rng = random.Random(1)
        first_ns = time.time_ns() - 3600 * 10**9
        load = cls([folder / f"shop_app-{number}_{number:08x}/app/0.log" for number in range(files)], [], 0)
        for path in load.paths:
            path.parent.mkdir(parents=True)
            written, lines = 0, 0
            with path.open("w") as file:
                while written < megabytes * 1e6 / files:
                    written += file.write(cri_line(first_ns + lines * 100_000, rng))
                    lines += 1
            load.file_bytes.append(written)
            load.lines += lines
        return load

    def reset(self) -> None:
        """Removes the probes, and reads the files into the page cache, so that each agent finds the same."""
        for path, size in zip(self.paths, self.file_bytes, strict=True):
            with path.open("r+b") as file:
                file.truncate(size)
                while file.read(1 << 20):
                    pass


@dataclasses.dataclass
class Figures:
    megabytes_per_s: float
    cpu_s_per_gigabyte: float
    peak_mib: float
    idle_percent: float
    delay_p99_ms: float
    # None for an agent that was killed.
    limited_megabytes_per_s: float | None = None


@dataclasses.dataclass
class Bench:
    node: Node
    load: Load
    work: pathlib.Path
    flags: argparse.Namespace

    def measure(self, name: str, command: list[str]) -> Figures:
        with self.agent(name, command) as (process, began):
            rate = self.drain(name, process, began)
            cpu_s = process.cpu_s() / (sum(self.load.file_bytes) / 1e9)
            peak_mib = process.peak_mib()
            figures = Figures(rate, cpu_s, peak_mib, self.idle_percent(process), self.delay_p99_ms(name, process))
        with self.agent(f"{name}-limited", shlex.split(self.flags.limit) + command) as (process, began):
            try:
                figures.limited_megabytes_per_s = self.drain(f"{name}-limited", process, began)
            except Ended:
                if process.popen.returncode != -9:
                    raise
        return figures

    @contextlib.contextmanager
    def agent(self, tenant: str, command: list[str]) -> Iterator[tuple[Process, float]]:
        """Starts an agent without positions. Yields it with the time of its start."""
        print(f"measuring {tenant}", file=sys.stderr)
        self.load.reset()
        folder = self.work / tenant
        folder.mkdir()
        server = {"http_listen_address": "127.0.0.1", "http_listen_port": free_port()}
        server |= {"grpc_listen_address": "127.0.0.1", "grpc_listen_port": free_port()}
        stages = [{"cri": {}}, {"json": {"expressions": {"level": "level"}}}, {"labels": {"level": None}}]
        target = {"targets": ["localhost"], "labels": {"job": "bench", "__path__": f"{self.work}/pods/*/*/*.log"}}
        config = {
            "server": server,
            "positions": {"filename": str(folder / "positions.yaml")},
            "clients": [{"url": f"{self.node.url}/loki/api/v1/push", "tenant_id": tenant}],
            "scrape_configs": [{"job_name": "bench", "static_configs": [target], "pipeline_stages": stages}],
        }
        (folder / "config.yaml").write_text(json.dumps(config, indent=2))
        began = time.monotonic()
        with running([*command, f"-config.file={folder / 'config.yaml'}"], self.work / f"{tenant}.log") as process:
            yield process, began

    def drain(self, tenant: str, process: Process, began: float) -> float:
        """Waits until the node has all lines. Returns the MB of files a second."""
        stored, advanced = 0, time.monotonic()
        while stored < self.load.lines:
            # The pause bounds both the error of the time and the node's work for the counts.
            time.sleep(max(0.05, (time.monotonic() - began) / 100))
            process.check()
            if (count := self.node.count(tenant)) > stored:
                stored, advanced = count, time.monotonic()
            elif time.monotonic() - advanced > PATIENCE_S:
                break
        if stored != self.load.lines:
            raise Failed(f"{tenant} has stored {stored} of {self.load.lines} lines:\n{process.log.read_text()[-2000:]}")
        return sum(self.load.file_bytes) / 1e6 / (advanced - began)

    def idle_percent(self, process: Process) -> float:
        # The work that follows a load, such as the return of memory, is no idle time.
        time.sleep(self.flags.seconds / 4)
        before, began = process.cpu_s(), time.monotonic()
        time.sleep(self.flags.seconds)
        return 100 * (process.cpu_s() - before) / (time.monotonic() - began)

    def delay_p99_ms(self, tenant: str, process: Process) -> float:
        written: list[int] = []
        delays_ns: dict[int, int] = {}
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(self.write_probes, written.append)
            while not writer.done() or len(delays_ns) < len(written):
                time.sleep(0.005)
                process.check()
                if waiting := [time_ns for time_ns in written if time_ns not in delays_ns]:
                    if time.time_ns() - waiting[0] > PATIENCE_S * 10**9:
                        raise Failed(f"a line of {tenant} is not stored after {PATIENCE_S} s")
                    found = self.node.probes(tenant, waiting[0]).intersection(waiting)
                    delays_ns |= {time_ns: time.time_ns() - time_ns for time_ns in found}
            writer.result()
        return sorted(delays_ns.values())[math.ceil(len(delays_ns) * 0.99) - 1] / 1e6

    def write_probes(self, report: Callable[[int], None]) -> None:
        """Appends lines to random files at random moments, so that no timer of an agent is in step with them."""
        rng = random.Random(2)
        for _ in range(math.ceil(self.flags.seconds * PROBES_PER_SECOND)):
            time.sleep(rng.expovariate(PROBES_PER_SECOND))
            with rng.choice(self.load.paths).open("a") as file:
                time_ns = time.time_ns()
                file.write(cri_line(time_ns, rng))
            report(time_ns)


def table(agent: Figures, peer: Figures | None, files: int) -> str:
    def cell(value: float | None) -> str:
        return "killed" if value is None else f"{value:,.0f}" if value >= 100 else f"{value:.3g}"

    titles = ["raw MB/s acknowledged", "CPU s per GB", f"peak RSS in MiB, {files} files"]
    titles += [f"% of a core while {files} files are idle", "ms from line written to line found, p99", "MB/s within the limit"]
    columns = [["", "---", *titles], ["agent", "---:", *map(cell, dataclasses.astuple(agent))]]
    if peer:
        pairs = zip(dataclasses.astuple(agent), dataclasses.astuple(peer), strict=True)
        ratios = [f"{ours / theirs:.2f}x" if ours is not None and theirs else "" for ours, theirs in pairs]
        columns += [["peer", "---:", *map(cell, dataclasses.astuple(peer))], ["agent / peer", "---:", *ratios]]
    return "\n".join(f"| {' | '.join(row)} |" for row in zip(*columns, strict=True))


def parse_flags() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog=EXAMPLE)
    parser.add_argument("--node", required=True, metavar="FILE", help="binary of Trine for the node")
    parser.add_argument("--agent", required=True, metavar="COMMAND", help="command that starts Trine's agent")
    parser.add_argument("--peer", metavar="COMMAND", help="command that starts another agent to compare with")
    parser.add_argument("--megabytes", type=float, default=1000, help="size of all files together [default: %(default)s]")
    parser.add_argument("--files", type=int, default=250, help="number of files [default: %(default)s]")
    parser.add_argument("--seconds", type=float, default=60, help="length of idle time and of probes [default: %(default)s]")
    parser.add_argument("--limit", default=LIMIT, metavar="COMMAND", help="prefix that limits an agent [default: %(default)s]")
    parser.add_argument("--work", metavar="DIR", help="folder on the disk to measure [default: the temporary folder]")
    flags = parser.parse_args()
    if min(flags.megabytes, flags.files, flags.seconds) <= 0:
        parser.error("--megabytes, --files and --seconds must be above 0")
    return flags


def main() -> None:
    flags = parse_flags()
    # A prefix that does not work is named before the run, which takes minutes.
    if subprocess.run([*shlex.split(flags.limit), "true"], stdin=subprocess.DEVNULL).returncode != 0:
        raise Failed(f"`{flags.limit}` cannot start a program; run as root, or name another prefix with --limit")
    with tempfile.TemporaryDirectory(prefix="trine-agent-bench-", dir=flags.work) as folder:
        work = pathlib.Path(folder).resolve()
        load = Load.write(work / "pods", flags.files, flags.megabytes)
        with start_node(flags.node, work) as (_, url):
            bench = Bench(Node(url), load, work, flags)
            agent = bench.measure("agent", shlex.split(flags.agent))
            peer = bench.measure("peer", shlex.split(flags.peer)) if flags.peer else None
    print(f"{sum(load.file_bytes) / 1e6:,.0f} MB in {load.lines:,} lines\n\n{table(agent, peer, flags.files)}")


if __name__ == "__main__":
    try:
        main()
    except (Failed, OSError) as error:
        sys.exit(f"error: {error}")
