"""Processes that the benchmarks start on loopback, with their CPU time and memory."""

import contextlib
import dataclasses
import json
import os
import pathlib
import re
import socket
import subprocess
import time
import urllib.request
from collections.abc import Iterator

START_TIMEOUT_S = 120
IDLE_S = 5
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Failed(Exception):
    """A run has no valid figure."""


class Ended(Failed):
    """A process has ended by itself."""


@dataclasses.dataclass
class Process:
    popen: subprocess.Popen[bytes]
    log: pathlib.Path

    def check(self) -> None:
        if self.popen.poll() is not None:
            raise Ended(f"{self.log.stem} ended with the status {self.popen.returncode}:\n{self.log.read_text()[-2000:]}")

    def cpu_s(self) -> float:
        """Returns the time of all threads, in user and kernel mode."""
        self.check()
        # This is the id of clock_getcpuclockid(3). The ticks of /proc are too coarse for an idle process.
        return time.clock_gettime(~self.popen.pid << 3 | 2)

    def wait_idle(self) -> None:
        """Waits until the process has used less than a tenth of a core for some seconds."""
        before_s = -1.0
        while (now_s := self.cpu_s()) - before_s > IDLE_S / 10:
            before_s = now_s
            time.sleep(IDLE_S)

    def peak_mib(self) -> float:
        self.check()
        [kib] = re.findall(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{self.popen.pid}/status").read_text())
        return int(kib) / 1024


@contextlib.contextmanager
def running(command: list[str], log: pathlib.Path, **variables: str) -> Iterator[Process]:
    with log.open("a") as file:
        popen = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file, env=os.environ | variables)
    try:
        yield Process(popen, log)
    finally:
        popen.kill()
        popen.wait()


def free_port(kind: socket.SocketKind = socket.SOCK_STREAM) -> int:
    with socket.socket(type=kind) as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


def wait_ready(process: Process, url: str, opener: urllib.request.OpenerDirector = OPENER) -> None:
    end = time.monotonic() + START_TIMEOUT_S
    while True:
        process.check()
        try:
            opener.open(url, timeout=START_TIMEOUT_S).close()
            return
        except OSError as error:
            if time.monotonic() > end:
                raise Failed(f"{process.log.stem} is not ready: {error}") from error
            time.sleep(0.1)


def node_commands(binary: str, work: pathlib.Path, count: int) -> dict[int, tuple[list[str], pathlib.Path]]:
    """Returns the command and the log of each node of a cluster, by its HTTP port."""
    peers = [f"127.0.0.1:{free_port(socket.SOCK_DGRAM)}" for _ in range(count)]
    nodes = {}
    for number, gossip in enumerate(peers):
        name, port = f"node{number or ''}", free_port()
        command = [binary, "node", f"--node-name={name}", "--advertise=127.0.0.1", f"--data-dir={work / name}"]
        command += [f"--http=127.0.0.1:{port}", f"--rpc=127.0.0.1:{free_port()}", f"--gossip={gossip}"]
        command += [f"--bootstrap-expect={count}", *(f"--join={peer}" for peer in peers if peer != gossip)]
        command += [f'--set=listen.{api}=""' for api in ["loki", "tempo", "mimir", "otlp_grpc", "otlp_http"]]
        nodes[port] = command, work / f"{name}.log"
    return nodes


@contextlib.contextmanager
def start_cluster(binary: str, work: pathlib.Path, count: int, *flags: str) -> Iterator[dict[int, Process]]:
    """Starts Trine nodes. Yields them by their HTTP ports."""
    with contextlib.ExitStack() as stack:
        commands = node_commands(binary, work, count)
        nodes = {port: stack.enter_context(running([*command, *flags], log)) for port, (command, log) in commands.items()}
        for port, process in nodes.items():
            wait_ready(process, f"http://127.0.0.1:{port}/ready")
        yield nodes


@contextlib.contextmanager
def start_node(binary: str, work: pathlib.Path, *flags: str) -> Iterator[tuple[Process, str]]:
    """Starts a Trine node. Yields it with its URL."""
    with start_cluster(binary, work, 1, *flags) as nodes:
        [(port, process)] = nodes.items()
        yield process, f"http://127.0.0.1:{port}"


@contextlib.contextmanager
def start_prometheus(binary: str, config: pathlib.Path) -> Iterator[tuple[Process, str]]:
    http = f"127.0.0.1:{free_port()}"
    command = [binary, f"--config.file={config}", f"--storage.tsdb.path={config.parent}/prometheus"]
    command += [f"--web.listen-address={http}", "--web.enable-remote-write-receiver", "--web.enable-lifecycle"]
    with running(command, config.parent / "prometheus.log") as process:
        wait_ready(process, f"http://{http}/-/ready")
        yield process, f"http://{http}"


@contextlib.contextmanager
def start_alertmanager(binary: str, work: pathlib.Path, config: dict[str, object]) -> Iterator[str]:
    """Yields the URL."""
    (work / "alertmanager.yml").write_text(json.dumps(config))
    address = f"127.0.0.1:{free_port()}"
    command = [binary, f"--config.file={work}/alertmanager.yml", f"--storage.path={work}/alertmanager"]
    with running([*command, f"--web.listen-address={address}", "--cluster.listen-address="], work / "alerts.log") as process:
        wait_ready(process, f"http://{address}/-/ready")
        yield f"http://{address}"
