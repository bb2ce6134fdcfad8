"""Real nodes from the image: by itself, as the pods of the chart, and as the services of the compose file."""

import functools
import json
import os
import pathlib
import re
import unittest
import urllib.error

import kubelet
from common import DEPLOY, Failed, Object, documents, eventually, named, run
from helm import NAMESPACE, matrix, render
from release import certificate, find, push, request
from runtime import Container, dns

TOKEN = "a-first-token-of-the-test"


def find_setting(url: str, headers: dict[str, str], name: str, value: str) -> None:
    found = json.loads(request(f"{url}/admin/v1/settings", headers=headers))["cluster"][name]
    if found != value:
        raise Failed(f"{name} is {found}, not {value}")


def expect_refusal(url: str) -> None:
    try:
        push(url, "without a token")
    except urllib.error.HTTPError as error:
        if error.code == 401:
            return
        raise
    raise Failed("a line without a token was accepted")


class Containers(unittest.TestCase):
    def start_pods(self, objects: list[Object], secrets: kubelet.Secrets) -> tuple[list[Container], list[str]]:
        """Starts the nodes and waits for their probes. Returns them with their addresses."""
        nodes = kubelet.start_nodes(objects, secrets)
        for node in nodes:
            self.addCleanup(node.kill)
        [spec] = named(objects, "StatefulSet")["spec"]["template"]["spec"]["containers"]
        ports = {port["name"]: port["containerPort"] for port in spec["ports"]}
        for probe in ["startupProbe", "livenessProbe", "readinessProbe"]:
            get = spec[probe]["httpGet"]
            urls = [f"{get['scheme'].lower()}://{node.address}:{ports[get['port']]}" for node in nodes]
            for node, url in zip(nodes, urls, strict=True):
                node.await_page(url + get["path"])
        sockets = [line.split() for line in run("ss", "--net", nodes[0].network, "-Hlntu").splitlines()]
        listeners = {(int(row[4].rpartition(":")[2]), row[0].upper()) for row in sockets}
        # Gossip sends from ports that the system chooses.
        listeners = {(port, protocol) for port, protocol in listeners if protocol == "TCP" or port < 32768}
        self.assertEqual(listeners, {(port["containerPort"], port["protocol"]) for port in spec["ports"]})
        return nodes, urls

    def check_command(self, node: Container, name: str) -> None:
        self.assertEqual(node.exec("trine", "admin", "may-stop", "--wait", "2m"), f"{name} may stop\n")

    def test_the_image_starts_in_an_empty_root(self) -> None:
        # Only a build of deploy/release does without /dev/urandom.
        is_bare = bool(os.environ.get("TRINE_RELEASE_LONG"))
        node = Container({"TRINE__NODE__STOP_DELAY_S": "0"}, {}, "/var/lib/trine", is_bare=is_bare)
        self.addCleanup(node.kill)
        node.start()
        url = f"http://{node.address}:9090"
        node.await_page(f"{url}/ready")
        push(url, "in an empty root")
        find(url, "in an empty root")
        assert node.process is not None
        self.assertRegex(pathlib.Path(f"/proc/{node.process.pid}/status").read_text(), r"Uid:(\t10001){4}")
        with self.assertRaisesRegex(OSError, "Read-only"):
            (node.root / "etc/file").touch()
        node.process.terminate()
        self.assertEqual(node.process.wait(60), 0)

    def test_pods_without_values_find_each_other_by_dns(self) -> None:
        objects = render({})
        nodes, urls = self.start_pods(objects, {})
        push(urls[0], "to the first pod")
        find(urls[2], "to the first pod")
        status = nodes[0].exec("trine", "admin", "status")
        self.assertEqual(set(re.findall(r"(trine-\d)\.trine-headless", status)), {"trine-0", "trine-1", "trine-2"})
        self.check_command(nodes[1], "trine-1")

    def test_protected_pods_take_their_secrets_and_the_settings_of_the_job(self) -> None:
        objects = render(matrix()["protected"])
        secrets = {
            "trine-cluster-key": {"key": "0123456789" * 4},
            "trine-token": {"token": TOKEN},
            "trine-tls": certificate(f"trine.{NAMESPACE}.svc"),
        }
        nodes, urls = self.start_pods(objects, secrets)
        for url in urls:
            expect_refusal(url)
        pod = named(objects, "Job", "trine-settings")["spec"]["template"]["spec"]
        job = [kubelet.create(pod | {"containers": [spec]}, "job", objects, secrets) for spec in pod["containers"]]

        def run_job() -> str:
            return "".join(container.exec("trine", *arguments) for container, arguments in job)

        eventually(run_job, 60)
        token = {"Authorization": f"Bearer {TOKEN}"}
        eventually(lambda: find_setting(urls[1], token, "access.mode", "required"), 30)
        # Each upgrade runs the Job again.
        self.assertRegex(run_job(), "retention.logs=14d, frees .* in ")
        # The shorter retention waits, and holds nothing else back.
        for name, value in [("retention.metrics", "400d"), ("retention.logs", "30d"), ("metrics.ingestion_rate", "5000000")]:
            find_setting(urls[1], token, name, value)
        push(urls[0], "with a token", token)
        find(urls[2], "with a token", token)
        self.assertIn("from_the_values", request(f"{urls[0]}/api/v1/rules", headers=token))
        self.check_command(nodes[2], "trine-2")

    def test_the_services_of_the_compose_file_start_and_the_demo_writes(self) -> None:
        text = re.sub(r"\$\{\w+:-(.*?)\}", r"\1", (DEPLOY / "compose/docker-compose.yml").read_text())
        services = {name: service for name, service in documents(text)[0]["services"].items() if "trine" in service["image"]}
        containers = {}
        for name, service in services.items():
            [volume] = service.get("volumes", [":"])
            containers[name] = Container(service.get("environment", {}), {}, volume.split(":")[1])
            self.addCleanup(containers[name].kill)
            dns()[name] = [containers[name].address]
        for name, service in services.items():
            for needed in service.get("depends_on", {}):
                containers[needed].await_page(f"http://{containers[needed].address}:9090/-/healthy")
                check = services[needed]["healthcheck"]["test"][1:]
                eventually(functools.partial(containers[needed].exec, *check))
            containers[name].start(service["command"])
        url = f"http://{containers['trine-3'].address}:9090"
        eventually(lambda: find(url, "frontend", {"X-Scope-OrgID": "demo"}, '{service_name="frontend"}'))
