"""Writes the generated files of deploy/: the chart's schema, and copies from deploy/grafana and deploy/agents.

`.ci/fix` runs it.
"""

import json
import pathlib
import re
import shutil
from typing import Any

from common import CHART, DEPLOY, ROOT, Object, load

TEXTS = {"type": "object", "additionalProperties": {"type": "string"}}
SCALAR = {"type": ["string", "number", "boolean"]}
LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
DURATION = "([0-9]+(ms|[smhdwy]))+"


def text(pattern: str) -> Object:
    return {"type": "string", "pattern": f"^({pattern})$"}


def one_of(*words: str) -> Object:
    return {"type": "string", "enum": list(words)}


def closed(properties: Object) -> Object:
    return {"type": "object", "additionalProperties": False, "properties": properties}


def items(schema: Object) -> Object:
    return {"type": "array", "items": schema}


QUANTITIES = {"type": "object", "additionalProperties": {"type": ["string", "number"]}}
NAME = "[a-z]([-a-z0-9]{0,61}[a-z0-9])?"
FILE = {"type": ["string", "object"]}
PORT = {"type": "integer", "minimum": 1, "maximum": 65535}
ALIAS = closed({"name": text(NAME), "port": PORT, "listener": {"type": "string"}}) | {"required": ["name", "port", "listener"]}
GRANT = closed(
    {"issuer": {"type": "string"}, "claims": items(text("[^=]+=.+")) | {"minItems": 1}}
    | {"scopes": items(one_of("read", "ingest", "rules", "write", "delete", "admin"))}
    | {key: items({"type": "string"}) for key in ["tenants", "only"]}
) | {"required": ["issuer", "claims", "scopes"]}
# `helm upgrade --reuse-values` keeps the defaults of the earlier chart. So the templates must do without each later value.
LATER = {
    "nameOverride",
    "image.registry",
    "persistence.enabled",
    "clusterKey.generate",
    "objectStore",
    "prometheus",
    "podDisruptionBudget.minAvailable",
    "rbac.oldClusterRoles",
    "grafana.datasources.tokenVariable",
    "grafana.datasources.demo",
    "grafana.datasources.scrapeInterval",
    "jobs",
    "defaultIds",
    "kubernetesEvents",
    "service.trafficDistribution",
    "access.signInSecret",
    "agent.serviceAccountToken",
}
# Many charts ask users to remove this value when they set minAvailable.
OPTIONAL = LATER | {"podDisruptionBudget.maxUnavailable"}
# Values whose default does not tell their form.
FORMS: dict[str, Object] = {
    "fullnameOverride": text("|[a-z]([-a-z0-9]{0,48}[a-z0-9])?"),
    "nameOverride": text(f"|{NAME}"),
    "replicaCount": {"type": "integer", "minimum": 1},
    "clusterDomain": text(rf"{LABEL}(\.{LABEL})*"),
    "image.pullPolicy": one_of("Always", "IfNotPresent", "Never"),
    "resources": closed({"requests": QUANTITIES, "limits": QUANTITIES, "claims": {"type": "array"}}),
    "persistence.size": text(r"[0-9]+(\.[0-9]+)?[MGTP]i?"),
    **{f"retention.{signal}": text(f"|forever|{DURATION}") for signal in ["metrics", "logs", "traces"]},
    "settings": {"type": "object", "additionalProperties": SCALAR},
    "access.mode": one_of("", "off", "observe", "required"),
    "access.grants": {"type": "object", "propertyNames": text(r"[-\w.@]{1,90}"), "additionalProperties": GRANT},
    "service.type": one_of("ClusterIP", "NodePort", "LoadBalancer"),
    "service.trafficDistribution": one_of("", "PreferClose", "PreferSameZone", "PreferSameNode"),
    "ingress.hosts": items({"type": "string"}),
    "ingress.pathType": one_of("Prefix", "Exact", "ImplementationSpecific"),
    "serviceMonitor.interval": text(f"|{DURATION}"),
    "serviceMonitor.scrapeTimeout": text(f"|{DURATION}"),
    **{
        f"podDisruptionBudget.{bound}": {"type": ["integer", "string"], "minimum": 0, "pattern": "^(|[0-9]+%)$"}
        for bound in ["maxUnavailable", "minAvailable"]
    },
    "persistence.accessModes": items(one_of("ReadWriteOnce", "ReadWriteOncePod", "ReadWriteMany")),
    "prometheus.alertmanagers": items(text("https?://[^@ ]+")),
    "prometheus.config": FILE,
    "prometheus.rules": {"type": "object", "propertyNames": text(r"\w[-.\w]*"), "additionalProperties": FILE},
    "prometheus.object": text(f"|{LABEL}/.+"),
    "kubernetesEvents.tenant": text(r"[-A-Za-z0-9!_.*'()]{0,150}"),
    "service.aliases": items(ALIAS | text(NAME) | {"type": ["string", "object"]}) | {"uniqueItems": True},
    "rbac.secretNamespaces": items(text(LABEL)),
    "rbac.oldClusterRoles": one_of("auto", "keep", "remove"),
    "grafana.datasources.tokenVariable": text("|[A-Za-z_][A-Za-z0-9_]*"),
    "grafana.datasources.scrapeInterval": text("|[0-9]+[smh]"),
    "defaultIds": one_of("auto", "keep", "remove"),
    "podAntiAffinity": one_of("hard", "soft"),
    "affinity": closed({key: {"type": "object"} for key in ["nodeAffinity", "podAffinity", "podAntiAffinity"]}),
    "nodeSelector": TEXTS,
    "podSecurityContext": {"type": "object"},
    "securityContext": {"type": "object"},
    "extraArgs": items({"type": "string"}),
    "extraEnv": items(
        closed({"name": {"type": "string"}, "value": {"type": "string"}, "valueFrom": {"type": "object"}})
        | {"required": ["name"]}
    ),
    "extraObjects": items({"type": ["object", "string"]}),
    "agent.stateDir": text("|/.+"),
    "agent.outboxSize": text("[0-9]+[KMGT]i?B"),
}
# These values of the agent have the forms of the nodes' values.
FORMS |= {
    f"agent.{name}": FORMS[name]
    for name in ["resources", "nodeSelector", "podSecurityContext", "securityContext", "extraArgs", "extraEnv"]
}


def plain(default: Any) -> Object:
    return {"type": {bool: "boolean", int: "integer", str: "string"}[type(default)]}


def config_schema() -> Object:
    """All keys of trine.toml, from the generated reference."""
    sections: dict[str, Object] = {}
    for name, page in re.findall(r"^## `\[([\w.]+)\]`\n(.*?)(?=^## |\Z)", (ROOT / "docs/config.md").read_text(), re.M | re.S):
        keys: Object = {}
        for key, written in re.findall(r"^\| `(\w+)` \| `(.*?)` \|", page, re.M):
            default = json.loads(written)
            if name == "listen":
                keys[key] = text("|.+:[0-9]{1,5}")
            elif "bytes" in key:
                keys[key] = {"type": ["integer", "string"]}
            elif isinstance(default, list):
                keys[key] = items(SCALAR)
            elif isinstance(default, dict):
                keys[key] = {"type": "object", "additionalProperties": SCALAR}
            else:
                keys[key] = plain(default)
        match name.split("."):
            case [outer, inner, "NAME"]:
                sections[outer]["properties"][inner] = {"type": "object", "additionalProperties": closed(keys)}
            case [outer, inner]:
                sections[outer]["properties"][inner] = closed(keys)
            case _:
                sections[name] = closed(keys)
    return closed(sections)


def schema_of(path: str, default: Any) -> Object:
    if path == "config":
        return config_schema()
    if path == "service.appProtocols":
        return closed({key: {"type": "string"} for key in config_schema()["properties"]["listen"]["properties"]})
    if path in FORMS:
        return FORMS[path]
    if path.lower().endswith(("labels", "annotations")):
        return TEXTS
    if isinstance(default, list):
        return items({"type": "object"})
    if not isinstance(default, dict):
        return plain(default)
    properties = {key: schema_of(f"{path}.{key}".lstrip("."), value) for key, value in default.items()}
    # `null` removes a value. The templates can do without lists and free maps only.
    required = [
        key
        for key, schema in properties.items()
        if key == "config" or "required" in schema or schema["type"] not in ("object", "array")
        if OPTIONAL.isdisjoint({path, f"{path}.{key}".lstrip(".")})
    ]
    return closed(properties) | {"required": required}


def files() -> dict[pathlib.Path, str]:
    """Returns the content that each generated file must have."""
    schema: Object = {"$schema": "http://json-schema.org/draft-07/schema#"} | schema_of("", load(CHART / "values.yaml"))
    # Helm passes these two to a chart that is a part of another one.
    schema["properties"] |= {"global": {"type": "object"}, "enabled": {"type": "boolean"}}
    provisioning = DEPLOY / "grafana/provisioning"
    copies = {"datasources.yaml": provisioning / "datasources/trine.yaml"}
    copies |= {f"dashboards/{path.name}": path for path in provisioning.glob("dashboards/trine/*.json")}
    contents = {CHART / "grafana" / name: source.read_text() for name, source in copies.items()}
    # Neither Helm nor Kustomize reads a file outside its own folder.
    jobs = (DEPLOY / "agents/node-jobs.yml").read_text()
    contents |= {folder / "agent/node-jobs.yml": jobs for folder in [CHART, DEPLOY / "kubernetes"]}
    return contents | {CHART / "values.schema.json": json.dumps(schema, indent=2) + "\n"}


if __name__ == "__main__":
    contents = files()
    shutil.rmtree(CHART / "grafana", ignore_errors=True)
    for file, content in contents.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content)
