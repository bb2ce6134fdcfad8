"""Helm against a real API server: notes, rights, procedures, and refusals that depend on the objects that exist."""

import json
import re
import shlex
import unittest
from concurrent.futures import ThreadPoolExecutor

from cluster import IN_POD, KUBECONFIG, TRINE, Namespace
from common import CHART, DEPLOY, ROOT, Failed, Object, eventually, named, run
from helm import VERSIONS, matrix, render
from released import released

WITH_KEY: Object = {"clusterKey": {"existingSecret": "trine-cluster-key"}}
WITH_ROLES: Object = {"rbac": {"monitors": True}, "agent": {"enabled": True}}


def unprotected(notes: str) -> dict[tuple[int, str], str]:
    """Returns the advice of the notes for each port."""
    assert "rollout status" in notes, notes
    return {(int(port), protocol): advice for port, protocol, advice in re.findall(r"(\d+)/(TCP|UDP) +\S+ +(.*)", notes)}


def replicas(namespace: Namespace) -> int:
    return int(namespace.get("statefulset/trine")["spec"]["replicas"])


def run_job(namespace: Namespace, name: str) -> None:
    """Does the kubelet's work for the pod of a Job."""
    selector = f"--selector=job-name={name}"
    pod = namespace.get(
        "pod", eventually(lambda: namespace.kubectl("get", "pods", selector, "-ojsonpath={.items[0].metadata.name}"))
    )
    namespace.mount_account(pod["spec"]["serviceAccountName"])
    run(TRINE, *pod["spec"]["containers"][0]["args"], env=IN_POD)
    namespace.kubectl("patch", "pod", pod["metadata"]["name"], "--subresource=status", "-p", '{"status":{"phase":"Succeeded"}}')


class Install(unittest.TestCase):
    def refuses(self, namespace: Namespace, values: Object, pattern: str) -> None:
        with self.assertRaisesRegex(Failed, pattern):
            namespace.notes(values)

    def test_notes_name_each_unprotected_port_and_its_value(self) -> None:
        namespace = Namespace()
        [container] = named(render({}), "StatefulSet")["spec"]["template"]["spec"]["containers"]
        notes = namespace.notes({"agent": {"enabled": True, "otlp": {"enabled": True}}})
        advice = unprotected(notes)
        of_clients = [port for port in container["ports"] if port["name"] not in ("rpc", "gossip")]
        self.assertEqual(set(advice), {(port["containerPort"], port["protocol"]) for port in of_clients})
        self.assertEqual(advice[9090, "TCP"], "no token: set access.mode=required; no TLS: set tls.existingSecret")
        self.assertEqual(len(re.findall(r'^ +(jaeger_\w+|zipkin|syslog_\w+): ""$', notes, re.M)), 7)
        self.assertIn(f"namespace {namespace.name} pod-security.kubernetes.io/enforce=privileged", notes)
        self.assertIn(f"trine-agent.{namespace.name}.svc, on the ports 4317 and 4318, without a token", notes)
        notes = namespace.notes(matrix()["minimal"])
        self.assertRegex(notes, "gets no key.* rbac.create")
        self.assertIn("no key: set clusterKey.existingSecret", unprotected(notes)[7071, "UDP"])
        self.assertIn("tls.allowPlain=false", unprotected(notes)[9090, "TCP"])
        self.assertEqual(unprotected(namespace.notes(matrix()["protected"])), {})

    def test_nodes_have_only_the_rights_that_they_need(self) -> None:
        namespace = Namespace()
        namespace.upgrade({})
        needed = ["list endpointslices", "get statefulset/trine", "update secret/trine-generated-key", "get pod/trine-2"]
        others = ["create secrets", "list secrets", "get secret/other", "update statefulset/trine", "get pod/other"]
        self.assertEqual([action for action in needed + others if namespace.may("trine", *action.split())], needed)

    def test_a_plain_upgrade_follows_each_way_to_scale(self) -> None:
        for version in VERSIONS:
            namespace = Namespace(version)
            for count in [3, 5, 4]:
                namespace.upgrade({"replicaCount": count})
            namespace.kubectl("scale", "statefulset/trine", "--replicas=3")
            with ThreadPoolExecutor(1) as pool:
                upgrade = pool.submit(namespace.upgrade, {"replicaCount": 5})
                if version == 4:
                    run_job(namespace, "trine-replicas")
                upgrade.result()
            self.assertEqual(replicas(namespace), 5)
            self.assertFalse(namespace.may("trine-replicas", "update", "statefulset/trine"))
            namespace.kubectl("rollout", "restart", "statefulset/trine")
            namespace.helm("rollback", "trine", 1)
            self.assertEqual(replicas(namespace), 3)
            namespace.upgrade({"replicaCount": 4, "image": {"tag": "next"}})
            self.assertEqual(replicas(namespace), 4)

    def test_the_manuals_command_adopts_the_manifests_and_can_be_repeated(self) -> None:
        page = (ROOT / "docs/operations/helm.md").read_text()
        [command] = re.findall(r"^helm (upgrade .*--take-ownership.*) --values values.yaml$", page, re.M)
        for version, folder in [(3, released("kubernetes")), (4, released("kubernetes")), (4, DEPLOY / "kubernetes")]:
            words = [CHART if word == "deploy/helm" else word for word in shlex.split(command)]
            if version == 3:
                words.remove("--server-side=false")
            namespace = Namespace(version)
            namespace.kubectl("apply", "--kustomize", folder)
            before = namespace.get("statefulset/trine")
            self.refuses(namespace, {}, "clusterKey.existingSecret=trine-cluster-key")
            for _ in range(2):
                namespace.helm(*words, values=WITH_KEY)
            changes = {"replicaCount": 5, "image": {"tag": "next"}, "config": {"listen": {"zipkin": "", "rpc": "0.0.0.0:7170"}}}
            namespace.helm("upgrade", "trine", CHART, values=WITH_KEY | changes | {"podDisruptionBudget": {"minAvailable": 4}})
            after = namespace.get("statefulset/trine")
            [container] = after["spec"]["template"]["spec"]["containers"]
            self.assertEqual(after["metadata"]["uid"], before["metadata"]["uid"])
            self.assertEqual((after["spec"]["replicas"], container["image"], container.get("lifecycle")), (5, "trine:next", None))
            self.assertNotIn(9411, [port["port"] for port in namespace.get("service/trine")["spec"]["ports"]])

    def test_one_flag_mends_an_adoption_by_chart_0_2_0(self) -> None:
        namespace = Namespace()
        namespace.kubectl("apply", "--kustomize", released("kubernetes"))
        namespace.upgrade(WITH_KEY, "--take-ownership", "--force-conflicts", chart=released("helm"))
        namespace.upgrade(WITH_KEY, "--server-side=false")
        namespace.upgrade(WITH_KEY | {"replicaCount": 5, "image": {"tag": "next"}})
        self.assertEqual(replicas(namespace), 5)

    def test_releases_with_one_name_share_a_cluster_and_old_bindings_hold(self) -> None:
        old, new = Namespace(), Namespace(3)
        old.upgrade(WITH_ROLES, chart=released("helm"))
        new.kubectl("create", "rolebinding", "own", "--clusterrole=trine-monitor-secrets", f"--serviceaccount={old.name}:trine")
        self.refuses(old, WITH_ROLES | WITH_KEY, "clusterKey.secondKey")
        notes = old.upgrade({}, "--reuse-values")
        self.assertIn(f"trine-monitor-secrets is now trine-monitor-secrets:{old.name}", notes)
        self.assertIn("has run without a key", notes)
        for namespace in [new, new, old]:
            namespace.upgrade(WITH_ROLES)
        for namespace, folder in [(old, "/var/lib/trine-agent"), (new, f"/var/lib/trine-agent.{new.name}")]:
            self.assertTrue(namespace.may("trine", "list", "nodes"))
            self.assertTrue(namespace.may("trine-agent", "watch", "pods", "--all-namespaces"))
            self.assertFalse(namespace.may("trine-agent", "get", "secrets"))
            state = namespace.get("daemonset/trine-agent")["spec"]["template"]["spec"]["volumes"][0]
            self.assertEqual(state["hostPath"]["path"], folder)
        self.assertTrue(old.may("trine", "get", "secrets", "--namespace", new.name))
        self.assertFalse(new.may("trine", "get", "secrets", "--namespace", old.name))
        old.upgrade({"rbac": {"monitors": True, "oldClusterRoles": "remove", "secretNamespaces": [new.name]}})
        self.assertEqual(old.kubectl("get", "clusterrole/trine-monitor-secrets", "--ignore-not-found"), "")
        self.assertTrue(old.may("trine", "get", "secrets", "--namespace", new.name))

    def test_volumes_change_only_by_the_steps_of_the_refusals(self) -> None:
        namespace = Namespace()
        namespace.upgrade({})
        smaller, larger = ({"persistence": {"size": size}} for size in ["100G", "1Ti"])
        self.refuses(namespace, smaller, "persistence.size: 100G is less than the 100Gi .* Set it to 100Gi again")
        namespace.notes({"persistence": {"size": "102400Mi"}})
        self.refuses(namespace, {"persistence": {"storageClassName": "-"}}, 'storageClassName: .* Set it to "" again')
        self.refuses(namespace, {"persistence": {"enabled": False}}, "persistence.enabled: .* Set it to true again")
        self.refuses(namespace, larger, "persistence.size: .* delete statefulset trine --cascade=orphan")
        eventually(lambda: namespace.get("persistentvolumeclaim/data-trine-0"))
        namespace.kubectl("delete", "statefulset/trine", "--cascade=orphan")
        self.refuses(namespace, smaller, "Set it to 100Gi again")
        larger["persistence"]["storageClassName"] = "-"
        namespace.upgrade(larger)
        namespace.upgrade(larger | {"replicaCount": 5})

    def test_fewer_nodes_are_refused_if_they_cannot_drain_themselves(self) -> None:
        namespace = Namespace()
        namespace.upgrade({"replicaCount": 5}, chart=released("helm"))
        self.refuses(namespace, {}, "replicaCount: 3 is less than the 5 .*trine admin drain")
        namespace.upgrade({"replicaCount": 5})
        self.refuses(namespace, {"rbac": {"create": False}}, "replicaCount: 3 is less than the 5")
        self.refuses(namespace, {"replicaCount": 1}, "one node keeps no copies")

    def test_chart_0_3_0_upgrades_and_rolls_back_and_keeps_the_ids_of_running_pods(self) -> None:
        for version in VERSIONS:
            namespace = Namespace(version)
            namespace.upgrade({}, chart=released("helm", "0.3.0"))
            claims = namespace.get("statefulset/trine")["spec"]["volumeClaimTemplates"]
            namespace.upgrade({})
            self.assertEqual(namespace.get("statefulset/trine")["spec"]["volumeClaimTemplates"], claims)
            # Argo CD compares the rendered claim with the one of the server.
            [claim] = named(render({}), "StatefulSet")["spec"]["volumeClaimTemplates"]
            self.assertEqual((claim["apiVersion"], claim["kind"]), (claims[0]["apiVersion"], claims[0]["kind"]))
            namespace.helm("rollback", "trine", 1)
        definition = {
            "group": "security.openshift.io",
            "scope": "Cluster",
            "names": {"plural": "constraints", "kind": "Constraint"},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}],
        }
        name = "constraints.security.openshift.io"
        kind = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition"}
        text = json.dumps(kind | {"metadata": {"name": name}, "spec": definition})
        run("kubectl", "--kubeconfig", KUBECONFIG, "create", "--filename=-", input=text)
        self.addCleanup(namespace.kubectl, "delete", "crd", name)
        eventually(lambda: namespace.kubectl("get", "--raw=/apis/security.openshift.io/v1"))
        namespace.kubectl("wait", "--for=jsonpath={.status.replicas}=3", "statefulset/trine")
        for place, user in [(namespace, 10001), (Namespace(), None)]:
            for _ in range(2):
                place.upgrade({})
                pod = place.get("statefulset/trine")["spec"]["template"]["spec"]
                self.assertEqual(pod["securityContext"].get("runAsUser"), user)

    def test_pods_can_drain_themselves_in_a_rollback_to_chart_0_2_0(self) -> None:
        for version in VERSIONS:
            namespace = Namespace(version)
            namespace.upgrade({}, chart=released("helm"))
            for count in [3, 5]:
                namespace.upgrade({"replicaCount": count})
            namespace.helm("rollback", "trine", 1)
            self.assertTrue(namespace.may("trine", "get", "statefulset/trine"))
            namespace.upgrade({})
            namespace.helm("uninstall", "trine")
            namespace.kubectl("wait", "--for=delete", "role/trine-rollback")

    def test_a_key_comes_and_goes_only_in_steps(self) -> None:
        namespace = Namespace()
        namespace.upgrade({"clusterKey": {"generate": False}})
        self.refuses(namespace, WITH_KEY, "clusterKey.secondKey")
        first = {"clusterKey": WITH_KEY["clusterKey"] | {"key": "", "secondKey": "key"}}
        in_file = {"config": {"cluster": {"key_file": "/etc/vault/key"}}}
        for step in [first, WITH_KEY | {"config": {"cluster": {"second_key": "none"}}}, WITH_KEY, in_file]:
            namespace.upgrade(step)
        self.refuses(namespace, {}, "clusterKey.existingSecret")
