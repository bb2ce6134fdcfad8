"""Runs containers from the image of the release, without Docker or Kubernetes.

Each container has the image as its read-only root, the image's user, and an address on a bridge in the test's own network
namespace. It has no /tmp and no /sys. A mock of DNS on that bridge knows the names of the containers.
"""

import functools
import itertools
import json
import pathlib
import shutil
import socket
import struct
import subprocess
import tempfile
import threading

from common import Object, eventually, run
from release import IMAGE, mount_system, request

GATEWAY = "10.77.0.1"
NUMBERS = itertools.count(2)


@functools.cache
def image() -> tuple[pathlib.Path, Object]:
    """Unpacks the image with umoci, which checks its digests. Returns its root and its settings."""
    folder = pathlib.Path(tempfile.mkdtemp())
    (folder / "layout").mkdir()
    run("tar", "-xf", IMAGE, "-C", folder / "layout")
    [entry] = json.loads((folder / "layout/index.json").read_text())["manifests"]
    run("umoci", "unpack", "--image", f"layout:{entry['annotations']['org.opencontainers.image.ref.name']}", "bundle", cwd=folder)

    def blob(descriptor: Object) -> Object:
        return dict(json.loads((folder / "layout/blobs" / descriptor["digest"].replace(":", "/")).read_text()))

    return folder / "bundle/rootfs", blob(blob(entry)["config"])["config"]


def dns_answer(query: bytes, names: dict[str, list[str]]) -> bytes:
    """Answers one question. Only addresses of IPv4 exist."""
    labels, at = [], 12
    while length := query[at]:
        labels.append(query[at + 1 : at + 1 + length].decode())
        at += 1 + length
    known = names.get(".".join(labels))
    addresses = known if known and query[at + 1 : at + 3] == b"\0\1" else []
    header = query[:2] + struct.pack("!5H", 0x8580 if known else 0x8583, 1, len(addresses), 0, 0)
    records = [struct.pack("!3HIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(address) for address in addresses]
    return header + query[12 : at + 5] + b"".join(records)


@functools.cache
def dns() -> dict[str, list[str]]:
    """Starts the bridge and its DNS server. Returns the table of names, to be filled."""
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "-batch", "-", input=f"link add bridge type bridge\naddress add {GATEWAY}/24 dev bridge\nlink set bridge up\n")
    names: dict[str, list[str]] = {}
    server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    server.bind((GATEWAY, 53))

    def serve() -> None:
        while True:
            query, client = server.recvfrom(1024)
            server.sendto(dns_answer(query, names), client)

    threading.Thread(target=serve, daemon=True).start()
    return names


class Container:
    """One container. `files` are read-only, and `volume` is the only folder that it can write to.

    A bare one has no /proc and no /dev.
    """

    def __init__(
        self, environment: dict[str, str], files: dict[str, str], volume: str = "", search: str = "test", is_bare: bool = False
    ) -> None:
        dns()
        self.is_root = False
        source, self.settings = image()
        number = next(NUMBERS)
        self.address = f"10.77.0.{number}"
        self.network = f"container{number}"
        self.environment = dict(pair.split("=", 1) for pair in self.settings["Env"]) | environment
        self.process: subprocess.Popen[bytes] | None = None
        folder = pathlib.Path(tempfile.mkdtemp())
        self.root = folder / "root"
        self.log = folder / "log"
        run("cp", "-al", source, self.root)
        resolver = f"nameserver {GATEWAY}\nsearch {search}\noptions ndots:5\n"
        for path, text in (files | {"/etc/resolv.conf": resolver}).items():
            file = self.root / path.lstrip("/")
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        data = self.root / volume.lstrip("/")
        for point in [data, self.root / "proc", self.root / "dev"]:
            point.mkdir(parents=True, exist_ok=True)
        self.writable_root = folder / "writable"
        self.writable_root.mkdir()
        run("mount", "--bind", self.root, self.writable_root)
        run("mount", "--bind", "-o", "ro", self.root, self.root)
        if not is_bare:
            mount_system(self.root)
        if volume:
            (folder / "data").mkdir()
            shutil.chown(folder / "data", 10001, 10001)
            run("mount", "--bind", folder / "data", data)
        outside = f"netns add {self.network}\nlink add {self.network} up master bridge type veth peer eth0 netns {self.network}\n"
        run("ip", "-batch", "-", input=outside)
        inside = f"link set lo up\naddress add {self.address}/24 dev eth0\nlink set eth0 up\n"
        run("ip", "-netns", self.network, "-batch", "-", input=inside)

    def mount(self, source: pathlib.Path, path: str, is_read_only: bool) -> None:
        """Shows a folder of the host under a path in the container."""
        (self.writable_root / path.lstrip("/")).mkdir(parents=True, exist_ok=True)
        run("mount", "--bind", "-o", "ro" if is_read_only else "rw", source, self.root / path.lstrip("/"))

    def entered(self, command: list[str]) -> list[str]:
        user, group = self.settings["User"].split(":")
        network = [str(shutil.which("nsenter")), f"--net=/run/netns/{self.network}"]
        root = [str(shutil.which("unshare")), f"--root={self.root}", f"--wd={self.settings['WorkingDir']}"]
        if self.is_root:
            # Root loses all capabilities but the one by which it enters the image. That one opens no file.
            return [*network, str(shutil.which("setpriv")), "--bounding-set=-all,+sys_chroot", "--inh-caps=-all", *root, *command]
        return [*network, *root, f"--setgid={group}", f"--setuid={user}", *command]

    def start(self, arguments: list[str] | None = None) -> None:
        command = self.settings["Entrypoint"] + (arguments or self.settings["Cmd"])
        with self.log.open("a") as log:
            self.process = subprocess.Popen(self.entered(command), env=self.environment, stdout=log, stderr=log)

    def exec(self, *command: str) -> str:
        return run(*self.entered(list(command)), env=self.environment)

    def await_page(self, url: str) -> None:
        def attempt() -> None:
            assert self.process is not None and self.process.poll() is None, "the container has ended"
            request(url)

        try:
            eventually(attempt)
        except (AssertionError, OSError) as error:
            error.add_note(self.log.read_text()[-3000:])
            raise

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()
