"""The folder deploy/ of an earlier release, from the history."""

import atexit
import functools
import pathlib
import tempfile
import unittest

from common import ROOT, Failed, run

COMMITS = {"0.2.0": "cb88b90e", "0.3.0": "bf3cd5f3"}


@functools.cache
def unpacked(commit: str) -> tempfile.TemporaryDirectory[str]:
    try:
        run("git", "cat-file", "-e", commit, cwd=ROOT)
    except Failed as error:
        raise unittest.SkipTest(f"the checkout lacks commit {commit}; run git fetch --unshallow") from error
    folder = tempfile.TemporaryDirectory()
    atexit.register(folder.cleanup)
    run("git", "archive", f"--output={folder.name}/deploy.tar", f"{commit}:deploy", cwd=ROOT)
    run("tar", "-xf", "deploy.tar", cwd=folder.name)
    return folder


def released(path: str, release: str = "0.2.0") -> pathlib.Path:
    return pathlib.Path(unpacked(COMMITS[release]).name, path)
