"""Runs the commands of one page in an empty folder, and compares their output. `.ci/manual` starts it in namespaces of its own.

usage: manual.py [--record] [--timeout SECONDS] BINARY PAGE

These markers stand on the line before a block of the type `sh`:

- `<!-- start -->`: one command that keeps running. The page goes on once the command has printed its output.
- `<!-- run -->`: commands that succeed. All steps of a page share one shell, except for the started commands.
- `<!-- fail -->`: commands of which one fails, to show an error.
- `<!-- wait -->`: commands that are repeated until they succeed and print the output. They must change nothing.

These markers stand alone:

- `<!-- stop -->` presses Ctrl-C for the latest started command that still runs, and `<!-- stop: 2 -->` for the page's second one.
- `<!-- check: PATH… -->` names files or folders of the repository that a step needs. The empty folder gets a copy.

The output is the next block of the type `text`, unless a heading or another block comes first. Then it must be empty.
`…` stands for any text within a line, and a line with only `…` for any number of lines. Spaces beside it only align columns.
Two or more spaces stand for any number, because the widths of columns follow their contents.
`trine` and `cargo run … --` both run BINARY.
"""

import argparse
import dataclasses
import os
import pathlib
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator

# A recording takes a step as done after this time without new output, because the page may still show a wrong one.
QUIET_S = 8
MARKER = re.compile(r"<!-- (?:start|run|fail|wait|stop(?:: \d+)?) -->")
STEP = re.compile(
    r"^<!-- (?P<kind>start|run|fail|wait) -->\n```sh\n(?P<commands>.*?)^```\n"
    r"(?:(?:(?!^```|^#|^<!-- stop).)*^```text\n(?P<shown>.*?)^```)?"
    r"|^<!-- stop(?:: (?P<number>\d+))? -->$",
    re.M | re.S,
)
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
    line: int
    kind: str
    commands: str
    shown: str
    # For a stop: the number of the started command, from 1.
    number: int | None = None

    def shows(self, output: str) -> bool:
        def literal(text: str) -> str:
            return " +".join(map(re.escape, re.split("  +", text)))

        lines = [
            r"(?:.*\n)*" if line == "…" else ".*".join(map(literal, re.split(" *…[ …]*", line))) + r"\n"
            for line in self.shown.splitlines()
        ]
        return re.fullmatch("".join(lines), "".join(line.rstrip() + "\n" for line in output.splitlines())) is not None


def steps_of(page: pathlib.Path) -> list[Step]:
    text = page.read_text()
    steps = [
        Step(
            line=text.count("\n", 0, found.start()) + 1,
            kind=found["kind"] or "stop",
            commands=found["commands"] or "",
            shown=found["shown"] or "",
            number=int(found["number"]) if found["number"] else None,
        )
        for found in STEP.finditer(text)
    ]
    if len(steps) != len(MARKER.findall(re.sub(r"`<!--.*?-->`", "", text))):
        raise SystemExit(f"error: {page} has a marker without a block of the type `sh` behind it")
    return steps


def copy_files(page: pathlib.Path, folder: pathlib.Path) -> None:
    for name in " ".join(re.findall(r"^<!-- check: (.*) -->$", page.read_text(), re.M)).split():
        source = pathlib.Path(name)
        if not source.exists():
            raise SystemExit(f"error: {page} needs {name}, which is not there")
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        if source.is_dir():
            shutil.copytree(source, folder / name, dirs_exist_ok=True)
        else:
            shutil.copy(source, folder / name)


class Reader:
    """Follows a page as a reader does: with one shell, and with a further terminal for each command that keeps running."""

    def __init__(self, page: pathlib.Path, home: pathlib.Path, timeout_s: float, records: bool) -> None:
        self.page = page
        self.home = home
        self.timeout_s = timeout_s
        self.records = records
        self.problems = 0
        self.started: list[subprocess.Popen[bytes]] = []
        self.folder = home / "empty"
        self.environment = {"PATH": f"{home}:{os.environ['PATH']}", "HOME": str(home), "LANG": "C.UTF-8"}
        self.shell = subprocess.Popen(
            ["bash", "-uo", "pipefail"], cwd=self.folder, env=self.environment, stdin=subprocess.PIPE, text=True
        )

    def follow(self, step: Step) -> None:
        began = time.monotonic()
        if step.kind == "stop":
            running = [process for process in self.started if process.poll() is None]
            self.stop([self.started[step.number - 1] if step.number else running[-1]])
            return
        output, status = {"start": self.start, "wait": self.wait}.get(step.kind, self.run)(step)
        problem = None
        if (status != 0) != (step.kind == "fail"):
            problem = f"ends with status {status}"
        elif not step.shows(output):
            problem = "prints another output"
        if self.records:
            self.problems += problem is not None
            print(f"--- {self.page}:{step.line}: {problem or 'matches'}, {time.monotonic() - began:.1f} s\n{output}", end="")
        elif problem:
            shown = step.shown or "(nothing)\n"
            raise SystemExit(f"error: {self.page}:{step.line} {problem}. The page shows\n{shown}and it prints\n{output[-3000:]}")

    def ticks(self) -> Iterator[None]:
        end = time.monotonic() + self.timeout_s
        while time.monotonic() < end:
            yield
            time.sleep(0.05)

    def start(self, step: Step) -> tuple[str, int]:
        log = self.home / f"{step.line}.log"
        with log.open("w") as file:
            command = ["bash", "-c", f"exec {step.commands}"]
            process = subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=file, stderr=file)
        self.started.append(process)
        output, changed = "", time.monotonic()
        for _ in self.ticks():
            has_ended = process.poll() is not None
            if (latest := log.read_text(errors="replace")) != output:
                output, changed = latest, time.monotonic()
            if has_ended:
                return output, process.returncode or 1
            quiet_s = time.monotonic() - changed
            if quiet_s >= (0.3 if self.records else 0) and step.shows(output):
                break
            if self.records and quiet_s > QUIET_S:
                break
        return output, 0

    def wait(self, step: Step) -> tuple[str, int]:
        began = time.monotonic()
        for _ in self.ticks():
            output, status = self.run(step)
            if (status == 0 and step.shows(output)) or (self.records and time.monotonic() - began > 2 * QUIET_S):
                break
            time.sleep(0.3)
        return output, status

    def run(self, step: Step) -> tuple[str, int]:
        """Returns the output, and the status of the last command that has failed."""
        script, log, status = (self.home / f"{step.line}.{suffix}" for suffix in ("sh", "log", "status"))
        script.write_text(step.commands)
        log.write_text("")
        status.write_text("")
        # The trap takes the place of `set -e`, which would end the shell and lose its variables.
        line = f"step_status=0; trap 'step_status=$?' ERR; . {script} >>{log} 2>&1 </dev/null; echo $step_status >{status}"
        print(line, file=self.shell.stdin, flush=True)
        for _ in self.ticks():
            if status.read_text().endswith("\n"):
                return log.read_text(errors="replace"), int(status.read_text())
            if self.shell.poll() is not None:
                break
        raise SystemExit(f"error: {self.page}:{step.line} hangs or ends its shell. It prints\n{log.read_text()[-3000:]}")

    def stop(self, processes: list[subprocess.Popen[bytes]]) -> None:
        # All get the signal at once, because the nodes of a cluster would otherwise wait for each other.
        for process in processes:
            process.send_signal(signal.SIGINT)
        for process in processes:
            # Other programs, such as the node exporter, leave the signal unhandled.
            allowed = (0,) if re.search(r"\b(trine|cargo) ", str(process.args)) else (0, -signal.SIGINT)
            if process.wait(self.timeout_s) not in allowed:
                raise SystemExit(f"error: {self.page}: {process.args!r} ends with status {process.returncode}")


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--record", action="store_true")
    parser.add_argument("--timeout", type=float, default=180)
    parser.add_argument("binary", type=pathlib.Path)
    parser.add_argument("page", type=pathlib.Path)
    options = parser.parse_args()
    # A background job ignores SIGINT, and so would the programs that it starts. They are stopped by that signal.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    steps = steps_of(options.page)
    # After a failure, nodes still write into the folder. They end with the namespace.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
        home = pathlib.Path(name)
        (home / "empty").mkdir()
        (home / "trine").symlink_to(options.binary.resolve())
        (home / "cargo").write_text(CARGO)
        (home / "cargo").chmod(0o755)
        if helm := shutil.which("helm3"):
            (home / "helm").symlink_to(helm)
        copy_files(options.page, home / "empty")
        reader = Reader(options.page, home, options.timeout, options.record)
        for step in steps:
            reader.follow(step)
        reader.stop(reader.started)
    if reader.problems:
        raise SystemExit(f"error: {options.page}: {reader.problems} of {len(steps)} steps differ from the page")


if __name__ == "__main__":
    main()
