"""Paths and programs that all tests of deploy/ use."""

import os
import pathlib
import subprocess
import time
import tomllib
from collections.abc import Callable
from typing import Any, TypeVar

import yaml

ROOT = pathlib.Path(__file__).resolve().parents[2]
DEPLOY = ROOT / "deploy"
CHART = DEPLOY / "helm"
VERSION: str = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]

TIMEOUT_S = 180

Object = dict[str, Any]
T = TypeVar("T")


class Failed(AssertionError):
    """A program ended with an error. The text has its output."""


def run(*command: object, **options: Any) -> str:
    """Runs a program and returns its standard output."""
    words = [str(word) for word in command]
    if "input" not in options:
        options["stdin"] = subprocess.DEVNULL
    done = subprocess.run(words, capture_output=True, text=True, timeout=options.pop("timeout", 600), **options)
    if done.returncode != 0:
        raise Failed(f"{' '.join(words)}: status {done.returncode}\n{done.stdout[-3000:]}{done.stderr[-3000:]}")
    return str(done.stdout)


def eventually(attempt: Callable[[], T], promised_s: float = TIMEOUT_S) -> T:
    """Retries an attempt until it raises nothing. `promised_s` applies only with TRINE_JUDGE_TIME=1, on an idle machine."""
    end = time.monotonic() + (promised_s if os.environ.get("TRINE_JUDGE_TIME") == "1" else TIMEOUT_S)
    while True:
        try:
            return attempt()
        except (Failed, OSError):
            if time.monotonic() > end:
                raise
            time.sleep(0.2)


def documents(text: str) -> list[Object]:
    return [document for document in yaml.load_all(text, yaml.CSafeLoader) if document]


def load(path: pathlib.Path) -> Object:
    [document] = documents(path.read_text())
    return document


def named(objects: list[Object], kind: str, name: str = "trine") -> Object:
    [found] = [o for o in objects if (o["kind"], o["metadata"]["name"]) == (kind, name)]
    return found
