"""Real nodes make their cluster key through a real API server, with the chart's variables and rights."""

import base64
import pathlib
import shutil
import subprocess
import tempfile
import unittest

from cluster import IN_POD, TRINE, Namespace
from common import Failed, Object, eventually, run
from released import released

SECRET = "secret/trine-generated-key"
LISTENERS_OFF = [f'--set=listen.{name}=""' for name in ["loki", "tempo", "mimir", "otlp_grpc", "otlp_http"]]


class Node:
    """Stands for one pod and its volume."""

    def __init__(self, ordinal: int, folder: pathlib.Path) -> None:
        self.name, self.host = f"trine-{ordinal}", f"10.77.1.{ordinal + 1}"
        self.volume, self.log = folder / self.name, folder / f"{self.name}.log"
        self.variables: dict[str, str] = {}
        self.process: subprocess.Popen[bytes] | None = None

    def start(self, variables: dict[str, str], expect: int = 3) -> None:
        self.kill()
        self.variables = {name: value.replace("/var/lib/trine", str(self.volume)) for name, value in variables.items()}
        flags = [f"--{name}={self.host}:{port}" for name, port in [("http", 9090), ("rpc", 7070), ("gossip", 7071)]]
        flags += [f"--node-name={self.name}", f"--data-dir={self.volume}", "--join=10.77.1.1:7071"]
        flags += [f"--bootstrap-expect={expect}"]
        with self.log.open("w") as log:
            command = [TRINE, "node", *flags, *LISTENERS_OFF, "--set=cluster.shards=1"]
            self.process = subprocess.Popen(command, env=self.variables, stdout=log, stderr=log)

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def await_line(self, text: str) -> None:
        def attempt() -> None:
            assert self.process is not None and self.process.poll() is None, self.log.read_text()
            if text not in self.log.read_text():
                raise Failed(f"{self.name} has not logged {text!r}:\n{self.log.read_text()[-2000:]}")

        eventually(attempt)

    def key(self) -> str | None:
        """Waits until the node has started, and returns the key that it runs with."""
        self.await_line("listening")
        file = self.volume / "generated-key"
        return file.read_text() if file.exists() else None

    def expect_closed(self) -> None:
        answer = run("curl", "--silent", "--write-out", "%{http_code}", f"http://{self.host}:9090/admin/v1/settings")
        if not answer.endswith("401"):
            raise Failed(f"a request without a token gets {answer}")

    def admin(self, *words: str) -> str:
        return run(TRINE, "admin", *words, env=self.variables | {"TRINE_URL": f"http://{self.host}:9090"})


class Key(unittest.TestCase):
    def setUp(self) -> None:
        self.namespace = Namespace()
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.nodes = [Node(ordinal, folder) for ordinal in range(4)]
        for node in self.nodes:
            self.addCleanup(node.kill)

    def variables(self) -> dict[str, str]:
        self.namespace.mount_account("trine")
        [container] = self.namespace.get("statefulset/trine")["spec"]["template"]["spec"]["containers"]
        return IN_POD | {entry["name"]: entry["value"] for entry in container["env"] if "value" in entry}

    def entries(self) -> dict[str, str]:
        return {name: base64.b64decode(text).decode() for name, text in self.namespace.get(SECRET).get("data", {}).items()}

    def reinstall(self) -> dict[str, str]:
        for node in self.nodes:
            node.kill()
        self.namespace.helm("uninstall", "trine")
        self.namespace.kubectl("wait", "--for=delete", *(f"pod/{node.name}" for node in self.nodes))
        self.namespace.upgrade({"replicaCount": 4})
        return self.variables()

    def test_a_new_cluster_makes_one_key_and_keeps_it(self) -> None:
        self.namespace.upgrade({})
        variables = self.variables()
        first, second, third, _ = self.nodes
        for node in [first, second, third]:
            node.start(variables)
        [key] = {node.key() for node in [first, second, third]}
        self.assertEqual(self.entries(), {"key": key})
        eventually(lambda: third.admin("settings", "set", "access.mode=required"))
        eventually(third.expect_closed)
        third.admin("settings", "set", "retention.logs=40d")

        second.start(variables | {"KUBERNETES_SERVICE_PORT": "1"})
        self.assertEqual(second.key(), key)
        self.namespace.upgrade({"replicaCount": 4})
        self.namespace.helm("rollback", "trine", 1)
        self.namespace.version = 3
        self.namespace.upgrade({"commonLabels": {"a": "b"}})
        self.assertEqual(self.entries(), {"key": key})

        variables = self.reinstall()
        shutil.rmtree(first.volume)
        (third.volume / "generated-key").write_text("damaged")
        for node in [first, third]:
            node.start(variables)
            node.await_line("a new cluster needs trine-1")
        second.start(variables)
        self.assertEqual([first.key(), third.key()], [key, key])

        own: Object = {"clusterKey": {"existingSecret": "own"}}
        for values in [own, {"rbac": {"create": False}}, {"clusterKey": {"generate": False}}]:
            with self.subTest(values), self.assertRaisesRegex(Failed, "have made a key"):
                self.namespace.notes(values)
        self.namespace.kubectl("create", "secret", "generic", "own", f"--from-literal=key={key}")
        self.namespace.upgrade(own)

    def test_a_cluster_without_a_key_gets_none(self) -> None:
        first, second, third, added = self.nodes
        self.namespace.upgrade({}, chart=released("helm"))
        # No cluster is founded before the last step, which would remove most of its voters.
        first.start(self.variables(), expect=4)
        self.assertIsNone(first.key())
        eventually(lambda: self.namespace.get("pod/trine-0"))

        # The pods that start first in this upgrade have empty volumes.
        self.namespace.upgrade({"replicaCount": 4})
        variables = self.variables()
        for node in [added, third]:
            node.start(variables)
        self.assertEqual([added.key(), third.key(), list(self.entries())], [None, None, ["no-key"]])
        self.assertIn("no key: set", self.namespace.notes({"replicaCount": 4}))
        first.start(variables | {"KUBERNETES_SERVICE_PORT": "1"}, expect=4)
        self.assertIsNone(first.key())

        # Only one volume is left, and its pod starts last.
        variables = self.reinstall()
        for node in [second, third, added]:
            shutil.rmtree(node.volume, ignore_errors=True)
            node.start(variables)
            node.await_line("a new cluster needs trine-0")
        first.start(variables)
        self.assertEqual({node.key() for node in self.nodes}, {None})
        eventually(lambda: second.admin("settings", "set", "retention.logs=40d"))
