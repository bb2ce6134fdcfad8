"""The folder deploy/ of release 0.2.0, from the history."""

import atexit
import functools
import pathlib
import tempfile
import unittest

from common import ROOT, Failed, run

COMMIT = "cb88b90e"


@functools.cache
def unpacked() -> tempfile.TemporaryDirectory[str]:
    try:
        run("git", "cat-file", "-e", COMMIT, cwd=ROOT)
    except Failed as error:
        raise unittest.SkipTest(f"the checkout lacks commit {COMMIT}; run git fetch --unshallow") from error
    folder = tempfile.TemporaryDirectory()
    atexit.register(folder.cleanup)
    run("git", "archive", f"--output={folder.name}/deploy.tar", f"{COMMIT}:deploy", cwd=ROOT)
    run("tar", "-xf", "deploy.tar", cwd=folder.name)
    return folder


def released(path: str) -> pathlib.Path:
    return pathlib.Path(unpacked().name, path)
