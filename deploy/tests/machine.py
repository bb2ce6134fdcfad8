"""One machine of Kubernetes with one pod, as an agent sees it: log folders, a real API server, and the kubelet's metrics."""

import datetime
import http.server
import json
import pathlib
import ssl
import tempfile
import threading

from common import ROOT, Failed, Object, run
from helm import NAMESPACE
from kubelet import NODE
from runtime import GATEWAY, dns

ACCOUNT = "/var/run/secrets/kubernetes.io/serviceaccount"
API_PORT = 6443
KUBELET_PORT = 10250
POD: Object = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "cart-0", "namespace": "shop", "labels": {"app.kubernetes.io/name": "cart"}},
    "spec": {"nodeName": NODE, "containers": [{"name": "server", "image": "cart"}]},
}
STATUS: Object = {"status": {"phase": "Running", "podIP": "10.77.0.250", "hostIP": GATEWAY}}


class Machine(http.server.ThreadingHTTPServer):
    """Has the accounts and roles among the `objects`. Its programs end with the test's namespaces. `root` has its files."""

    def __init__(self, objects: list[Object]) -> None:
        dns()
        super().__init__((GATEWAY, KUBELET_PORT), Metrics)
        self.root = pathlib.Path(tempfile.mkdtemp())
        self.account = self.root / "account"
        rights = [o for o in objects if o["kind"] in ("ServiceAccount", "ClusterRole", "ClusterRoleBinding")]
        (self.root / "objects.json").write_text("\n".join(json.dumps(o) for o in [*rights, POD]))
        self.shell(f"""
            make_credentials {GATEWAY} 10.79.0.0/16
            start_etcd
            start_api_server {GATEWAY} 10.79.0.0/16
            kubectl create namespace {NAMESPACE}
            kubectl create namespace shop
            kubectl -n shop create serviceaccount default
            kubectl create -f objects.json
            kubectl -n shop patch pod cart-0 --subresource=status -p '{json.dumps(STATUS)}'
            install -D -t account ca.crt
            kubectl -n {NAMESPACE} create token trine-agent >account/token
        """)
        self.uid = self.shell("kubectl --kubeconfig=admin.conf -n shop get pod cart-0 -o jsonpath={.metadata.uid}")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.root / "api-server.crt", self.root / "api-server.key")
        self.socket = context.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def shell(self, script: str, *arguments: str) -> str:
        functions = ROOT / "chaos-tests/kubernetes/common.sh"
        return run("bash", "-ec", f'. "$0"; export KUBECACHEDIR=cache\n{script}', functions, *arguments, cwd=self.root)

    def log(self, line: str) -> None:
        """Appends a line to the pod's log, which has the owner and the mode that containerd gives it."""
        path = self.root / f"var/log/pods/shop_cart-0_{self.uid}/server/0.log"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o640)
        with path.open("a") as file:
            file.write(f"{datetime.datetime.now(datetime.UTC):%Y-%m-%dT%H:%M:%S.%f}Z stdout F {line}\n")

    def end(self) -> None:
        self.shutdown()
        self.server_close()


class Metrics(http.server.BaseHTTPRequestHandler):
    """Lets the API server judge each token, as a kubelet does."""

    server: Machine

    def log_message(self, *_: object) -> None:
        pass

    def do_GET(self) -> None:
        client = (
            f'kubectl --kubeconfig=/dev/null --server=https://{GATEWAY}:{API_PORT} --certificate-authority=ca.crt --token="$1"'
        )
        try:
            self.server.shell(f"{client} auth can-i get nodes --subresource=metrics", self.headers["Authorization"].split()[-1])
        except Failed:
            return self.send_error(403)
        body = b"kubelet_running_pods 1\n"
        self.send_response(200)
        self.send_header("Content-Type", "text/plain; version=0.0.4")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
