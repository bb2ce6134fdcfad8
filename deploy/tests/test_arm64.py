"""The binary for arm64, in an emulator: on the data of the releases, and in one cluster with nodes of this machine."""

import functools
import hashlib
import json
import os
import pathlib
import re
import subprocess
import tempfile
import unittest

from common import VERSION, Failed, eventually, run
from release import BINARY, FOLDER, request

SHARED = os.environ["TRINE_SHARED"]
COMPAT = pathlib.Path(SHARED, "compat")
TIMEOUT_S = 1800
PORT = 28100


def blocks_in(data: pathlib.Path) -> list[tuple[str, str]]:
    """Returns the signal and the digest of each block."""
    files = data.glob("shards/*/blocks/*.trnb")
    return sorted((file.stem.rpartition("-")[2], hashlib.sha256(file.read_bytes()).hexdigest()) for file in files)


class Arm64(unittest.TestCase):
    def setUp(self) -> None:
        self.work = pathlib.Path(tempfile.mkdtemp())
        self.emulated = self.work / "trine"
        binary = FOLDER / f"trine-{VERSION}-linux-arm64"
        # With this variable, a node does not start itself again, which it could not do in the emulator.
        script = f'#!/bin/sh\nMALLOC_ARENA_MAX=2 exec qemu-aarch64 "{binary}" "$@"\n'
        # The check of the interfaces looks for the agent's metrics in the bytes of the program.
        self.emulated.write_bytes(script.encode() + binary.read_bytes())
        self.emulated.chmod(0o755)

    def test_it_has_the_data_and_the_interfaces_of_each_release(self) -> None:
        if not SHARED:
            with open(os.environ["TRINE_LEFT_OUT"], "a") as notes:
                print("compat: left out the data of the releases on arm64", file=notes)
            self.skipTest("the data of the releases is in the outside corpora")
        releases = [binary.parent for binary in COMPAT.glob("*/trine.zst")]
        self.assertGreaterEqual(len(releases), 3)
        for release in releases:
            with self.subTest(release.name):
                run(COMPAT / "all.py", self.emulated, release, timeout=TIMEOUT_S)

    def start_mixed_cluster(self) -> list[str]:
        """Returns the URLs. The last node is emulated."""
        urls = [f"http://127.0.0.1:{PORT + 3 * number}" for number in range(3)]
        for number, binary in enumerate([BINARY, BINARY, self.emulated]):
            port = PORT + 3 * number
            command = [
                str(binary),
                "node",
                f"--node-name=node-{number}",
                f"--data-dir={self.work}/{number}",
                "--bootstrap-expect=3",
            ]
            command += [f"--{name}=127.0.0.1:{port + offset}" for offset, name in enumerate(["http", "rpc", "gossip"])]
            command += [f"--join=127.0.0.1:{PORT + 2}", f"--set=node.zone=zone-{number}", "--set=cluster.key=" + "k" * 32]
            command += [f'--set=listen.{api}=""' for api in ["loki", "tempo", "mimir", "otlp_grpc", "otlp_http"]]
            with (self.work / f"{number}.log").open("w") as log:
                node = subprocess.Popen(command, stdout=log, stderr=log)
            self.addCleanup(node.wait)
            self.addCleanup(node.kill)
        for url in urls:
            eventually(functools.partial(request, f"{url}/ready"))
        return urls

    def test_it_writes_the_same_blocks_as_the_other_nodes(self) -> None:
        urls = self.start_mixed_cluster()

        def trine(*arguments: str) -> str:
            return run(BINARY, *arguments, "--url", urls[2], timeout=TIMEOUT_S)

        # Followers in other zones then write their own blocks, instead of fetching the leader's.
        trine("admin", "settings", "set", "zones.traffic=least")
        trine("demo", "--once")
        trine("admin", "flush")

        def blocks_of_all() -> list[tuple[str, str]]:
            first, *others = (blocks_in(self.work / number) for number in "012")
            if any(other != first for other in others):
                raise Failed(f"the nodes have different blocks: {[first, *others]}")
            return first

        blocks = eventually(blocks_of_all)
        origins = dict(re.findall(r'trine_store_new_blocks_total{origin="(\w+)"} (\d+)', request(f"{urls[2]}/metrics")))
        self.assertEqual({signal for signal, _ in blocks}, {"metrics", "logs", "traces"})
        self.assertGreaterEqual(int(origins["written"]), len(blocks))
        self.assertEqual(origins["fetched"], "0")
        trine("admin", "scrub")
        trine("admin", "ledger", "--verify")
        query = "/loki/api/v1/query?query=sum(count_over_time(%7Bservice_name%3D~%22.%2B%22%7D%5B1d%5D))"
        counts = {
            json.loads(request(url + query, headers={"X-Scope-OrgID": "demo"}))["data"]["result"][0]["value"][1] for url in urls
        }
        self.assertEqual(len(counts), 1)
