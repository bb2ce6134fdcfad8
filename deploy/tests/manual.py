"""Runs the commands of pages in an empty folder, and compares their output. `.ci/manual` starts it in a network of its own.

usage: manual.py BINARY PAGE…

- `<!-- start -->` stands before a command that keeps running. The page goes on once it has printed its output.
- `<!-- run -->` stands before commands that end. Those between two starts share one shell.
- `<!-- check: FILE… -->` names files of the repository that a step needs.

The output is the next block of the type `text`, unless a heading or another block comes first. Then it must be empty.
`…` stands for any text within a line, and a line with only `…` for any number of lines.
`trine` and `cargo run … --` both run BINARY.
"""

import dataclasses
import itertools
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time

TIMEOUT_S = 180
SEPARATOR = "\x1e"
STEP = re.compile(r"^<!-- (start|run) -->\n```sh\n(.*?)^```\n(?:(?:(?!^```|^#).)*^```text\n(.*?)^```)?", re.M | re.S)
CARGO = """#!/bin/sh
if [ "$1" = run ]; then
  shift
  while [ "$1" = -q ] || [ "$1" = --quiet ] || [ "$1" = --release ] || [ "$1" = --locked ]; do shift; done
  if [ "$1" = -- ]; then shift && exec trine "$@"; fi
fi
echo "error: a page may call Cargo only as: cargo run [-q] [--release] [--locked] -- ARGUMENT…" >&2
exit 2
"""


@dataclasses.dataclass
class Step:
    place: str
    keeps_running: bool
    commands: str
    shown: str

    def shows(self, output: str) -> bool:
        lines = [
            r"(?:.*\n)*" if line == "…" else ".*".join(map(re.escape, line.split("…"))) + r"\n"
            for line in self.shown.splitlines()
        ]
        return re.fullmatch("".join(lines), "".join(line.rstrip() + "\n" for line in output.splitlines())) is not None

    def mismatch(self, output: str) -> SystemExit:
        return SystemExit(f"error: {self.place} shows\n{self.shown or '(nothing)'}\nbut the commands print\n{output[-3000:]}")


def steps_of(page: pathlib.Path) -> list[Step]:
    text = page.read_text()
    for name in " ".join(re.findall(r"^<!-- check: (.*) -->$", text, re.M)).split():
        if not pathlib.Path(name).exists():
            raise SystemExit(f"error: {page} needs {name}, which is not there")
    steps = [
        Step(f"{page}:{len(text[: found.start()].splitlines()) + 1}", found[1] == "start", found[2], found[3] or "")
        for found in STEP.finditer(text)
    ]
    if len(steps) != len(re.findall(r"<!-- (start|run) -->", text)):
        raise SystemExit(f"error: {page} has a marker without a block of the type `sh` behind it")
    return steps


def start(step: Step, folder: pathlib.Path, environment: dict[str, str]) -> subprocess.Popen[bytes]:
    log = folder.with_suffix(f".{step.place.rpartition(':')[2]}.log")
    with log.open("w") as file:
        process = subprocess.Popen(["bash", "-c", f"exec {step.commands}"], cwd=folder, env=environment, stdout=file, stderr=file)
    end = time.monotonic() + TIMEOUT_S
    while not step.shows(output := log.read_text()):
        if process.poll() is not None or time.monotonic() > end:
            raise step.mismatch(output)
        time.sleep(0.1)
    return process


def run(steps: list[Step], folder: pathlib.Path, environment: dict[str, str]) -> None:
    script = "exec 2>&1\n" + "".join(f"{step.commands}printf '{SEPARATOR}'\n" for step in steps)
    shell = ["bash", "-euo", "pipefail", "-c", script]
    done = subprocess.run(shell, cwd=folder, env=environment, capture_output=True, text=True, timeout=TIMEOUT_S)
    *outputs, rest = done.stdout.split(SEPARATOR)
    for step, output in zip(steps, outputs, strict=False):
        if not step.shows(output):
            raise step.mismatch(output)
    if done.returncode != 0:
        raise SystemExit(f"error: {steps[len(outputs)].place} ends with status {done.returncode}:\n{rest[-3000:]}")


def follow(page: pathlib.Path, binary: pathlib.Path) -> None:
    steps = steps_of(page)
    with tempfile.TemporaryDirectory() as name:
        home = pathlib.Path(name)
        (home / "empty").mkdir()
        (home / "trine").symlink_to(binary)
        (home / "cargo").write_text(CARGO)
        (home / "cargo").chmod(0o755)
        environment = {"PATH": f"{home}:{os.environ['PATH']}", "HOME": name, "LANG": "C.UTF-8"}
        started = []
        for keeps_running, group in itertools.groupby(steps, lambda step: step.keeps_running):
            if keeps_running:
                started += [start(step, home / "empty", environment) for step in group]
            else:
                run(list(group), home / "empty", environment)
        for process in started:
            process.send_signal(signal.SIGINT)
            if process.wait(TIMEOUT_S) != 0:
                raise SystemExit(f"error: {page}: Ctrl-C gives the status {process.returncode}")
    print(f"manual: {page}: {len(steps)} steps print what the page shows", flush=True)


if __name__ == "__main__":
    for argument in sys.argv[2:]:
        follow(pathlib.Path(argument), pathlib.Path(sys.argv[1]).resolve())
