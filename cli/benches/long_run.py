#!/usr/bin/env python3
"""Run all features at once on three nodes, kill one now and then, and watch the resources of another. Needs root and gnuplot.

The status is 1 if data is lost or doubled, a request fails for good, or a node ends or panics.
From two hours on, each feature must also have worked. Memory, open files, tasks, disk and bucket must stay within 10 %.
"""

import argparse
import collections
import contextlib
import itertools
import pathlib
import queue
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator
from functools import partial

from audit import Audit
from gauges import Gauges, total
from production import BUCKET, FORWARDED_TENANT, LAG_S, LATE_TENANT, Production
from servers import Failed
from team import Team, until_answered
from tenant import Answer, Tenant
from viewer import read_dashboards, tail, visit

EXAMPLE = "example: long_run.py --node ./trine --minio ./minio --data ../shared/data --out long-run"
TENANTS = 10
# With more of them, a slow host runs out of CPU.
TENANTS_WITH_RULES = 2
JUDGED_FROM_MINUTES = 120
WRITE_EVERY_S = 5
GAUGE_EVERY_S = 20
VISIT_EVERY_S = 90
TAIL_S = 100
KILL_EVERY_S = 600
OUTAGE_S = 40
# Minutes from the start of a minute to its audits: fresh, in the bucket, and as kept copies.
FRESH, COLD, KEPT = 1, 10, 18
COUNTERS = {
    "seals as a leader": "trine_store_seals_total",
    "merges": "trine_store_compactions_total",
    "evictions": "trine_tier_evictions_total",
    "evaluations of rules": "prometheus_rule_evaluations_total",
    "alerts sent": "prometheus_notifications_sent_total",
}


class LongRun:
    def __init__(self, production: Production, receiver: Tenant, flags: argparse.Namespace) -> None:
        self.production, self.receiver = production, receiver
        texts = [line for log in sorted(flags.data.glob("loghub/*.log")) for line in log.read_text(errors="replace").splitlines()]
        self.dashboards = read_dashboards(flags.data / "dashboards")
        tenants = [production.add_tenant(f"team-{number}") for number in range(TENANTS)]
        for tenant in tenants[:TENANTS_WITH_RULES]:
            production.trine("rules", "add", *flags.data.glob("kube-prometheus/*Rule.yaml"), "--tenant", tenant.name)
        late = f"--tenant={LATE_TENANT}"
        production.trine("admin", "settings", "set", f"retention.kept={LAG_S + 25 * 60}s", late)
        production.trine("keep", "add", "errors", "--traces={ status = error }", '--with-logs={job="pods"}', "--force", late)
        self.teams = [Team(tenant, flags.pods, texts, LAG_S if tenant.name == LATE_TENANT else 0) for tenant in tenants]
        self.gauges = Gauges(production)
        self.began_s = int(time.time())
        self.end_s: int = self.began_s + flags.minutes * 60
        self.counts: collections.Counter[str] = collections.Counter()
        self.counting = threading.Lock()
        self.failures: queue.Queue[Exception] = queue.Queue()
        self.wrong_answers: list[Failed] = []

    def times(self, offset_s: float, every_s: int) -> Iterator[float]:
        """Yields each time of a schedule once it has come. A slow caller skips none."""
        at_s = self.began_s + offset_s
        while at_s < self.end_s:
            time.sleep(max(0, at_s - time.time()))
            yield at_s
            at_s += every_s

    def count(self, name: str, number: int) -> None:
        with self.counting:
            self.counts[name] += number

    @contextlib.contextmanager
    def failing_later(self) -> Iterator[None]:
        """After a wrong answer the run goes on, so that a person can look for the cause on the live cluster."""
        try:
            yield
        except Failed as error:
            self.wrong_answers.append(error)
            print(f"error: {error}", file=sys.stderr)

    def timed(self, name: str, request: Callable[[], Answer]) -> None:
        began = time.monotonic()
        until_answered(request)
        self.gauges.latencies_ms[name].append(1000 * (time.monotonic() - began))
        self.count(f"requests of {name}", 1)

    def write(self, team: Team, share: float) -> None:
        """Like an agent, a writer that is behind sends larger requests."""
        for _ in self.times(share * WRITE_EVERY_S, WRITE_EVERY_S):
            if seconds := range(team.written_s + 1, int(time.time()) + 1):
                for name, request in team.requests(seconds).items():
                    self.timed(name, request)
                team.written_s = seconds[-1]

    def view(self, team: Team, share: float) -> None:
        for _ in self.times(share * VISIT_EVERY_S, VISIT_EVERY_S):
            for language, request in visit(team, self.dashboards):
                with self.failing_later():
                    self.timed(language, request)

    def follow(self, team: Team, share: float) -> None:
        for at_s in self.times(share * TAIL_S, TAIL_S):
            with self.failing_later():
                self.count("lines in tails", tail(team, min(at_s + TAIL_S, self.end_s)))

    def minutes(self, team: Team, share: float) -> Iterator[int]:
        """Yields each minute once the writes of the one before are acknowledged."""
        for at_s in self.times(share * 60, 60):
            minute = int(at_s) // 60
            # The writer may still retry the last requests of the minute before.
            while team.written_s < minute * 60 - 1:
                time.sleep(0.1)
            yield minute

    def audit(self, team: Team, share: float) -> None:
        for minute in self.minutes(team, share):
            checks = {"facts found fresh": Audit(team, minute - FRESH).stored}
            # Every second minute, it is the turn of one team. The forwarded metric has no secret.
            if minute % (2 * TENANTS) == 2 * self.teams.index(team):
                checks["facts deleted"] = partial(Audit(team, minute - FRESH).delete_secrets, self.production)
            checks["facts found cold"] = Audit(team, minute - COLD).stored
            if team.lag_s:
                checks["spans and lines found kept"] = Audit(team, minute - KEPT).kept
            for name, check in checks.items():
                with self.failing_later():
                    self.count(name, check())

    def audit_receiver(self) -> None:
        """It waits for the samples, and so must not delay the other audits."""
        team = next(team for team in self.teams if team.tenant.name == FORWARDED_TENANT)
        for minute in self.minutes(team, 0):
            with self.failing_later():
                self.count("samples found at the receiver", Audit(team, minute - FRESH).forwarded(self.receiver))
            name = "max s from a minute's end until it is at the receiver"
            self.counts[name] = max(self.counts[name], round(time.time()) - minute * 60)

    def kill(self) -> None:
        for port, _ in zip(itertools.cycle(self.production.ports[1:]), self.times(KILL_EVERY_S / 2, KILL_EVERY_S)):
            ready_s = self.production.kill_and_start(port, OUTAGE_S)
            self.count("kills", 1)
            self.counts["max ms of a restart"] = max(self.counts["max ms of a restart"], round(1000 * ready_s))

    def watch(self) -> None:
        for _ in self.times(GAUGE_EVERY_S, GAUGE_EVERY_S):
            self.production.check()
            row = self.gauges.read()
            shown = ", ".join(f"{row[name]:.0f} {name}" for name in ("machine %", "memory MiB", "disk MiB", "bucket MiB"))
            print(f"minute {row['minute']:.1f} of {(self.end_s - self.began_s) // 60}: {shown}", file=sys.stderr)

    def start(self, job: Callable[..., None], *arguments: object) -> threading.Thread:
        def guarded() -> None:
            try:
                job(*arguments)
            except Exception as error:
                self.failures.put(error)

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def play(self) -> None:
        """Returns at the end of the run, or raises its first failure."""
        threads = [self.start(self.kill), self.start(self.watch), self.start(self.audit_receiver)]
        for job, (number, team) in itertools.product([self.write, self.view, self.follow, self.audit], enumerate(self.teams)):
            threads.append(self.start(job, team, number / TENANTS))
        while any(thread.is_alive() for thread in threads) or not self.failures.empty():
            with contextlib.suppress(queue.Empty):
                raise self.failures.get(timeout=1)

    def check_cluster(self) -> None:
        self.production.check()
        page = self.gauges.page()
        self.counts.update({f"{title}, on the first node": round(total(page, name)) for title, name in COUNTERS.items()})
        print("", *(f"{name}: {count:,}" for name, count in sorted(self.counts.items())), sep="\n")
        print(f"CPU of the machine: {self.gauges.rows[-1]['machine %']:.0f} %")
        for command in (["admin", "ledger", "--verify", "--cold"], ["admin", "scrub"], ["backup", "verify", "--from", BUCKET]):
            print(self.production.trine(*command).strip().splitlines()[-1])
        for _, log in self.production.commands.values():
            if "panicked" in log.read_text():
                raise Failed(f"{log} has a panic")


def parse_flags() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, epilog=EXAMPLE)
    parser.add_argument("--node", required=True, metavar="FILE", help="binary of Trine")
    parser.add_argument("--minio", required=True, metavar="FILE", help="binary of MinIO")
    parser.add_argument("--prometheus", default="prometheus", metavar="FILE", help="its binary [default: %(default)s]")
    parser.add_argument("--alertmanager", default="prometheus-alertmanager", metavar="FILE", help="[default: %(default)s]")
    parser.add_argument(
        "--data", required=True, type=pathlib.Path, metavar="DIR", help="with loghub, dashboards, kube-prometheus"
    )
    parser.add_argument("--out", required=True, type=pathlib.Path, metavar="DIR", help="new folder for data, logs and plots.svg")
    parser.add_argument("--minutes", type=int, default=JUDGED_FROM_MINUTES, help="length of the load [default: %(default)s]")
    parser.add_argument("--pods", type=int, default=10, help="pods of each tenant [default: %(default)s]")
    parser.add_argument("--limit-mib", type=int, default=1024, help="memory limit of each node [default: %(default)s]")
    flags = parser.parse_args()
    if min(flags.minutes, flags.pods, flags.limit_mib) <= 0:
        parser.error("--minutes, --pods and --limit-mib must be above 0")
    return flags


def main() -> None:
    flags = parse_flags()
    flags.out.mkdir(parents=True)
    # The servers end with this process only if it unwinds.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with contextlib.ExitStack() as stack:
        production = Production(stack, flags.out.resolve(), flags.node)
        receiver = production.start(flags.minio, flags.prometheus, flags.alertmanager, flags.limit_mib << 20)
        run = LongRun(production, receiver, flags)
        try:
            run.play()
        finally:
            if len(run.gauges.rows) > 1:
                run.gauges.plot(production.work / "plots.svg")
        unsteady = run.gauges.compare_quarters(flags.minutes)
        run.check_cluster()
    if run.wrong_answers:
        raise Failed(f"{len(run.wrong_answers)} answers were wrong. The first: {run.wrong_answers[0]}")
    if flags.minutes < JUDGED_FROM_MINUTES:
        return
    if idle := [name for name, count in run.counts.items() if not count]:
        raise Failed(f"the run has had no {', no '.join(idle)}")
    if unsteady:
        raise Failed(f"these have changed by more than 10 %: {', '.join(unsteady)}; {flags.out}/gauges.jsonl has their parts")


if __name__ == "__main__":
    try:
        main()
    except (Failed, OSError) as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit("stopped")
