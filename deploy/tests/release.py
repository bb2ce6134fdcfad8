"""The files of the release under test, and a log line to store in its nodes. `.ci/release` sets the environment."""

import json
import os
import pathlib
import ssl
import stat
import tempfile
import time
import urllib.parse
import urllib.request

from common import VERSION, Failed, run

if not os.environ.get("TRINE_TEST_ISOLATED"):
    raise SystemExit("these tests mount file systems and open ports, so run them with .ci/release")

FOLDER = pathlib.Path(os.environ["TRINE_RELEASE"])
# `.ci/release` lets the chart name this registry.
REGISTRY = os.environ["TRINE_REGISTRY"]
ARCHITECTURES = sorted(path.stem.rpartition("_")[2] for path in FOLDER.glob("trine_*.deb"))
NATIVE = run("dpkg", "--print-architecture").strip()
BINARY = FOLDER / f"trine-{VERSION}-linux-{NATIVE}"
IMAGE = FOLDER / f"trine-{VERSION}-image-{NATIVE}.tar"
PACKAGE = FOLDER / f"trine_{VERSION}_{NATIVE}.deb"
LICENCES = FOLDER / f"trine-{VERSION}-licences.txt"
PACKED_CHART = FOLDER / f"trine-{VERSION}.tgz"
EXAMPLES = FOLDER / f"trine-{VERSION}-deploy.tar.gz"


def mount_system(root: pathlib.Path) -> None:
    """Gives a root /proc and the basic devices, as each container runtime does. The static binary reads /dev/urandom."""
    run("mount", "-t", "proc", "proc", root / "proc")
    run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", root / "dev")
    for name, minor in [("null", 3), ("random", 8), ("urandom", 9)]:
        os.mknod(root / "dev" / name, stat.S_IFCHR, os.makedev(1, minor))
        (root / "dev" / name).chmod(0o666)


def request(url: str, body: object = None, headers: dict[str, str] | None = None) -> str:
    """Sends a request without a proxy. Like a kubelet's probe, it does not check the certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    data = None if body is None else json.dumps(body).encode()
    headers = {"Content-Type": "application/json"} | (headers or {})
    with opener.open(urllib.request.Request(url, data, headers), timeout=60) as answer:
        return str(answer.read().decode())


def push(url: str, line: str, headers: dict[str, str] | None = None) -> None:
    stream = {"stream": {"app": "release"}, "values": [[str(time.time_ns()), line]]}
    request(f"{url}/loki/api/v1/push", {"streams": [stream]}, headers)


def find(url: str, line: str, headers: dict[str, str] | None = None, selector: str = '{app="release"}') -> None:
    """Fails unless the answer has the text."""
    answer = request(f"{url}/loki/api/v1/query_range?{urllib.parse.urlencode({'query': selector})}", headers=headers)
    if line not in answer:
        raise Failed(f"{line} is not in {answer[:500]}")


def certificate(name: str) -> dict[str, str]:
    with tempfile.TemporaryDirectory() as folder:
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "tls.key"]
        run(
            "openssl",
            "req",
            "-x509",
            *key,
            "-subj",
            "/CN=test",
            "-addext",
            f"subjectAltName=DNS:{name}",
            "-out",
            "tls.crt",
            cwd=folder,
        )
        files = {path.name: path.read_text() for path in pathlib.Path(folder).iterdir()}
    return files | {"ca.crt": files["tls.crt"]}
