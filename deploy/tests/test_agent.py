"""Real agents from the image: as the pod of the chart, and as the pod of Promtail's chart."""

import json
import pathlib
import unittest
import urllib.parse

import kubelet
from common import Failed, Object, eventually, named
from helm import NAMESPACE, render
from machine import ACCOUNT, API_PORT, Machine
from release import find, request
from runtime import GATEWAY, Container

# The pod as Promtail's chart renders it, without the fields that the test has no use for.
PROMTAIL_POD: Object = {
    "securityContext": {"runAsUser": 0, "runAsGroup": 0},
    "containers": [
        {
            "args": ["-config.file=/etc/promtail/promtail.yaml"],
            "env": [{"name": "HOSTNAME", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}],
            "ports": [{"name": "http-metrics", "containerPort": 3101}],
            "readinessProbe": {"httpGet": {"path": "/ready", "port": "http-metrics"}},
            "volumeMounts": [
                {"name": "config", "mountPath": "/etc/promtail"},
                {"name": "run", "mountPath": "/run/promtail"},
                {"name": "pods", "mountPath": "/var/log/pods", "readOnly": True},
            ],
        }
    ],
    "volumes": [
        {"name": "config", "secret": {"secretName": "promtail"}},
        {"name": "run", "hostPath": {"path": "/run/promtail"}},
        {"name": "pods", "hostPath": {"path": "/var/log/pods"}},
    ],
}
PROMTAIL_CONFIG = f"""
server: {{log_level: info, log_format: logfmt, http_listen_port: 3101}}
clients: [{{url: "http://trine.{NAMESPACE}.svc:3100/loki/api/v1/push"}}]
positions: {{filename: /run/promtail/positions.yaml}}
scrape_configs:
  - job_name: kubernetes-pods
    pipeline_stages: [cri: {{}}]
    kubernetes_sd_configs: [role: pod]
    relabel_configs:
      - {{source_labels: [__meta_kubernetes_pod_name], target_label: pod}}
      - source_labels: [__meta_kubernetes_pod_uid, __meta_kubernetes_pod_container_name]
        separator: /
        replacement: /var/log/pods/*$1/*.log
        target_label: __path__
limits_config:
tracing: {{enabled: false}}
"""


def find_series(url: str, query: str) -> None:
    if not json.loads(request(f"{url}/api/v1/query?{urllib.parse.urlencode({'query': query})}"))["data"]["result"]:
        raise Failed(f"{query} has no series")


class Agent(unittest.TestCase):
    objects: list[Object]
    url: str
    machine: Machine

    @classmethod
    def setUpClass(cls) -> None:
        cls.objects = render({"replicaCount": 1, "agent": {"enabled": True}, "config": {"cluster": {"shards": 2}}})
        [node] = kubelet.start_nodes(cls.objects, {})
        cls.addClassCleanup(node.kill)
        cls.url = f"http://{node.address}:9090"
        node.await_page(f"{cls.url}/ready")
        cls.machine = Machine(cls.objects)
        cls.addClassCleanup(cls.machine.end)

    def start(self, pod: Object, secrets: kubelet.Secrets) -> Container:
        """Starts a pod on the machine, and waits for its probe."""
        agent, arguments = kubelet.create(pod, "agent", self.objects, secrets, self.machine.root)
        self.addCleanup(agent.kill)
        agent.mount(self.machine.account, ACCOUNT, is_read_only=True)
        agent.environment |= {"KUBERNETES_SERVICE_HOST": GATEWAY, "KUBERNETES_SERVICE_PORT": str(API_PORT)}
        agent.start(arguments)
        [spec] = pod["containers"]
        probe = spec["readinessProbe"]["httpGet"]
        [port] = [port["containerPort"] for port in spec["ports"] if port["name"] == probe["port"]]
        agent.await_page(f"http://{agent.address}:{port}{probe['path']}")
        assert agent.process is not None
        # The one capability is that of the test's own chroot.
        self.assertRegex(pathlib.Path(f"/proc/{agent.process.pid}/status").read_text(), r"(?s)Uid:\t0\t.*CapEff:\t0+40000\n")
        return agent

    def test_the_pod_of_the_chart_sends_logs_and_metrics_with_its_rights(self) -> None:
        self.machine.log("from the chart")
        agent = self.start(named(self.objects, "DaemonSet", "trine-agent")["spec"]["template"]["spec"], {})
        labels = f'{{job="shop/cart", pod="cart-0", container="server", node_name="{kubelet.NODE}", stream="stdout"}}'
        eventually(lambda: find(self.url, '"from the chart"', selector=labels))
        eventually(lambda: find_series(self.url, f'kubelet_running_pods{{job="kubelet", node="{kubelet.NODE}"}}'))
        self.assertIn("cart-0", agent.exec("trine", "agent", "status"))
        self.assertNotIn("forbidden", agent.log.read_text().lower())
        self.assertTrue(list((self.machine.root / "var/lib/trine-agent").iterdir()))

    def test_the_pod_of_promtails_chart_needs_only_the_image(self) -> None:
        self.machine.log("in place of Promtail")
        agent = self.start(PROMTAIL_POD, {"promtail": {"promtail.yaml": PROMTAIL_CONFIG}})
        eventually(lambda: find(self.url, '"in place of Promtail"', selector='{pod="cart-0", stream="stdout"}'))
        self.assertTrue(list((self.machine.root / "run/promtail").iterdir()))
        assert agent.process is not None
        agent.process.terminate()
        self.assertEqual(agent.process.wait(60), 0)
