"""The agent's objects in the manifests and in the chart, without a cluster."""

import re
import unittest

import manifests
from common import ROOT, Object, documents, named
from helm import NAMESPACE, matrix, render
from test_chart import normal, rendered

ENABLED: Object = {"agent": {"enabled": True}}


def agents(objects: list[Object]) -> dict[str, Object]:
    """Returns the agent's objects, by their kind."""
    return {o["kind"]: o for o in objects if "-agent" in o["metadata"]["name"]}


def flags(pod: Object) -> dict[str, str]:
    [container] = pod["containers"]
    return dict(argument.split("=", 1) for argument in container["args"] if "=" in argument)


class DaemonSet(unittest.TestCase):
    maxDiff = None

    def test_no_agent_runs_unless_it_is_asked_for(self) -> None:
        self.assertEqual(agents(rendered("default") + manifests.kustomized("kubernetes")), {})

    def test_the_chart_has_the_objects_of_the_manifests(self) -> None:
        ours = agents(normal(render(ENABLED)))
        theirs = agents(normal(manifests.kustomized("agent")))
        self.assertEqual(set(ours), {"ClusterRole", "ClusterRoleBinding", "ConfigMap", "DaemonSet", "ServiceAccount"})
        self.assertEqual(set(ours), set(theirs))
        del ours["DaemonSet"]["spec"]["template"]["metadata"]["annotations"]["checksum/config"]
        [container] = theirs["DaemonSet"]["spec"]["template"]["spec"]["containers"]
        container["args"] = [argument.replace("$(POD_NAMESPACE)", NAMESPACE) for argument in container["args"]]
        for kind, o in theirs.items():
            self.assertEqual(ours[kind]["metadata"].get("namespace"), o["metadata"].get("namespace"), kind)
            self.assertEqual(ours[kind] | {"metadata": None}, o | {"metadata": None}, kind)

    def test_the_account_reads_only_pods_and_node_metrics(self) -> None:
        pods = {("", "pods", "list"), ("", "pods", "watch")}
        for objects, expected in [(render(ENABLED), pods | {("", "nodes/metrics", "get")}), (rendered("minimal"), pods)]:
            account = agents(objects)["DaemonSet"]["spec"]["template"]["spec"]["serviceAccountName"]
            [binding] = [o for o in objects if any(subject["name"] == account for subject in o.get("subjects", []))]
            rules = named(objects, binding["roleRef"]["kind"], binding["roleRef"]["name"])["rules"]
            rights = {(g, r, v) for rule in rules for g in rule["apiGroups"] for r in rule["resources"] for v in rule["verbs"]}
            self.assertEqual(rights, expected)

    def test_the_pod_is_root_without_capabilities_and_writes_only_its_state(self) -> None:
        pod = agents(render(ENABLED))["DaemonSet"]["spec"]["template"]["spec"]
        [container] = pod["containers"]
        # Root and the folders of the host are all that keeps the pod out of the profile `restricted`.
        unprivileged = {"securityContext": pod["securityContext"] | {"runAsUser": 1, "runAsNonRoot": True}, "volumes": []}
        manifests.restricted(pod | unprivileged)
        self.assertEqual(manifests.FINDINGS, [])
        self.assertEqual(pod["securityContext"]["runAsUser"], 0)
        self.assertTrue(container["securityContext"]["readOnlyRootFilesystem"])
        writable = [mount["mountPath"] for mount in container["volumeMounts"] if not mount.get("readOnly")]
        self.assertEqual(writable, [flags(pod)["--state-dir"]])

    def test_each_file_of_a_flag_is_mounted_and_no_private_key(self) -> None:
        objects = agents(rendered("all"))
        pod = objects["DaemonSet"]["spec"]["template"]["spec"]
        mounts = {mount["name"]: mount["mountPath"] for mount in pod["containers"][0]["volumeMounts"]}
        self.assertCountEqual(mounts, [volume["name"] for volume in pod["volumes"]])
        files = [f"{mounts['config']}/{name}" for name in objects["ConfigMap"]["data"]]
        files += [f"{mounts[v['name']]}/{item['path']}" for v in pod["volumes"] if "secret" in v for item in v["secret"]["items"]]
        self.assertCountEqual(files, [value for flag, value in flags(pod).items() if flag.endswith("-file")])
        self.assertEqual(flags(pod)["--url"], "https://trine.example:9090")
        self.assertEqual(objects["ConfigMap"]["data"]["promtail.yaml"], matrix()["all"]["agent"]["config"])

    def test_agents_reach_the_nodes_as_clients_and_are_none_of_them(self) -> None:
        objects = rendered("all")
        agent = agents(objects)["DaemonSet"]["spec"]["template"]["metadata"]["labels"]
        node = named(objects, "StatefulSet", "store")["spec"]["template"]["metadata"]["labels"]
        policies = [named(objects, "NetworkPolicy", "store")]
        self.assertEqual([manifests.reaches(policies, node, agent, "TCP", port) for port in [9090, 7070]], [True, False])
        [service] = [o["spec"] for o in objects if o["kind"] == "Service" and manifests.is_selected(o["spec"]["selector"], agent)]
        self.assertEqual(service["internalTrafficPolicy"], "Local")

    def test_the_values_in_the_manual_render(self) -> None:
        examples = re.findall(r"^```yaml\n(agent:.*?)^```", (ROOT / "docs/agent/deployment.md").read_text(), re.M | re.S)
        self.assertTrue(examples)
        for example in examples:
            self.assertIn("DaemonSet", agents(render(documents(example)[0])))
