"""Makes containers out of rendered pods, with the variables, files and names that Kubernetes gives them."""

import pathlib
import re

from common import Object, named
from helm import NAMESPACE
from runtime import Container, dns

DOMAIN = f"{NAMESPACE}.svc.cluster.local"
SEARCH = f"{DOMAIN} svc.cluster.local cluster.local"
NODE = "worker-1"
Secrets = dict[str, dict[str, str]]


def expanded(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: variables.get(found[1], found[0]) if found[1] else "$", text)


def environment(container: Object, name: str, secrets: Secrets) -> dict[str, str]:
    fields = {"metadata.name": name, "metadata.namespace": NAMESPACE, "metadata.labels['topology.kubernetes.io/zone']": name[-1]}
    fields["spec.nodeName"] = NODE
    variables: dict[str, str] = {}
    for entry in container["env"]:
        source = entry.get("valueFrom", {})
        if "fieldRef" in source:
            variables[entry["name"]] = fields[source["fieldRef"]["fieldPath"]]
        elif "secretKeyRef" in source:
            variables[entry["name"]] = secrets[source["secretKeyRef"]["name"]][source["secretKeyRef"]["key"]]
        else:
            variables[entry["name"]] = expanded(entry["value"], variables)
    return variables


def create(
    pod: Object, name: str, objects: list[Object], secrets: Secrets, host: pathlib.Path | None = None
) -> tuple[Container, list[str]]:
    """Returns the container of a pod, and its arguments. The folder `host` stands for the root of the machine."""
    [spec] = pod["containers"]
    volumes = {volume["name"]: volume for volume in pod.get("volumes", [])}
    files: dict[str, str] = {}
    claim = ""
    host_mounts: list[tuple[pathlib.Path, Object]] = []
    for mount in spec.get("volumeMounts", []):
        match volumes.get(mount["name"]):
            case {"configMap": source}:
                entries = named(objects, "ConfigMap", source["name"])["data"]
            case {"secret": source}:
                entries = secrets[source["secretName"]]
            case {"hostPath": source}:
                assert host is not None, f"{name} needs a folder that stands for its machine"
                entries = {}
                host_mounts.append((host / source["path"].lstrip("/"), mount))
            case _:
                entries, claim = {}, mount["mountPath"]
        files |= {f"{mount['mountPath']}/{key}": text for key, text in entries.items()}
    variables = environment(spec, name, secrets)
    container = Container(variables, files, claim, SEARCH)
    container.is_root = pod["securityContext"]["runAsUser"] == 0
    for folder, mount in host_mounts:
        folder.mkdir(parents=True, exist_ok=True)
        container.mount(folder, mount["mountPath"], mount.get("readOnly", False))
    return container, [expanded(argument, variables) for argument in spec["args"]]


def start_nodes(objects: list[Object], secrets: Secrets) -> list[Container]:
    """Starts the pods of the StatefulSet. The name of each Service leads to all of them."""
    spec = named(objects, "StatefulSet")["spec"]
    pods = [create(spec["template"]["spec"], f"trine-{number}", objects, secrets) for number in range(spec["replicas"])]
    for service in (o for o in objects if o["kind"] == "Service"):
        dns()[f"{service['metadata']['name']}.{DOMAIN}"] = [container.address for container, _ in pods]
    for number, (container, _) in enumerate(pods):
        dns()[f"trine-{number}.{spec['serviceName']}.{DOMAIN}"] = [container.address]
    for container, arguments in pods:
        container.start(arguments)
    return [container for container, _ in pods]
