"""A mock of Kubernetes' API on loopback, with as much as `helm install` and `helm upgrade` need.

It stores objects as they come and runs nothing. A patch replaces an object only if it is a whole one, as Helm 4 sends it.
"""

import http.server
import json
import threading
import urllib.parse

from common import Object, documents
from helm import NAMESPACE

KINDS = {
    "v1": ["ConfigMap", "PersistentVolumeClaim", "Secret", "Service", "ServiceAccount"],
    "apps/v1": ["DaemonSet", "StatefulSet"],
    "batch/v1": ["Job"],
    "networking.k8s.io/v1": ["Ingress", "NetworkPolicy"],
    "policy/v1": ["PodDisruptionBudget"],
    "rbac.authorization.k8s.io/v1": ["ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"],
}


def plural(kind: str) -> str:
    return {"Ingress": "ingresses", "NetworkPolicy": "networkpolicies"}.get(kind, kind.lower() + "s")


def prefix(version: str) -> str:
    return "/api/v1" if version == "v1" else f"/apis/{version}"


def path_of(o: Object) -> str:
    return f"{prefix(o['apiVersion'])}/namespaces/{NAMESPACE}/{plural(o['kind'])}/{o['metadata']['name']}"


def discovery() -> dict[str, Object]:
    groups = [
        {"name": version.split("/")[0], "versions": [{"groupVersion": version, "version": "v1"}]}
        for version in KINDS
        if version != "v1"
    ]
    pages: dict[str, Object] = {
        "/version": {"major": "1", "minor": "33", "gitVersion": "v1.33.0"},
        "/api": {"kind": "APIVersions", "versions": ["v1"]},
        "/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": groups},
    }
    for version, kinds in KINDS.items():
        resources = [{"name": plural(kind), "kind": kind, "namespaced": True, "verbs": ["get"]} for kind in kinds]
        pages[prefix(version)] = {"kind": "APIResourceList", "groupVersion": version, "resources": resources}
    return pages


class Api(http.server.ThreadingHTTPServer):
    """Serves from `with` to its end. `writes` has the method and the object's path of each change."""

    def __init__(self, objects: list[Object]) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.objects = {path_of(o): o | {"metadata": o["metadata"] | {"namespace": NAMESPACE}} for o in objects}
        self.writes: list[tuple[str, str]] = []
        self.url = f"http://127.0.0.1:{self.server_port}"

    def __enter__(self) -> "Api":
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Handler(http.server.BaseHTTPRequestHandler):
    server: Api

    def log_message(self, *_: object) -> None:
        pass

    def answer(self, found: Object | None) -> None:
        missing = {"kind": "Status", "apiVersion": "v1", "status": "Failure", "reason": "NotFound", "code": 404}
        body = json.dumps(found or missing).encode()
        self.send_response(200 if found else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self) -> None:
        path = urllib.parse.urlsplit(self.path).path
        if path.endswith("/secrets"):
            # Helm lists its releases. Each test begins with none, and installs once.
            self.answer({"kind": "SecretList", "apiVersion": "v1", "items": []})
        else:
            self.answer(discovery().get(path) or self.server.objects.get(path))

    def write(self) -> None:
        path = urllib.parse.urlsplit(self.path).path
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "/secrets" in path:
            # Helm's record of the release, which may come as protobuf.
            return self.answer({"kind": "Secret", "apiVersion": "v1"})
        [sent] = documents(body.decode()) or [{}]
        if "kind" in sent:
            path = path_of(sent)
            self.server.objects[path] = sent
        self.server.writes.append((self.command, path))
        self.answer(self.server.objects.get(path))

    do_POST = do_PUT = do_PATCH = do_DELETE = write
