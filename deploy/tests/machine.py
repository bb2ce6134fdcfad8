"""One machine of Kubernetes with one pod, as an agent sees it: log folders, and mocks of the API server and the kubelet."""

import datetime
import http.server
import json
import pathlib
import ssl
import tempfile
import threading
import urllib.parse

from common import Object, run
from kubelet import NODE
from runtime import GATEWAY, dns

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
TOKEN = "a-token-of-the-account"
# One server plays both parts, on the kubelet's usual port.
PORT = 10250
UID = "0b8e5a1c-64d2-4f7e-9c31-5d2a7e90c4f6"
POD: Object = {
    "metadata": {"name": "cart-0", "namespace": "shop", "uid": UID, "labels": {"app.kubernetes.io/name": "cart"}},
    "spec": {"nodeName": NODE, "containers": [{"name": "server"}]},
    "status": {"phase": "Running", "podIP": "10.77.0.250", "hostIP": GATEWAY},
}


class Machine(http.server.ThreadingHTTPServer):
    """Grants the `rules` of a role. `refused` has the paths of all other requests, and `root` has the machine's files."""

    def __init__(self, rules: list[Object]) -> None:
        dns()
        super().__init__((GATEWAY, PORT), Handler)
        self.rights = {(resource, verb) for rule in rules for resource in rule["resources"] for verb in rule["verbs"]}
        self.refused: list[str] = []
        self.ended = threading.Event()
        self.root = pathlib.Path(tempfile.mkdtemp())
        self.account = self.root / "account"
        self.account.mkdir()
        (self.account / "token").write_text(TOKEN)
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", self.root / "key"]
        names = ["-subj", "/CN=test", "-addext", f"subjectAltName=IP:{GATEWAY}", "-addext", "basicConstraints=CA:FALSE"]
        run("openssl", "req", "-x509", *key, *names, "-out", self.account / "ca.crt")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.account / "ca.crt", self.root / "key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def log(self, line: str) -> None:
        """Appends a line to the pod's log, which has the owner and the mode that containerd gives it."""
        path = self.root / f"var/log/pods/shop_cart-0_{UID}/server/0.log"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o640)
        with path.open("a") as file:
            file.write(f"{datetime.datetime.now(datetime.UTC):%Y-%m-%dT%H:%M:%S.%f}Z stdout F {line}\n")

    def end(self) -> None:
        self.ended.set()
        self.shutdown()
        self.server_close()


class Handler(http.server.BaseHTTPRequestHandler):
    server: Machine

    def log_message(self, *_: object) -> None:
        pass

    def do_GET(self) -> None:
        url = urllib.parse.urlsplit(self.path)
        is_watch = "watch" in urllib.parse.parse_qs(url.query)
        if url.path.startswith("/metrics"):
            right, kind, body = ("nodes/metrics", "get"), "text/plain; version=0.0.4", "kubelet_running_pods 1\n"
        else:
            right, kind = (url.path.removeprefix("/api/v1/"), "watch" if is_watch else "list"), "application/json"
            body = "\n" if is_watch else json.dumps({"metadata": {"resourceVersion": "1"}, "items": [POD]})
        if right not in self.server.rights or self.headers["Authorization"] != f"Bearer {TOKEN}":
            self.server.refused.append(self.path)
            return self.send_error(403)
        self.send_response(200)
        self.send_header("Content-Type", kind)
        if not is_watch:
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())
        if is_watch:
            self.server.ended.wait(50)
