"""The values of the chart for issuers, grants and the agents' service account."""

import json
import tomllib
import unittest

from common import Failed, Object, named
from helm import NAMESPACE, matrix, render


def access_of(objects: list[Object], name: str) -> Object:
    return dict(tomllib.loads(named(objects, "ConfigMap", f"{name}-config")["data"]["trine.toml"])["access"])


def grants_of(objects: list[Object], name: str) -> object:
    containers = named(objects, "Job", f"{name}-settings")["spec"]["template"]["spec"]["containers"]
    [arguments] = [container["args"] for container in containers if container["name"] == "grants"]
    assert arguments[:4] == ["admin", "grant", "sync", "helm."]
    return json.loads(arguments[4].replace("$$", "$"))


class SignIn(unittest.TestCase):
    def test_nodes_get_the_issuer_and_the_secret_and_the_job_gets_the_grants(self) -> None:
        objects = render(matrix()["all"])
        access = access_of(objects, "store")
        self.assertEqual(access["issuers"], {"company": {"url": "https://id.example.org", "audiences": ["grafana"]}})
        [container] = named(objects, "StatefulSet", "store")["spec"]["template"]["spec"]["containers"]
        files = [f"{mount['mountPath']}/client-secret" for mount in container["volumeMounts"]]
        self.assertIn(access["sign_in"]["client_secret_file"], files)
        claims = [{"name": "groups", "value": "shop"}, {"name": "dn", "value": "ou=shop"}]
        rights = {"scopes": ["read"], "tenants": ["prod"], "only": ['{app=~"a$"}']}
        self.assertEqual(grants_of(objects, "store"), [{"name": "shop", "issuer": "company", "claims": claims} | rights])

    def test_one_value_gives_the_agents_a_token_an_issuer_and_a_grant(self) -> None:
        objects = render({"agent": {"enabled": True, "serviceAccountToken": True, "tenant": "prod"}})
        self.assertEqual(access_of(objects, "trine")["issuers"], {"pods": {"kubernetes": True, "audiences": ["trine"]}})
        pod = named(objects, "DaemonSet", "trine-agent")["spec"]["template"]["spec"]
        [source] = [volume["projected"]["sources"] for volume in pod["volumes"] if volume["name"] == "token"]
        self.assertEqual(source, [{"serviceAccountToken": {"audience": "trine", "expirationSeconds": 3600, "path": "token"}}])
        claims = [{"name": "sub", "value": f"system:serviceaccount:{NAMESPACE}:{pod['serviceAccountName']}"}]
        rights = {"scopes": ["ingest"], "tenants": ["prod"], "only": []}
        self.assertEqual(grants_of(objects, "trine"), [{"name": "agents", "issuer": "pods", "claims": claims} | rights])

    def test_values_that_cannot_work_are_refused(self) -> None:
        agent = {"enabled": True, "serviceAccountToken": True}
        cases: list[tuple[Object, str]] = [
            ({"agent": agent | {"existingSecret": "writer"}}, "only one token"),
            ({"agent": agent, "image": {"tag": "0.3.0"}}, "knows no issuers"),
            ({"access": {"grants": {"a": {"issuer": "x", "claims": ["a=b"], "scopes": ["admin"]}}}}, "has no issuer"),
        ]
        for values, reason in cases:
            with self.assertRaisesRegex(Failed, reason):
                render(values)
