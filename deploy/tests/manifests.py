"""Checks the references within deploy/, because no schema sees a Service that selects nothing or a missing data source.

Run as a program, it prints every finding and then fails.
"""

import json
import pathlib
import re
import sys

import yaml

from common import ROOT, VERSION, Object, documents

FINDINGS: list[str] = []
Labels = dict[str, str]


def expect(holds: object, what: str) -> None:
    if not holds:
        FINDINGS.append(what)


def kustomized(name: str) -> list[Object]:
    """Returns the objects that `.ci/deploy` has rendered: `kubernetes`, or the overlay `monitors`, `events` or `agent`."""
    return documents((ROOT / f"target/deploy/{name}.yaml").read_text())


def is_selected(selector: Labels, labels: Labels | None) -> bool:
    return labels is not None and selector.items() <= labels.items()


def kubernetes(objects: list[Object]) -> None:
    def of(kind: str) -> dict[str, Object]:
        return {o["metadata"]["name"]: o for o in objects if o["kind"] == kind}

    def selects(selector: Labels) -> bool:
        return bool(selector) and is_selected(selector, labels)

    for o in objects:
        expect("namespace" not in o["metadata"], f"{o['kind']} {o['metadata']['name']}: names a namespace")
    sets, services = of("StatefulSet"), of("Service")
    expect(list(sets) == ["trine"], f"one StatefulSet `trine`, not {list(sets)}")
    spec = sets["trine"]["spec"]
    pod = spec["template"]["spec"]
    labels = spec["template"]["metadata"]["labels"]
    [container] = pod["containers"]
    ports = {p["name"]: (p["containerPort"], p.get("protocol", "TCP")) for p in container["ports"]}

    expect(spec["replicas"] >= 3, "three replicas or more")
    expect(spec["podManagementPolicy"] == "Parallel", "pods start in parallel: one alone never becomes ready")
    expect(selects(spec["selector"]["matchLabels"]), "the StatefulSet selects its own pods")
    headless = services.get(spec["serviceName"])
    expect(headless is not None, f"Service {spec['serviceName']} of the StatefulSet is there")
    expect(headless and headless["spec"].get("clusterIP") == "None", "the StatefulSet's Service is headless")
    expect(headless and headless["spec"].get("publishNotReadyAddresses"), "pods find each other before they are ready")
    for name, service in services.items():
        expect(selects(service["spec"]["selector"]), f"Service {name} selects the pods")
        for port in service["spec"]["ports"]:
            target = ports.get(port["targetPort"])
            expect(target is not None, f"Service {name}: no container port {port['targetPort']}")
            expect(target == (port["port"], port.get("protocol", "TCP")), f"Service {name}: {port['name']} keeps its number")
    expect(pod["serviceAccountName"] in of("ServiceAccount"), "the service account is there")
    budgets = of("PodDisruptionBudget")
    expect(len(budgets) == 1, "one PodDisruptionBudget")
    for name, budget in budgets.items():
        expect(budget["spec"].get("maxUnavailable") == 1, f"PodDisruptionBudget {name}: one pod at a time")
        expect(selects(budget["spec"]["selector"]["matchLabels"]), f"PodDisruptionBudget {name} selects the pods")

    for probe, page in [("startupProbe", "/-/healthy"), ("livenessProbe", "/-/healthy"), ("readinessProbe", "/ready")]:
        get = container[probe]["httpGet"]
        expect(get["path"] == page and get["port"] in ports, f"{probe}: {page} on a port of the container")
    expect(pod["terminationGracePeriodSeconds"] >= 60, "time to hand over leaders")
    expect(pod["securityContext"]["runAsNonRoot"], "not as root")
    expect(container["securityContext"]["readOnlyRootFilesystem"], "a read-only root file system")
    expect(container["resources"]["limits"]["memory"] == container["resources"]["requests"]["memory"], "memory is reserved")
    spread = {c["topologyKey"] for c in pod["topologySpreadConstraints"]}
    expect("topology.kubernetes.io/zone" in spread, "pods are spread over zones")

    restricted(pod)
    network(list(of("NetworkPolicy").values()), labels, ports)

    volumes = {v["name"]: v for v in pod["volumes"]}
    claims = {c["metadata"]["name"] for c in spec["volumeClaimTemplates"]}
    mounts = {m["name"]: m["mountPath"] for m in container["volumeMounts"]}
    expect(set(mounts) == set(volumes) | claims, "what is mounted is what there is")
    config = of("ConfigMap").get(volumes["config"]["configMap"]["name"])
    expect(config is not None, "the ConfigMap that the pods mount is rendered")
    source = (ROOT / "deploy/kubernetes/trine.toml").read_text()
    expect(config and config["data"]["trine.toml"] == source, "the ConfigMap is deploy/kubernetes/trine.toml")
    expect(f"--config={mounts['config']}/trine.toml" in container["args"], "the node reads what is mounted")
    expect(volumes["cluster-key"]["secret"]["secretName"] == "trine-cluster-key", "the cluster key is a Secret's")
    key = f"{mounts['cluster-key']}/key"
    env = {e["name"]: e.get("value") for e in container["env"]}
    secrets = [e["valueFrom"]["secretKeyRef"] for e in container["env"] if "secretKeyRef" in e.get("valueFrom", {})]
    expect([(s["name"], s["key"]) for s in secrets] == [("trine-cluster-key", "key")], "the node's key is the Secret's")
    expect(env["TRINE_CLUSTER_KEY_FILE"] == key, "commands in the pod are answered where requests need tokens")
    expect(env["TRINE__NODE__STOP_GRACE_S"] == str(pod["terminationGracePeriodSeconds"]), "the node knows its grace period")
    expect(env["TRINE__CLUSTER__STATEFUL_SET"] in sets, "the node knows its StatefulSet")
    advertise = [a for a in container["args"] if a.startswith("--advertise=")]
    expect(advertise and f".{spec['serviceName']}." in advertise[0], "pods advertise their stable name")


def restricted(pod: Object) -> None:
    """Kubernetes' profile `restricted` (Pod Security Standards), as far as it concerns these pods."""
    volumes = {"configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "persistentVolumeClaim", "projected", "secret"}
    expect(not any(pod.get(key) for key in ["hostNetwork", "hostPID", "hostIPC"]), "restricted: no namespace of the host")
    for volume in pod.get("volumes", []):
        expect(set(volume) - {"name"} <= volumes, f"restricted: volume {volume['name']}")
    for container in pod["containers"] + pod.get("initContainers", []):
        context = {**pod["securityContext"], **container["securityContext"]}
        expect(context.get("allowPrivilegeEscalation") is False, "restricted: no more privileges")
        expect(context.get("runAsNonRoot") is True and context.get("runAsUser") != 0, "restricted: not as root")
        expect(context.get("seccompProfile", {}).get("type") in ["RuntimeDefault", "Localhost"], "restricted: seccomp")
        expect(context.get("capabilities", {}).get("drop") == ["ALL"], "restricted: no capabilities")
        expect(not context["capabilities"].get("add"), "restricted: no capability is added")
        expect(not any("hostPort" in port for port in container.get("ports", [])), "restricted: no port of the host")


def reaches(policies: list[Object], labels: Labels, peer: Labels | None, protocol: str, port: int) -> bool:
    """Whether a pod with the labels `peer`, or a stranger (None), may connect to a port of a pod with `labels`."""

    def selects(selector: Object, pod: Labels | None) -> bool:
        return is_selected(selector.get("matchLabels", {}), pod)

    isolating = [p for p in policies if "Ingress" in p["spec"]["policyTypes"] and selects(p["spec"]["podSelector"], labels)]
    for rule in [rule for policy in isolating for rule in policy["spec"].get("ingress", [])]:
        is_peer = "from" not in rule or any(selects(source["podSelector"], peer) for source in rule["from"])
        is_port = "ports" not in rule or any(
            entry.get("protocol", "TCP") == protocol and entry["port"] <= port <= entry.get("endPort", entry["port"])
            for entry in rule["ports"]
        )
        if is_peer and is_port:
            return True
    return not isolating


def network(policies: list[Object], labels: Labels, ports: dict[str, tuple[int, str]]) -> None:
    """Only the ports between nodes are closed, and only to others than the nodes."""
    of_nodes = {ports["rpc"], ports["gossip"]}
    others = {(port, protocol) for port in [1, 514, 6831, 7069, 7072, 65535] for protocol in ["TCP", "UDP"]}
    for port, protocol in set(ports.values()) | others:
        is_open = reaches(policies, labels, None, protocol, port)
        expect(is_open == ((port, protocol) not in of_nodes), f"NetworkPolicy: strangers and {protocol} port {port}")
        expect(reaches(policies, labels, labels, protocol, port), f"NetworkPolicy: nodes and {protocol} port {port}")
    without_ranges = json.loads(json.dumps(policies), object_hook=lambda o: {k: v for k, v in o.items() if k != "endPort"})
    for port, protocol in ports.values():
        is_open = reaches(without_ranges, labels, None, protocol, port)
        expect(is_open == ((port, protocol) not in of_nodes), f"NetworkPolicy without ranges: {protocol} port {port}")


def grafana(path: pathlib.Path) -> None:
    """Each tenant has three data sources, and each link leads to one of the same tenant."""
    sources = yaml.safe_load(path.read_text())["datasources"]
    known = {s["uid"]: (s.get("secureJsonData", {}).get("httpHeaderValue1"), s["type"]) for s in sources}
    expected = [(tenant, kind) for tenant in ["$TRINE_TENANT", "demo", "trine"] for kind in ["loki", "prometheus", "tempo"]]
    expect(sorted(known.values(), key=str) == expected, f"{path.name}: one source of each kind for each tenant")
    links = {"exemplarTraceIdDestinations": "tempo", "derivedFields": "tempo", "tracesToLogsV2": "loki"}
    links |= {"tracesToMetrics": "prometheus", "serviceMap": "prometheus"}
    for source in sources:
        tenant = known[source["uid"]][0]
        expect(source["jsonData"]["httpHeaderName1"] == "X-Scope-OrgID", f"{path.name}: {source['uid']} names a tenant")
        for key, kind in links.items():
            found = source["jsonData"].get(key, [])
            for link in found if isinstance(found, list) else [found]:
                expect(known.get(link["datasourceUid"]) == (tenant, kind), f"{path.name}: {key} of {source['uid']}")


def compose(path: pathlib.Path) -> None:
    document = yaml.safe_load(path.read_text())
    published, names = [], set(document["services"])
    for name, service in document["services"].items():
        is_released = service["image"] == f"${{TRINE_IMAGE:-trine:{VERSION}}}"
        expect(is_released or name in ("grafana", "alertmanager"), f"compose {name}: runs the image of this release")
        for volume in service.get("volumes", []):
            origin = volume.split(":")[0]
            known = (path.parent / origin).exists() if origin.startswith(".") else origin in document["volumes"]
            expect(known, f"compose {name}: volume {origin} is there")
        expect(all(p.startswith("127.0.0.1:") for p in service.get("ports", [])), f"compose {name}: ports only on 127.0.0.1")
        published += [(p.split(":")[1], p.endswith("/udp")) for p in service.get("ports", [])]
        expect(set(service.get("depends_on", [])) <= names, f"compose {name}: what it depends on is there")
        joined = service.get("environment", {}).get("TRINE__CLUSTER__JOIN", "[]")
        hosts = {address.split(":")[0] for address in yaml.safe_load(joined)}
        expect(hosts <= names, f"compose {name}: joins {hosts}")
    expect(len(published) == len(set(published)), f"compose: a port is published twice: {sorted(published)}")
    provisioning = (ROOT / "deploy/grafana/provisioning/datasources/trine.yaml").read_text()
    for variable in set(re.findall(r"(?<!\$)\$\{?(TRINE_\w+)", provisioning)) - {"TRINE_TOKEN"}:
        expect(variable in document["services"]["grafana"]["environment"], f"compose grafana: sets {variable}")
    expect(len([n for n in names if n.startswith("trine")]) == 3, "compose: three nodes")


def dockerfile(path: pathlib.Path) -> None:
    lines = path.read_text().splitlines()
    stages = [line.split()[1] for line in lines if line.startswith("FROM ")]
    expect(stages[1:] == ["scratch"], "Dockerfile: built in one stage, run in an empty one")
    users = [line.split()[1] for line in lines if line.startswith("USER ")]
    expect(users and users[-1] == "10001:10001", "Dockerfile: ends as the user that the pods run as")


if __name__ == "__main__":
    kubernetes(kustomized("kubernetes"))
    grafana(ROOT / "deploy/grafana/provisioning/datasources/trine.yaml")
    compose(ROOT / "deploy/compose/docker-compose.yml")
    dockerfile(ROOT / "deploy/docker/Dockerfile")
    for finding in FINDINGS:
        print(f"deploy: does not hold: {finding}", file=sys.stderr)
    sys.exit(1 if FINDINGS else 0)
