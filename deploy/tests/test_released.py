"""Values of earlier charts give the same ports, names and volumes today."""

import json
import pathlib
import shutil
import tempfile
import unittest

from common import CHART, Object, load, named
from helm import NAMESPACE, render, template
from released import released


def without_additions(given: Object) -> Object:
    """Removes the fields that chart 0.4.0 adds."""
    o: Object = json.loads(json.dumps(given).replace("=[::]:", "=0.0.0.0:"))
    spec = o.get("spec", {})
    for port in spec.get("ports", []):
        port.pop("appProtocol", None)
    for claim in spec.get("volumeClaimTemplates", []):
        claim.pop("apiVersion", None)
        claim.pop("kind", None)
    if o["kind"] == "NetworkPolicy":
        spec["ingress"][0]["ports"] = [port for port in spec["ingress"][0]["ports"] if "endPort" in port]
    return o


def interface(o: Object) -> object:
    """Returns the parts of an object that clients, data and running pods rely on."""
    o = without_additions(o)
    if o["kind"] in ("StatefulSet", "DaemonSet", "Job"):
        pod = o["spec"]["template"]["spec"]
        fields = ["name", "args", "ports", "volumeMounts"]
        containers = [{field: container.get(field) for field in fields} for container in pod["containers"]]
        return o["spec"] | {"template": o["spec"]["template"]["metadata"]["labels"]}, pod | {"containers": containers}
    # A pod of 0.2.0 reads trine.toml again if it restarts during the upgrade.
    return o.get("spec"), o.get("subjects"), o.get("data", {}).get("trine.toml"), sorted(o.get("data", {}))


def by_name(objects: list[Object]) -> dict[tuple[str, str, str], object]:
    return {(o["kind"], o["metadata"].get("namespace", ""), o["metadata"]["name"]): interface(o) for o in objects}


class Released(unittest.TestCase):
    maxDiff = None

    def test_the_values_of_0_2_0_keep_ports_names_and_volumes(self) -> None:
        files = [released("helm/values.yaml"), *released("tests/values").iterdir()]
        self.assertEqual(len(files), 4)
        # `helm upgrade --reuse-values` renders today's templates without today's defaults.
        reusing = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "chart")
        shutil.copytree(CHART, reusing)
        shutil.copy(files[0], reusing)
        for file in files:
            with self.subTest(file.name):
                objects = render(load(file))
                self.assertEqual(render(load(file), chart=reusing), objects)
                now = by_name(objects)
                for (kind, namespace, name), before in by_name(render(load(file), chart=released("helm"))).items():
                    is_renamed = kind.startswith("ClusterRole") or name.endswith("-monitor-secrets")
                    self.assertEqual(now.pop((kind, namespace, f"{name}:{NAMESPACE}" if is_renamed else name)), before, name)
                self.assertLessEqual(set(now), {("Secret", NAMESPACE, "trine-generated-key")})

    def test_the_values_of_0_3_0_keep_ports_names_and_volumes(self) -> None:
        old = released("helm", "0.3.0")
        reusing = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "chart")
        shutil.copytree(CHART, reusing)
        shutil.copy(old / "values.yaml", reusing)
        for file in [old / "values.yaml", *released("tests/values", "0.3.0").iterdir()]:
            before = by_name(render(load(file), chart=old))
            for chart in [CHART, reusing]:
                with self.subTest(file.name, chart=chart):
                    self.assertEqual(by_name(render(load(file), chart=chart)), before)

    def test_the_image_of_0_2_0_gets_the_pods_of_its_own_chart(self) -> None:
        values = {"image": {"tag": "0.2.0"}, "access": {"mode": "observe"}}
        now, before = (named(render(values, chart=chart), "StatefulSet") for chart in [CHART, released("helm")])
        self.assertEqual(without_additions(now)["spec"], before["spec"])

    def test_only_images_that_can_do_without_ipv6_listen_on_it(self) -> None:
        for tag, count in [("0.2.0", 0), ("v0.3.0", 0), ("", 3), ("0.30.0", 3)]:
            text = template({"image": {"tag": tag}, "agent": {"enabled": True, "otlp": {"enabled": True}}})
            self.assertEqual(text.count("[::]"), count, tag)
