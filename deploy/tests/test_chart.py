"""The chart as Helm renders it, without a cluster."""

import copy
import functools
import json
import os
import pathlib
import re
import tempfile
import tomllib
import unittest
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import hcl2
from kubernetes_validate import utils as kubernetes  # type: ignore[import-untyped]

import generate
import manifests
from common import CHART, DEPLOY, ROOT, VERSION, Failed, Object, documents, load, named, run
from helm import NAMESPACE, VERSIONS, helm, matrix, render, template

# The library reads megabytes of definitions again for each object.
kubernetes.schema_contents = functools.cache(kubernetes.schema_contents)
WITH_KEY = {"clusterKey": {"existingSecret": "trine-cluster-key"}}


@functools.cache
def rendered(name: str) -> list[Object]:
    return render(matrix()[name])


def leaves(schema: Object, path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Yields the path of each value of values.yaml."""
    for key, below in schema["properties"].items():
        yield from leaves(below, (*path, key)) if "required" in below else [(*path, key)]


def without(values: Object, path: tuple[str, ...]) -> Object | None:
    """Returns the values with one left at its default, or None if they do not set it."""
    values = copy.deepcopy(values)
    parent: Object = functools.reduce(lambda above, key: above.get(key, {}), path[:-1], values)
    return None if parent.pop(path[-1], None) is None else values


def normal(value: Any, key: str = "") -> Any:
    """Removes what Kubernetes takes for the same: defaults, and the order of lists that it merges by name."""
    defaults = [("protocol", "TCP"), ("scheme", "HTTP"), ("type", "ClusterIP"), ("imagePullPolicy", "IfNotPresent")]
    if isinstance(value, dict):
        return {k: normal(v, k) for k, v in value.items() if (k, v) not in defaults}
    if isinstance(value, list):
        items = [normal(item) for item in value]
        return sorted(items, key=lambda item: json.dumps(item, sort_keys=True)) if key in ("ports", "volumes") else items
    if key == "name":
        # Kustomize cannot put the namespace into the names of ClusterRoles.
        value = value.removesuffix(f":{NAMESPACE}")
    # Kustomize puts a hash behind the name of the ConfigMap. The chart has it in an annotation.
    return re.sub(r"^(trine(-agent)?-config)-\w+$", r"\1", value) if isinstance(value, str) else value


class Chart(unittest.TestCase):
    maxDiff = None

    def test_generated_files_are_current(self) -> None:
        files = generate.files()
        stale = [path for path, text in files.items() if not path.exists() or path.read_text() != text]
        stale += [path for path in (CHART / "grafana").rglob("*.*") if path not in files]
        self.assertEqual(stale, [], "run .ci/fix")

    def test_versions_equal_that_of_the_binary(self) -> None:
        chart = load(CHART / "Chart.yaml")
        [image], [agent] = (
            load(DEPLOY / folder / "kustomization.yaml")["images"] for folder in ["kubernetes", "kubernetes/agent"]
        )
        self.assertEqual({chart["version"], chart["appVersion"], image["newTag"], agent["newTag"]}, {VERSION})

    def test_both_versions_lint_and_render_the_same_each_time(self) -> None:
        def check(name: str, version: int) -> None:
            helm(version, "lint", "--strict", "--kube-version", "1.30.0", CHART, values=matrix()[name])
            first = template(matrix()[name], version)
            self.assertEqual(first, template(matrix()[name], version), name)
            self.assertEqual(documents(first), rendered(name), name)

        with ThreadPoolExecutor(2) as pool:
            list(pool.map(lambda case: check(*case), [(name, version) for name in matrix() for version in VERSIONS]))

    def test_objects_are_valid_from_kubernetes_1_30_on(self) -> None:
        versions = sorted({kubernetes.major_minor(v) for v in kubernetes.all_versions() if int(v.split(".")[1]) >= 30})
        self.assertEqual(versions[0], "1.30")
        objects = [o for name in matrix() for o in rendered(name)]
        objects += [o for name in ["monitors", "events", "agent"] for o in manifests.kustomized(name)]
        # Kubernetes has no schema of the operator's kind. The test of the monitor reads its fields.
        for text in {json.dumps(o) for o in objects if o["kind"] != "ServiceMonitor"}:
            for version in versions:
                kubernetes.validate(json.loads(text), version, strict=True)

    def test_each_value_changes_something(self) -> None:
        def has_effect(path: tuple[str, ...]) -> bool:
            name, values = next((n, v) for n in ["all", "minimal", "stack"] if (v := without(matrix()[n], path)) is not None)
            try:
                return render(values) != rendered(name)
            except Failed as refusal:
                # Another value needs this one, and the chart says so.
                return "execution error" in str(refusal) and ".".join(path) in str(refusal)

        paths = list(leaves(generate.schema_of("", load(CHART / "values.yaml"))))
        unset = [path for path in paths if all(without(matrix()[name], path) is None for name in ["all", "minimal", "stack"])]
        self.assertEqual(unset, [], "add them to values/all.yaml")
        with ThreadPoolExecutor(2) as pool:
            self.assertEqual([path for path, has in zip(paths, pool.map(has_effect, paths), strict=True) if not has], [])

    def test_objects_equal_those_of_the_manifests(self) -> None:
        values = WITH_KEY | {"rbac": {"monitors": True}}
        ours = {(o["kind"], o["metadata"]["name"]): o for o in normal(render(values))}
        theirs = {(o["kind"], o["metadata"]["name"]): o for o in normal(manifests.kustomized("monitors"))}
        self.assertEqual(set(ours) - set(theirs), {("ConfigMap", "trine-datasources"), ("ConfigMap", "trine-dashboards")})
        del ours["StatefulSet", "trine"]["spec"]["template"]["metadata"]["annotations"]
        for key, o in theirs.items():
            self.assertEqual(ours[key]["metadata"].get("namespace"), o["metadata"].get("namespace"), key)
            for field in set(o) - {"metadata", "data"}:
                self.assertEqual(ours[key][field], o[field], key)
        chart, file = (tomllib.loads(side["ConfigMap", "trine-config"]["data"]["trine.toml"]) for side in (ours, theirs))
        # The chart names the default listeners, too, and leaves the retention to its Job. A variable has the grace period.
        del file["storage"], chart["node"]["stop_grace_s"]
        self.assertEqual(chart, file | {"listen": chart["listen"] | file["listen"]})

    def test_pods_are_restricted_and_only_nodes_reach_the_ports_between_nodes(self) -> None:
        for name in ["default", "protected"]:
            objects = rendered(name)
            pod = named(objects, "StatefulSet")["spec"]["template"]
            [container] = pod["spec"]["containers"]
            ports = {p["name"]: (p["containerPort"], p["protocol"]) for p in container["ports"]}
            manifests.restricted(pod["spec"])
            manifests.network([named(objects, "NetworkPolicy")], pod["metadata"]["labels"], ports)
        manifests.restricted(named(rendered("protected"), "Job", "trine-settings")["spec"]["template"]["spec"])
        self.assertEqual(manifests.FINDINGS, [])

    def test_the_job_reaches_the_nodes_and_is_none_of_them(self) -> None:
        objects = rendered("all")
        job = named(objects, "Job", "store-settings")["spec"]["template"]["metadata"]["labels"]
        node = named(objects, "StatefulSet", "store")["spec"]["template"]["metadata"]["labels"]
        policies = [named(objects, "NetworkPolicy", "store")]
        peers = [job, node, {"app": "agent"}, {"app": "stranger"}]
        self.assertEqual([manifests.reaches(policies, node, peer, "TCP", 9090) for peer in peers], [True, True, True, False])
        self.assertEqual([manifests.reaches(policies, node, peer, "TCP", 7070) for peer in peers], [False, True, False, False])
        self.assertFalse(named(objects, "Service", "store")["spec"]["selector"].items() <= job.items())

    def test_a_mesh_takes_no_encrypted_port_for_plain_http(self) -> None:
        for name, of_clients in [("default", None), ("protected", "tls"), ("minimal", "tcp"), ("all", "tls")]:
            for port in [port for o in rendered(name) if o["kind"] == "Service" for port in o["spec"]["ports"]]:
                # The agents' ports name no protocol, and have no TLS.
                usual = of_clients if port.get("protocol") == "TCP" else None
                special = {"rpc": "tcp", "loki": "https" if name == "all" else usual}
                self.assertEqual(port.get("appProtocol"), special.get(port["targetPort"], usual), (name, port))
        pod = named(rendered("all"), "Job", "store-settings")["spec"]["template"]["metadata"]
        self.assertEqual(pod["labels"], {"app.kubernetes.io/name": "store-settings", "sidecar.istio.io/inject": "false"})
        self.assertEqual(pod["annotations"], {"linkerd.io/inject": "disabled"})

    def test_openshift_chooses_the_ids_that_the_user_has_not_set(self) -> None:
        def ids(objects: list[Object]) -> list[set[str]]:
            pods = [o["spec"]["template"]["spec"] for o in objects if o["kind"] in ("StatefulSet", "Job")]
            return [set(pod["securityContext"]) & {"runAsUser", "runAsGroup", "fsGroup"} for pod in pods]

        cases: list[tuple[Object, set[str]]] = [
            ({}, set()),
            ({"podSecurityContext": {"fsGroup": 1000680000}}, {"fsGroup"}),
            ({"defaultIds": "keep"}, {"runAsUser", "runAsGroup", "fsGroup"}),
        ]
        flags = ["--kube-version=1.30.0", "--api-versions=security.openshift.io/v1"]
        for values, expected in cases:
            for version in VERSIONS:
                text = helm(version, "template", "trine", CHART, *flags, values=values | {"retention": {"logs": "1d"}})
                self.assertEqual(ids(documents(text)), [expected, expected], values)
        overlay = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        base = os.path.relpath(DEPLOY / "kubernetes", overlay)
        (overlay / "kustomization.yaml").write_text(f"resources: [{base}]\ncomponents: [{base}/openshift]\n")
        self.assertEqual(ids(documents(run("kubectl", "kustomize", overlay))), [set()])

    def test_commands_in_a_pod_have_a_temporary_folder(self) -> None:
        for name in ["default", "protected"]:
            [container] = named(rendered(name), "StatefulSet")["spec"]["template"]["spec"]["containers"]
            [folder] = [variable["value"] for variable in container["env"] if variable["name"] == "TMPDIR"]
            self.assertIn({"name": "data", "mountPath": folder}, container["volumeMounts"])

    def test_the_monitor_scrapes_each_node_once(self) -> None:
        objects = rendered("all")
        monitor = named(objects, "ServiceMonitor", "store")["spec"]
        wanted = monitor["selector"]["matchLabels"].items()
        [service] = [o for o in objects if o["kind"] == "Service" and wanted <= o["metadata"]["labels"].items()]
        [endpoint] = monitor["endpoints"]
        self.assertIn(endpoint["port"], [port["name"] for port in service["spec"]["ports"]])
        self.assertEqual((endpoint["scheme"], endpoint["tlsConfig"]["serverName"]), ("https", "trine.example"))
        self.assertEqual(endpoint["authorization"], {"credentials": {"name": "reader", "key": "token"}})

    def test_the_config_enables_the_tier(self) -> None:
        section = {"url": "s3://telemetry", "credentials": "web-identity", "enable_tier": True}
        objects = render({"image": {"tag": "7"}, "config": {"object_store": section}})
        written = tomllib.loads(named(objects, "ConfigMap", "trine-config")["data"]["trine.toml"])
        self.assertEqual(written["object_store"], section)

    def test_text_stays_text(self) -> None:
        written = tomllib.loads(named(rendered("protected"), "ConfigMap", "trine-config")["data"]["trine.toml"])
        for section, keys in matrix()["protected"]["config"].items():
            for key, value in keys.items():
                self.assertEqual(repr(written[section][key]), repr(value))
        self.assertEqual(named(rendered("all"), "ConfigMap", "rules"), matrix()["all"]["extraObjects"][0])
        job = named(render({"settings": {"a": '$(TRINE_URL) "b": #'}}), "Job", "trine-settings")
        self.assertEqual(job["spec"]["template"]["spec"]["containers"][0]["args"][-1], 'a=$$(TRINE_URL) "b": #')

    def test_no_template_asks_whether_it_installs_or_makes_a_key(self) -> None:
        for path in (CHART / "templates").iterdir():
            self.assertNotRegex(path.read_text(), r"IsInstall|IsUpgrade|\.Revision|\brand[A-Z]|\bgen[A-Z]|uuidv4", path.name)
        self.assertEqual(
            set(named(rendered("default"), "Secret", "trine-generated-key")), {"apiVersion", "kind", "metadata", "type"}
        )
        self.assertNotIn("generated-key", template({"serviceAccount": {"create": False}}))

    def test_rule_files_join_each_form_of_a_prometheus_file(self) -> None:
        rest = "global:\n  external_labels: {debug: on, version: 1.10}\n"
        cases: list[tuple[object, str, list[str]]] = [
            ("", "", []),
            (rest.strip(), rest, []),
            (f"rule_files:\n- '*.yml'\n\n# more\n- /rules/*\n{rest}", rest, ["/rules/*"]),
            (f"{rest}rule_files: [a.yml]", rest, []),
            ('{"global": {"scrape_interval": "5s"}}', "scrape_interval: 5s", []),
            ({"global": {"sample_limit": 10000000}, "rule_files": ["/r"]}, "sample_limit: 10000000", ["/r"]),
        ]
        for config, kept, paths in cases:
            objects = render({"prometheus": {"config": config, "rules": {"a.yml": "groups: [] # {{ x }}"}}})
            files = named(objects, "ConfigMap", "trine-prometheus")["data"]
            self.assertEqual(files["a.yml"], "groups: [] # {{ x }}")
            self.assertIn(kept, files["prometheus.yml"])
            self.assertEqual(files["prometheus.yml"].count("rule_files"), 1)
            self.assertEqual(documents(files["prometheus.yml"])[0]["rule_files"], ["a.yml", *paths])

    def test_values_for_prometheus_bring_the_rights_that_they_need(self) -> None:
        discovering = render({"prometheus": {"config": "scrape_configs: [{job_name: a, kubernetes_sd_configs: [role: pod]}]"}})
        for objects, roles in [
            (discovering, {"trine-monitors"}),
            (rendered("stack"), {"trine-stack-monitors", "trine-stack-monitor-secrets"}),
            (rendered("minimal"), {"trine-agent"}),
        ]:
            self.assertEqual({o["metadata"]["name"] for o in normal(objects) if o["kind"] == "ClusterRole"}, roles)

    def test_one_value_turns_events_on_and_brings_their_right(self) -> None:
        def events(values: Object) -> tuple[Object | None, list[Object]]:
            objects = render(values)
            config = tomllib.loads(named(objects, "ConfigMap", "trine-config")["data"]["trine.toml"])
            return config.get("kubernetes_events"), [o for o in objects if "-events" in o["metadata"]["name"]]

        on: Object = {"kubernetesEvents": {"enabled": True}}
        section, rights = events(on)
        self.assertEqual(section, {"enabled": True, "tenant": ""})
        [role, binding] = normal(rights)
        self.assertEqual(role["rules"], [{"apiGroups": [""], "resources": ["events"], "verbs": ["list", "watch"]}])
        self.assertEqual(
            events({"kubernetesEvents": {"enabled": True, "tenant": "7"}}), ({"enabled": True, "tenant": "7"}, rights)
        )
        self.assertEqual(events(on | {"rbac": {"oldClusterRoles": "keep"}}), (section, rights))
        self.assertEqual(events(on | {"rbac": {"create": False}}), (section, []))
        self.assertEqual(events({"config": {"kubernetes_events": {"enabled": True}}}), ({"enabled": True}, rights))
        # An upgrade with --reuse-values lacks the value.
        self.assertEqual([events({}), events({"kubernetesEvents": None})], [(None, [])] * 2)
        with self.assertRaisesRegex(Failed, "before 0.4 does not know kubernetesEvents"):
            render(on | {"image": {"tag": "0.3.0"}})

        plain = manifests.kustomized("events")
        self.assertEqual(named(plain, "ClusterRole", "trine-events")["rules"], role["rules"])
        for field in ["roleRef", "subjects"]:
            self.assertEqual(named(plain, "ClusterRoleBinding", "trine-events")[field], binding[field])
        [container] = named(plain, "StatefulSet")["spec"]["template"]["spec"]["containers"]
        self.assertIn({"name": "TRINE__KUBERNETES_EVENTS__ENABLED", "value": "true"}, container["env"])

    def test_aliases_lead_to_the_nodes(self) -> None:
        main, loki, gateway = (named(rendered("all"), "Service", name)["spec"] for name in ["store", "loki", "mimir-nginx"])
        self.assertEqual(loki, {key: main[key] for key in ["selector", "ports", "trafficDistribution"]})
        self.assertEqual([(port["port"], port["targetPort"]) for port in gateway["ports"]], [(80, "mimir")])

    def test_only_the_services_for_any_pod_prefer_a_zone(self) -> None:
        def preferences(name: str) -> dict[str, str]:
            specs = {o["metadata"]["name"]: o["spec"] for o in rendered(name) if o["kind"] == "Service"}
            return {service: spec["trafficDistribution"] for service, spec in specs.items() if "trafficDistribution" in spec}

        self.assertEqual(preferences("default"), {})
        self.assertEqual(preferences("all"), dict.fromkeys(["store", "loki", "mimir-nginx"], "PreferClose"))

    def test_two_releases_share_no_name_and_no_pod(self) -> None:
        names = [
            {(o["kind"], o["metadata"]["name"]) for o in objects} for objects in (rendered("default"), render({}, release="b"))
        ]
        self.assertEqual(names[0] & names[1], set())
        self.assertEqual(
            named(render({}, release="b"), "Service", "b-trine")["spec"]["selector"], {"app.kubernetes.io/name": "b-trine"}
        )

    def test_grafana_gets_the_files_of_deploy_grafana(self) -> None:
        provisioning = DEPLOY / "grafana/provisioning"
        sources, dashboards = (named(rendered("default"), "ConfigMap", f"trine-{n}") for n in ["datasources", "dashboards"])
        self.assertEqual(sources["metadata"]["labels"]["grafana_datasource"], "1")
        self.assertEqual(dashboards["metadata"]["labels"]["grafana_dashboard"], "1")
        expected = load(provisioning / "datasources/trine.yaml")
        with_demo = named(render({"grafana": {"datasources": {"demo": True}}}), "ConfigMap", "trine-datasources")
        self.assertEqual(len(documents(with_demo["data"]["trine.yaml"])[0]["datasources"]), len(expected["datasources"]))
        expected["datasources"] = [source for source in expected["datasources"] if "(demo)" not in source["name"]]
        for source in expected["datasources"]:
            source["url"] = f"http://trine.{NAMESPACE}.svc:9090"
            for key in ["isDefault", "basicAuth", "basicAuthUser"]:
                source.pop(key, None)
            if source["type"] == "tempo":
                del source["jsonData"]["httpHeaderName3"], source["secureJsonData"]["httpHeaderValue3"]
                source["jsonData"]["streamingEnabled"] = {"search": True, "metrics": True}
            else:
                del source["secureJsonData"]["basicAuthPassword"]
            if source["type"] == "prometheus":
                source["jsonData"]["timeInterval"] = "60s" if source["uid"] == "trine-metrics" else "15s"
            if source["secureJsonData"]["httpHeaderValue1"] == "$TRINE_TENANT":
                source["secureJsonData"]["httpHeaderValue1"] = "default"
        self.assertNotRegex(sources["data"]["trine.yaml"], r"\$\{?TRINE_", "Grafana's pod does not have this variable")
        self.assertEqual(documents(sources["data"]["trine.yaml"]), [expected])
        files = {f"trine-{path.name}": json.loads(path.read_text()) for path in provisioning.glob("dashboards/trine/*.json")}
        self.assertTrue(files)
        self.assertEqual({name: json.loads(text) for name, text in dashboards["data"].items()}, files)

    def test_data_sources_follow_the_longest_scrape_interval(self) -> None:
        def scraping(config: str) -> Object:
            return {"prometheus": {"config": config}}

        jobs = "scrape_configs: [{job_name: a}, {job_name: b, scrape_interval: 20s}]"
        cases: list[tuple[Object, str, str]] = [
            (scraping(jobs), "60s", "15s"),
            (scraping(f"global: {{scrape_interval: 5s}}\n{jobs}"), "20s", "15s"),
            (scraping(f"global: {{scrape_interval: 1m30s}}\n{jobs}"), "90s", "15s"),
            (scraping("scrape_configs: [{job_name: a, scrape_interval: 500ms}]"), "15s", "15s"),
            (scraping("global: {scrape_interval: 2m}\nscrape_config_files: [/jobs/*]"), "120s", "15s"),
            ({"agent": {"enabled": True}}, "30s", "15s"),
            ({"prometheus": {"monitorSelector": "all"}, "config": {"telemetry": {"interval_s": 45}}}, "30s", "45s"),
            ({"grafana": {"datasources": {"scrapeInterval": "10s"}}}, "10s", "15s"),
        ]
        for values, *expected in cases:
            [file] = documents(named(render(values), "ConfigMap", "trine-datasources")["data"]["trine.yaml"])
            intervals = [source["jsonData"]["timeInterval"] for source in file["datasources"] if source["type"] == "prometheus"]
            self.assertEqual(intervals, expected, values)

    def test_data_sources_follow_tokens_and_tls(self) -> None:
        """cli/src/grafana/sources/releases.rs has the releases of Grafana that need these settings."""
        tls = {"tls": {"existingSecret": "tls"}}
        required = {"access": {"mode": "required", "existingSecret": "token"}}
        named_token = {"grafana": {"datasources": {"tokenVariable": "OWN"}}}
        closed = {"config": {"listen": dict.fromkeys(["jaeger_compact", "jaeger_binary", "syslog_tcp", "syslog_udp"], "")}}
        cases: list[tuple[Object, str | None, bool]] = [
            (tls, None, False),
            (required, "$TRINE_TOKEN", True),
            (required | tls, "$TRINE_TOKEN", False),
            (named_token, "$OWN", True),
        ]
        for values, token, streams in cases:
            file = named(render(values | closed), "ConfigMap", "trine-datasources")["data"]["trine.yaml"]
            for source in documents(file)[0]["datasources"]:
                settings, secrets = source["jsonData"], source["secureJsonData"]
                if source["type"] != "tempo":
                    self.assertEqual((source.get("basicAuth", False), secrets.get("basicAuthPassword")), (bool(token), token))
                    continue
                self.assertNotIn("basicAuth", source)
                self.assertEqual(settings["streamingEnabled"], {"search": streams, "metrics": streams})
                self.assertEqual(settings["timeRangeForTags"], 604800)
                headers = {settings[key]: secrets[key.replace("Name", "Value")] for key in settings if "HeaderName" in key}
                self.assertEqual(headers["X-Trine-Strict"], "true")
                self.assertEqual(headers.get("Authorization"), token and f"Bearer {token}")

    def test_bad_values_are_refused_with_their_name_and_the_way_out(self) -> None:
        cases: list[tuple[Object, list[str]]] = [
            ({"replicaCount": "three"}, ["replicaCount", "integer"]),
            ({"replicaCount": 2}, ["replicaCount", "Use 3 or more, or 1"]),
            ({"replicas": 3}, ["replicas", "not allowed"]),
            ({"persistence": {"storageClass": "fast"}}, ["persistence", "storageClass", "not allowed"]),
            ({"persistence": {"size": 100}}, ["size", "string"]),
            ({"persistence": {"size": "100GB"}}, ["size", "[MGTP]i?"]),
            ({"persistence": None}, ["persistence"]),
            ({"retention": {"logs": "2 weeks"}}, ["logs", "forever"]),
            ({"ingress": {"enabled": "yes"}}, ["enabled", "boolean"]),
            ({"config": {"limits": {"query_timeout": 1}}}, ["limits", "query_timeout", "not allowed"]),
            ({"config": {"listen": {"rpc": ""}}}, ["config.listen.rpc", "0.0.0.0:7070"]),
            ({"config": {"node": {"name": "a"}}}, ["config.node.name", "Remove the value"]),
            ({"config": {"object_store": {"url": "s3://telemetry"}}}, ["config.object_store", "web-identity"]),
            ({"access": {"mode": "required"}}, ["access.mode", "access.existingSecret"]),
            (WITH_KEY | {"access": {"mode": "required"}, "serviceMonitor": {"enabled": True}}, ["serviceMonitor.existingSecret"]),
            (WITH_KEY | {"access": {"mode": "required"}, "agent": {"enabled": True}}, ["agent.existingSecret"]),
            ({"clusterKey": {"existingSecret": "trine-generated-key"}}, ["clusterKey.existingSecret", "Copy its key"]),
            ({"prometheus": {"object": "a/b", "ruleSelector": "all"}}, ["prometheus.object", "Remove it"]),
            ({"prometheus": {"alertmanagers": ["alertmanager:9093"]}}, ["alertmanagers", "https?://"]),
            ({"prometheus": {"config": "a: ["}}, ["prometheus.config", "not valid YAML"]),
            ({"service": {"aliases": ["trine"]}}, ["service.aliases", "Remove the alias"]),
            ({"service": {"aliases": [{"name": "a", "port": 80, "listener": "rpc"}]}}, ["service.aliases", "loki, mimir"]),
            ({"service": {"appProtocols": {"grpc-node": "tcp"}}}, ["appProtocols", "grpc-node", "not allowed"]),
            ({"service": {"trafficDistribution": "PreferZone"}}, ["trafficDistribution", "PreferSameZone"]),
            ({"agent": {"outboxSize": "1Gi"}}, ["outboxSize", "[KMGT]i?B"]),
        ]
        for values, parts in cases:
            for version in VERSIONS:
                with self.subTest(values=values, helm=version):
                    with self.assertRaises(Failed) as refusal:
                        render(values, version)
                    message = str(refusal.exception).partition("\n")[2]
                    self.assertEqual([part for part in parts if part not in message], [], message)
                    self.assertNotIn("nil pointer", message)

    def test_the_values_of_the_terraform_example_render(self) -> None:
        text = "\n".join(path.read_text() for path in sorted((DEPLOY / "terraform").glob("*.tf")))
        plain = hcl2.SerializationOptions(strip_string_quotes=True, explicit_blocks=False, with_comments=False)
        example = hcl2.loads(text, serialization_options=plain)
        resources = {kind: body for block in example["resource"] for kind, body in block.items()}
        known = {f"var.{name}": body["default"] for block in example["variable"] for name, body in block.items()}
        secret = resources["kubernetes_secret_v1"]["cluster_key"]
        known["kubernetes_secret_v1.cluster_key.metadata[0].name"] = secret["metadata"][0]["name"]

        def resolved(value: Any) -> Any:
            if isinstance(value, dict):
                return {key: resolved(item) for key, item in value.items()}
            return known[value[2:-1]] if str(value).startswith("${") else value

        release = resources["helm_release"]["trine"]
        self.assertEqual((release["chart"], release["values"]), ("${path.module}/../helm", ["${yamlencode(local.values)}"]))
        pod = named(render(resolved(example["locals"][0]["values"])), "StatefulSet")["spec"]["template"]["spec"]
        [key] = [e["valueFrom"]["secretKeyRef"] for e in pod["containers"][0]["env"] if e["name"] == "TRINE__CLUSTER__KEY"]
        self.assertEqual(key, {"name": secret["metadata"][0]["name"], "key": next(iter(secret["data"]))})

    def test_the_values_in_the_manual_render(self) -> None:
        names = ["start/kubernetes.md", "operations/helm.md", "operations/kubernetes.md", "operations/object-storage.md"]
        pages = "".join((ROOT / "docs" / page).read_text() for page in names)
        examples = re.findall(r"^```yaml\n(.*?)^```", pages, re.M | re.S)
        self.assertTrue(examples)
        for example in examples:
            # The values of the Jobs show only if there is one.
            base = {"retention": {"logs": "1d"}} if example.startswith("jobs:") else {}
            self.assertNotEqual(render(base | documents(example)[0]), render(base))
