"""`deploy/publish` with a real registry on loopback."""

import json
import os
import pathlib
import subprocess
import tempfile
import unittest

from common import DEPLOY, ROOT, VERSION, Failed, eventually, run
from release import ARCHITECTURES, FOLDER, REGISTRY, certificate, request

HOST = REGISTRY.partition("/")[0]


class Publish(unittest.TestCase):
    def setUp(self) -> None:
        self.work = pathlib.Path(tempfile.mkdtemp())
        for name, text in certificate("localhost").items():
            (self.work / name).write_text(text)
        self.variables = os.environ | {"SSL_CERT_FILE": f"{self.work}/ca.crt", "HOME": str(self.work)}
        self.variables["PATH"] = f"{ROOT}/target/tools/helm4/bin:{os.environ['PATH']}"

    def start_registry(self) -> None:
        tls = {"certificate": f"{self.work}/tls.crt", "key": f"{self.work}/tls.key"}
        storage = {"filesystem": {"rootdirectory": f"{self.work}/data"}}
        (self.work / "config.yml").write_text(
            json.dumps({"version": "0.1", "storage": storage, "http": {"addr": HOST, "tls": tls}})
        )
        with (self.work / "log").open("w") as log:
            registry = subprocess.Popen(["docker-registry", "serve", self.work / "config.yml"], stdout=log, stderr=log)
        self.addCleanup(registry.wait)
        self.addCleanup(registry.kill)
        eventually(lambda: request(f"https://{HOST}/v2/"))

    def test_the_published_chart_names_an_image_that_has_each_architecture(self) -> None:
        self.start_registry()
        printed = run(DEPLOY / "publish", FOLDER, env=self.variables)
        arguments = printed.rpartition("Install it with: helm install ")[2].split()
        image = f"{REGISTRY}/trine:{VERSION}"
        self.assertRegex(run("helm", "template", *arguments, env=self.variables), f'image: "?{image}')
        for architecture in ARCHITECTURES:
            layout = f"{self.work}/pulled:{architecture}"
            run("skopeo", "--override-arch", architecture, "copy", f"docker://{image}", f"oci:{layout}", env=self.variables)
            run("umoci", "raw", "unpack", "--image", layout, self.work / architecture)
            run("cmp", self.work / architecture / "usr/local/bin/trine", FOLDER / f"trine-{VERSION}-linux-{architecture}")

    def test_changed_files_are_not_published(self) -> None:
        with self.assertRaisesRegex(Failed, "no whole release"):
            run(DEPLOY / "publish", self.work, env=self.variables)
        (self.work / "SHA256SUMS").write_text(f"{'0' * 64}  ca.crt\n")
        with self.assertRaisesRegex(Failed, "have changed"):
            run(DEPLOY / "publish", self.work, env=self.variables)
