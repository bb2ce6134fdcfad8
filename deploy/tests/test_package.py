"""The Debian package, installed into an overlay of this machine's root. All changes stay in memory."""

import contextlib
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
from collections.abc import Iterator

from common import DEPLOY, VERSION, eventually, run
from release import BINARY, LICENCES, NATIVE, PACKAGE, find, mount_system, push, request

URL = "http://127.0.0.1:9090"
UNIT = "/lib/systemd/system/trine.service"
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8"}


class Package(unittest.TestCase):
    def setUp(self) -> None:
        memory = pathlib.Path(tempfile.mkdtemp())
        run("mount", "-t", "tmpfs", "tmpfs", memory)
        self.root = memory / "root"
        for name in ["root", "upper", "work"]:
            (memory / name).mkdir()
        run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir=/,upperdir={memory}/upper,workdir={memory}/work", self.root)
        # An empty /run hides the machine's systemd from the package's scripts.
        run("mount", "-t", "tmpfs", "tmpfs", self.root / "run")
        mount_system(self.root)
        self.inside("rm", "-rf", "/var/lib/trine", "/etc/trine")

    def inside(self, *command: object) -> str:
        return run("chroot", self.root, *command, env=ENVIRONMENT)

    def dpkg(self, *arguments: object) -> str:
        # Slim systems leave out manual pages. Their index takes long to build.
        return self.inside("dpkg", "--no-triggers", "--path-include=/usr/share/*", *arguments)

    @contextlib.contextmanager
    def service(self) -> Iterator[None]:
        """Runs the unit's command as the unit's user, and stops it as systemd does."""
        unit = dict(re.findall(r"^(\w+)=(.*)$", self.inside("cat", UNIT), re.M))
        user, group = (self.inside("id", flag, unit["User"]).strip() for flag in ["-u", "-g"])
        enter = ["unshare", f"--root={self.root}", f"--wd={unit['WorkingDirectory']}", f"--setgid={group}", f"--setuid={user}"]
        with tempfile.TemporaryFile("w+") as log:
            node = subprocess.Popen([*enter, *unit["ExecStart"].split()], env=ENVIRONMENT, stdout=log, stderr=log)

            def check_ready() -> None:
                self.assertIsNone(node.poll())
                request(f"{URL}/ready")

            try:
                eventually(check_ready)
                yield
                node.terminate()
                self.assertEqual(node.wait(int(unit["TimeoutStopSec"])), 0)
            except BaseException as error:
                node.kill()
                log.seek(0)
                error.add_note(log.read()[-3000:])
                raise

    def check_contents(self) -> None:
        verify = ["chroot", self.root, "systemd-analyze", "verify", UNIT]
        self.assertEqual(run("sh", "-c", '"$@" 2>&1', "sh", *verify, env=ENVIRONMENT), "")
        rating = self.inside("systemd-analyze", "security", "--offline=true", UNIT)
        [exposure] = re.findall(r"Overall exposure level for trine.service: ([0-9.]+)", rating)
        self.assertLessEqual(float(exposure), 3, rating)
        self.assertIn("/trine.1", self.inside("man", "--where", "trine"))
        self.assertIn("trine", self.inside("bash", "-c", ". /usr/share/bash-completion/completions/trine && complete -p trine"))
        self.assertTrue(self.inside("zcat", "/usr/share/doc/trine/licences.txt.gz") == LICENCES.read_text())
        self.assertEqual(self.inside("trine", "--version"), f"trine {VERSION}\n")

    def test_data_and_settings_outlive_upgrade_and_removal(self) -> None:
        older = [BINARY, LICENCES, f"{VERSION}~1", NATIVE, 0, self.root / "run/older.deb"]
        run(DEPLOY / "debian/package", *older, env=os.environ | {"SOURCE_DATE_EPOCH": "1"})
        run("cp", PACKAGE, self.root / "run/trine.deb")
        self.assertIn("systemctl enable --now trine", self.dpkg("--install", "/run/older.deb"))
        file = self.root / "etc/trine/trine.toml"
        settings = file.read_text().replace("[node]", "[node]\nstop_delay_s = 0")
        file.write_text(settings)
        with self.service():
            push(URL, "before the upgrade")
            listeners = [line.split()[4] for line in run("ss", "-Hlntu").splitlines()]
            self.assertEqual({address.rpartition(":")[0] for address in listeners}, {"127.0.0.1"})
            self.dpkg("--install", "/run/trine.deb")
        self.assertEqual(self.inside("dpkg-query", "--show", "trine"), f"trine\t{VERSION}\n")
        self.check_contents()

        self.dpkg("--remove", "trine")
        self.assertFalse((self.root / "usr/bin/trine").exists())
        self.assertEqual(file.read_text(), settings)
        self.assertIn("data stays in /var/lib/trine", self.dpkg("--purge", "trine"))
        self.assertFalse(file.exists())

        self.dpkg("--install", "/run/trine.deb")
        file.write_text(settings)
        with self.service():
            eventually(lambda: find(URL, "before the upgrade"), 30)
