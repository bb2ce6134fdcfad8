"""Reads the resources of the node that never restarts, judges their growth, and plots them."""

import collections
import contextlib
import json
import os
import pathlib
import re
import statistics
import time
from collections.abc import Iterator

from production import Production, run
from tenant import must

MIB = 1 << 20
GROWTH_MAX = 1.1
JUDGED = ["memory MiB", "open files", "tasks", "disk MiB", "bucket MiB"]
# The lines of each plot.
PLOTS = [
    ["memory MiB"],
    ["open files", "threads"],
    ["tasks"],
    ["disk MiB", "bucket MiB"],
    ["objects", "files"],
    ["metadata KiB"],
    [f"{signal} p99 ms" for signal in ("metrics", "logs", "traces")],
    [f"{language} p99 ms" for language in ("PromQL", "LogQL", "TraceQL")],
]


def files_in(folder: pathlib.Path) -> Iterator[tuple[pathlib.Path, os.stat_result]]:
    for parent, _, names in os.walk(folder):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                yield pathlib.Path(parent, name), os.stat(f"{parent}/{name}")


def total(page: str, name: str) -> float:
    return sum(float(value) for value in re.findall(rf"(?m)^{name}(?:{{.*}})? (\S+)$", page))


def busy_s() -> float:
    """Returns the CPU time of the whole machine."""
    user, nice, system, _, _, irq, soft_irq = map(int, pathlib.Path("/proc/stat").read_text().split()[1:8])
    return (user + nice + system + irq + soft_irq) / os.sysconf("SC_CLK_TCK")


class Gauges:
    """Each reading is also a line of gauges.jsonl, with the parts of memory, disk and bucket."""

    def __init__(self, production: Production) -> None:
        self.production = production
        self.began, self.began_busy_s = time.monotonic(), busy_s()
        self.rows: list[dict[str, float]] = []
        self.latencies_ms: dict[str, list[float]] = collections.defaultdict(list)

    def page(self) -> str:
        return must(self.production.admin.get("/metrics")).decode()

    def read(self) -> dict[str, float]:
        production, page = self.production, self.page()
        process = f"/proc/{production.nodes[production.ports[0]].popen.pid}"
        row: dict[str, float] = collections.defaultdict(float)
        row["minute"] = (time.monotonic() - self.began) / 60
        row["machine %"] = 100 * (busy_s() - self.began_busy_s) / (row["minute"] * 60 * (os.cpu_count() or 1))
        row["memory MiB"] = total(page, "trine_node_memory_bytes") / MIB
        row["open files"], row["threads"] = len(os.listdir(f"{process}/fd")), len(os.listdir(f"{process}/task"))
        row["tasks"] = total(page, "trine_node_tasks")
        row["metadata KiB"] = len(must(production.admin.get("/admin/v1/metadata/export"))) / 1024
        for share, used in re.findall(r'trine_node_memory_used_bytes{share="(\w+)"} (\S+)', page):
            row[f"memory/{share}"] = float(used) / MIB
        data = production.work / "node"
        for path, status in files_in(data):
            row["files"] += 1
            for name in ("disk MiB", f"disk/{path.relative_to(data).parts[0]}"):
                row[name] += status.st_blocks * 512 / MIB
        for path, status in files_in(production.bucket):
            # MinIO has one such file for each object. The first two folders are the same for all objects.
            folder = path.relative_to(production.bucket).parts[2]
            for name in ("objects", f"objects/{folder}"):
                row[name] += path.name == "xl.meta"
            for name in ("bucket MiB", f"bucket/{folder}"):
                row[name] += status.st_size / MIB
        latencies_ms, self.latencies_ms = self.latencies_ms, collections.defaultdict(list)
        row.update({f"{name} p99 ms": sorted(ms)[len(ms) * 99 // 100] for name, ms in list(latencies_ms.items()) if ms})
        self.rows.append(row)
        with (production.work / "gauges.jsonl").open("a") as file:
            print(json.dumps(row), file=file)
        return row

    def compare_quarters(self, minutes: int) -> list[str]:
        """Prints the means of the second and the last quarter of the run. Returns the judged gauges that differ too much."""
        print("\n| gauge | second quarter | last quarter | ratio |\n|---|---:|---:|---:|")
        unsteady = []
        for name in (name for plot in PLOTS for name in plot):
            second, last = (
                statistics.fmean([row[name] for row in self.rows if name in row and row["minute"] * 4 // minutes == n] or [0])
                for n in (1, 3)
            )
            print(f"| {name} | {second:,.0f} | {last:,.0f} | {last / (second or 1):.2f} |")
            if name in JUDGED and abs(last - second) > second * (GROWTH_MAX - 1):
                unsteady.append(name)
        return unsteady

    def plot(self, picture: pathlib.Path) -> None:
        script = ["set terminal svg size 1000,1000 background 'white'", f"set output '{picture.name}'"]
        script += ["set multiplot layout 4,2", "set yrange [0:]", "set xlabel 'minute'", "set key above", "set grid"]
        for names in PLOTS:
            script.append("plot " + ", ".join(f"'-' with lines title '{name}'" for name in names))
            for name in names:
                script += [*(f"{row['minute']:.2f} {row[name]:.1f}" for row in self.rows if name in row), "e"]
        picture.with_suffix(".gnuplot").write_text("\n".join(script))
        run("env", "--chdir", picture.parent, "gnuplot", picture.with_suffix(".gnuplot"))
