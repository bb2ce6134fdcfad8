"""Three nodes as in production, with zones, TLS, tokens and a bucket. Only their windows and retention are short."""

import contextlib
import json
import os
import pathlib
import secrets
import ssl
import subprocess
import threading
import time
import urllib.request

from servers import Failed, Process, free_port, node_commands, running, start_alertmanager, start_prometheus, wait_ready
from tenant import Tenant

# The tenant of prometheus.yml, and the metric that it forwards.
FORWARDED_TENANT = "team-0"
FORWARDED = "container_cpu_usage_seconds_total"
# Keep rules copy traces once they are an hour old. So the data of this tenant has almost that age when it arrives.
LATE_TENANT = "team-9"
LAG_S = 55 * 60
SETTINGS = [
    *(f"tier.local.{signal}=5m" for signal in ("metrics", "logs", "traces")),
    "tier.sweep_interval=1m",
    "tier.delete_delay=1m",
    "logs.delete_request_cancel_period=1m",
    # Kept copies would otherwise pile up for an hour, until their shorter retention applies.
    "retention.delay=1m",
]
BUCKET = "s3://telemetry/trine"
COMMAND_TIMEOUT_S = 600


def run(*command: object, **variables: str) -> str:
    words = [str(word) for word in command]
    done = subprocess.run(
        words, capture_output=True, text=True, env=os.environ | variables, timeout=COMMAND_TIMEOUT_S, check=False
    )
    if done.returncode:
        raise Failed(f"`{' '.join(words)}` ends with the status {done.returncode}:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


class Production:
    """The first node never restarts, and answers the commands. All processes end with `stack`."""

    def __init__(self, stack: contextlib.ExitStack, work: pathlib.Path, binary: str) -> None:
        self.stack, self.work, self.binary = stack, work, binary
        self.nodes: dict[int, Process] = {}
        self.killing = threading.Lock()
        self.commands = node_commands(binary, work, 3)
        self.ports = list(self.commands)
        self.bucket = work / "minio" / "telemetry"
        for name in ("cluster.key", "admin.token", "bucket.id", "bucket.key"):
            (work / name).write_text(secrets.token_hex(16))
        self.tls = self.make_certificate()
        self.admin = Tenant("default", self.ports[:1], self.tls, (work / "admin.token").read_text())

    def make_certificate(self) -> ssl.SSLContext:
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=trine"
        extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
        run(*request.split(), *extensions, "-keyout", self.work / "tls.key", "-out", self.work / "tls.pem")
        return ssl.create_default_context(cafile=self.work / "tls.pem")

    def start_minio(self, binary: str) -> str:
        """Returns the URL."""
        address = f"127.0.0.1:{free_port()}"
        # MinIO takes a folder for a bucket.
        self.bucket.mkdir(parents=True)
        variables = {f"MINIO_{name}": "off" for name in ("UPDATE", "BROWSER", "CALLHOME_ENABLE")}
        variables["MINIO_ROOT_USER"] = (self.work / "bucket.id").read_text()
        variables["MINIO_ROOT_PASSWORD"] = (self.work / "bucket.key").read_text()
        command = [binary, "server", str(self.bucket.parent), "--address", address]
        process = self.stack.enter_context(running(command, self.work / "minio.log", HOME=str(self.work), **variables))
        wait_ready(process, f"http://{address}/minio/health/cluster")
        return f"http://{address}"

    def start(self, minio: str, prometheus: str, alertmanager: str, limit_bytes: int) -> Tenant:
        """Starts all servers. Returns a client of the Prometheus that gets the forwarded samples."""
        work = self.work
        (work / "receiver.yml").write_text("global: {}\n")
        _, receiver = self.stack.enter_context(start_prometheus(prometheus, work / "receiver.yml"))
        only = {"source_labels": ["__name__"], "regex": FORWARDED, "action": "keep"}
        forwarding = {"url": f"{receiver}/api/v1/write", "write_relabel_configs": [only]}
        (work / "prometheus.yml").write_text(json.dumps({"remote_write": [forwarding]}))
        silent: dict[str, object] = {"route": {"receiver": "none"}, "receivers": [{"name": "none"}]}
        config = {
            "cluster.key_file": f"{work}/cluster.key",
            "tls.certificate_file": f"{work}/tls.pem",
            "tls.key_file": f"{work}/tls.key",
            "access.first_mode": "required",
            "access.token_file": f"{work}/admin.token",
            "object_store.url": BUCKET,
            "object_store.endpoint": self.start_minio(minio),
            "object_store.credentials": "keys",
            "object_store.access_key_id_file": f"{work}/bucket.id",
            "object_store.secret_access_key_file": f"{work}/bucket.key",
            "prometheus.config_file": f"{work}/prometheus.yml",
            "prometheus.tenant": FORWARDED_TENANT,
            "prometheus.alertmanagers": [self.stack.enter_context(start_alertmanager(alertmanager, work, silent))],
            # As a setting, a shorter retention would wait for an hour.
            "storage.retention_s": 12 * 60,
            f"retention.tenants_s.{LATE_TENANT}": LAG_S + 15 * 60,
            "storage.head_age_s": 60,
            "compaction.windows_s": [150, 300],
            "compaction.settle_s": 75,
            "scrub.interval_s": 600,
            "metrics.admin_api": True,
            "telemetry.ingest_own": True,
        }
        self.limit_bytes = limit_bytes
        for zone, (command, _) in zip("abc", self.commands.values(), strict=True):
            command += [f"--set={key}={json.dumps(value)}" for key, value in (config | {"node.zone": zone}).items()]
        self.start_nodes(self.ports)
        self.trine("admin", "settings", "set", *SETTINGS)
        # The tier takes this schedule as its own.
        self.trine("backup", "create", "--to", BUCKET, "--every", "2m", "--keep", "4m")
        self.trine("admin", "tier", "enable")
        return Tenant(FORWARDED_TENANT, [int(receiver.rpartition(":")[2])])

    def start_nodes(self, ports: list[int]) -> None:
        in_cgroup = pathlib.Path(__file__).parents[2] / "chaos-tests" / "in-cgroup"
        limit = {"TRINE_CGROUP_PROGRAM": self.binary, "TRINE_CGROUP_BYTES": str(self.limit_bytes)}
        for port in ports:
            command, log = self.commands[port]
            self.nodes[port] = self.stack.enter_context(running([str(in_cgroup), *command[1:]], log, **limit))
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=self.tls))
        for port in ports:
            wait_ready(self.nodes[port], f"https://127.0.0.1:{port}/ready", opener)

    def check(self) -> None:
        with self.killing:
            for node in list(self.nodes.values()):
                node.check()

    def kill_and_start(self, port: int, outage_s: int) -> float:
        """Returns the seconds from the new start until the node is ready."""
        with self.killing:
            node = self.nodes.pop(port)
        node.check()
        node.popen.kill()
        node.popen.wait()
        time.sleep(outage_s)
        began = time.monotonic()
        self.start_nodes([port])
        return time.monotonic() - began

    def trine(self, *arguments: object) -> str:
        files = {"TRINE_TOKEN_FILE": f"{self.work}/admin.token", "TRINE_CA_FILE": f"{self.work}/tls.pem"}
        return run(self.binary, *arguments, TRINE_URL=f"https://127.0.0.1:{self.ports[0]}", **files)

    def add_tenant(self, name: str) -> Tenant:
        token = self.trine("admin", "token", "create", name, "--scope=ingest", "--scope=read", "--tenant", name, "--strict")
        return Tenant(name, self.ports, self.tls, token.strip())
