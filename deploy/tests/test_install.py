"""`helm install` against a mock of Kubernetes: notes, adoption, and refusals that depend on the objects that exist."""

import re
import unittest

import manifests
from common import CHART, Failed, Object, named
from helm import VERSIONS, helm, matrix, render
from kube_api import Api, path_of

WITH_KEY: Object = {"clusterKey": {"existingSecret": "trine-cluster-key"}}


def install(api: Api, values: Object, *flags: str, version: int = 4) -> str:
    flags = (*flags, "--disable-openapi-validation", "--no-hooks")
    return helm(version, "install", "trine", CHART, *flags, values=values, server=api.url)


def unprotected(values: Object) -> dict[tuple[int, str], str]:
    """Returns the advice of the notes for each port."""
    with Api([]) as api:
        notes = install(api, values, "--dry-run=server").partition("\nNOTES:\n")[2]
    assert "rollout status" in notes, notes
    return {(int(port), protocol): advice for port, protocol, advice in re.findall(r"(\d+)/(TCP|UDP) +\S+ +(.*)", notes)}


class Install(unittest.TestCase):
    def refusal(self, existing: list[Object], values: Object, version: int = 4) -> str:
        with Api(existing) as api, self.assertRaises(Failed) as refused:
            install(api, values, "--take-ownership", version=version)
        self.assertEqual(api.writes, [])
        return str(refused.exception)

    def accept(self, existing: list[Object], values: Object) -> list[Object]:
        with Api(existing) as api:
            install(api, values, "--take-ownership", "--dry-run=server")
        return render(values)

    def test_no_values_give_three_nodes_and_no_secret(self) -> None:
        for version in VERSIONS:
            with Api([]) as api:
                install(api, {}, version=version)
            objects = list(api.objects.values())
            self.assertEqual(named(objects, "StatefulSet")["spec"]["replicas"], 3)
            self.assertNotIn("secret", str(named(objects, "StatefulSet")).lower())

    def test_notes_name_each_unprotected_port_and_its_value(self) -> None:
        [container] = named(render({}), "StatefulSet")["spec"]["template"]["spec"]["containers"]
        advice = unprotected({})
        self.assertEqual(set(advice), {(port["containerPort"], port["protocol"]) for port in container["ports"]})
        self.assertEqual(advice[9090, "TCP"], "no token: set access.mode=required; no TLS: set tls.existingSecret")
        self.assertEqual(advice[7071, "UDP"], "no key: set clusterKey.existingSecret")
        self.assertIn("config.listen.syslog_udp", advice[1515, "UDP"])
        self.assertIn("tls.allowPlain=false", unprotected(matrix()["minimal"])[9090, "TCP"])
        self.assertEqual(unprotected(matrix()["protected"]), {})

    def test_notes_name_the_label_for_agents_and_their_open_ports(self) -> None:
        with Api([]) as api:
            notes = install(api, {"agent": {"enabled": True, "otlp": {"enabled": True}}}, "--dry-run=server")
        self.assertIn("namespace monitoring pod-security.kubernetes.io/enforce=privileged", notes)
        self.assertRegex(notes, "trine-agent.monitoring.svc, on the ports 4317 and 4318, without a token")

    def test_take_ownership_adopts_the_manifests(self) -> None:
        existing = manifests.kustomized("kubernetes")
        adopted = {("PATCH", path_of(o)) for o in existing if o["kind"] != "ConfigMap"}
        for version, flags in [(3, []), (4, ["--force-conflicts"])]:
            with Api(existing) as api:
                with self.assertRaisesRegex(Failed, "cannot be imported into the current release"):
                    install(api, WITH_KEY, version=version)
                install(api, WITH_KEY, "--take-ownership", *flags, version=version)
            self.assertEqual({write for write in api.writes if "/configmaps/" not in write[1]}, adopted)

    def test_a_smaller_disk_is_refused(self) -> None:
        running = render({})
        for version in VERSIONS:
            message = self.refusal(running, {"persistence": {"size": "100G"}}, version)
            self.assertRegex(message, "persistence.size: 100G is less than the 100Gi .* Set it to 100Gi again")
        self.accept(running, {"persistence": {"size": "102400Mi"}})

    def test_a_larger_disk_needs_the_steps_of_the_refusal(self) -> None:
        larger = {"persistence": {"size": "1Ti"}}
        self.assertRegex(self.refusal(render({}), larger), "persistence.size: .* delete statefulset trine --cascade=orphan")
        spec = {"resources": {"requests": {"storage": "1Ti"}}}
        claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data-trine-0"}, "spec": spec}
        self.accept([claim], larger)
        self.assertIn("Set it to 1Ti again", self.refusal([claim], {}))

    def test_another_storage_class_is_refused(self) -> None:
        fast = {"persistence": {"storageClassName": "fast"}}
        self.assertRegex(self.refusal(render(fast), {}), 'persistence.storageClassName: .* Set it to "fast" again')
        for values in [fast, {"persistence": {"storageClassName": "-"}}]:
            self.accept(render(values), values)

    def test_fewer_nodes_need_a_drain(self) -> None:
        self.assertRegex(self.refusal(render({"replicaCount": 5}), {}), "replicaCount: 3 is less than the 5 .*trine admin drain")
        self.accept(render({}), {"replicaCount": 5})

    def test_a_key_comes_and_goes_only_in_steps(self) -> None:
        self.assertIn("clusterKey.existingSecret=trine-cluster-key", self.refusal(manifests.kustomized("kubernetes"), {}))
        running = render({})
        self.assertIn("clusterKey.secondKey", self.refusal(running, WITH_KEY))
        first = {"clusterKey": WITH_KEY["clusterKey"] | {"key": "", "secondKey": "key"}}
        for step in [first, WITH_KEY | {"config": {"cluster": {"second_key": "none"}}}, WITH_KEY]:
            running = self.accept(running, step)
        in_file = {"config": {"cluster": {"key_file": "/etc/vault/key"}}}
        self.accept(render(in_file), in_file)
        self.assertIn("clusterKey.existingSecret", self.refusal(render(in_file), {}))
