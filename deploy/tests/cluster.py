"""A namespace on the real API server that `.ci/tier deploy:MODULE` starts. Its controllers make pods, but none runs."""

import itertools
import json
import os
import pathlib

from common import CHART, Object, run
from helm import helm

if "TRINE_API_SERVER" not in os.environ:
    raise SystemExit("error: these tests need an API server of their own; run .ci/tier deploy:MODULE")

STATE = pathlib.Path(os.environ["TRINE_API_SERVER"])
KUBECONFIG = str(STATE / "admin.conf")
TRINE = os.environ["TRINE_BIN"]
# The script of the API server gives the tests an empty /run.
ACCOUNT = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
IN_POD = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": "6443"}
NUMBERS = itertools.count()


class Namespace:
    """A new namespace for the release `trine`."""

    def __init__(self, version: int = 4) -> None:
        self.name = f"test-{next(NUMBERS)}"
        self.version = version
        self.kubectl("create", "namespace", self.name)

    def kubectl(self, *arguments: object) -> str:
        return run("kubectl", "--kubeconfig", KUBECONFIG, "--namespace", self.name, *arguments)

    def get(self, *what: str) -> Object:
        return dict(json.loads(self.kubectl("get", *what, "--output=json")))

    def helm(self, *arguments: object, values: Object | None = None) -> str:
        return helm(self.version, *arguments, values=values, namespace=self.name, kubeconfig=KUBECONFIG)

    def upgrade(self, values: Object, *flags: str, chart: pathlib.Path = CHART) -> str:
        """Installs or upgrades the release, and returns its notes."""
        return self.helm("upgrade", "--install", "trine", chart, "--timeout=60s", *flags, values=values).partition("NOTES:")[2]

    def notes(self, values: Object) -> str:
        """Runs the checks of an upgrade, and changes nothing."""
        return self.upgrade(values, "--dry-run=server", "--reset-values", "--take-ownership", "--disable-openapi-validation")

    def mount_account(self, account: str) -> None:
        """Gives each program with the variables `IN_POD` this account."""
        files = {"token": self.kubectl("create", "token", account), "ca.crt": (STATE / "ca.crt").read_text()}
        ACCOUNT.mkdir(parents=True, exist_ok=True)
        for name, text in (files | {"namespace": self.name}).items():
            (ACCOUNT / name).write_text(text)

    def may(self, account: str, *action: str) -> bool:
        user = f"--as=system:serviceaccount:{self.name}:{account}"
        # kubectl says "no" with the status 1.
        command = ["kubectl", "--kubeconfig", KUBECONFIG, "--namespace", self.name, "auth", "can-i", user, *action]
        return {"yes": True, "no": False}[run("sh", "-c", '"$@" || true', "sh", *command).split()[0]]
