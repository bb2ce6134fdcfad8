"""The files of a release, as other programs read them."""

import hashlib
import json
import pathlib
import re
import subprocess
import tarfile
import tempfile
import unittest

from common import DEPLOY, ROOT, VERSION, Failed, run
from helm import VERSIONS, render
from release import BINARY, EXAMPLES, FOLDER, IMAGE, PACKAGE, PACKED_CHART


def member(archive: tarfile.TarFile, name: str) -> bytes:
    file = archive.extractfile(name)
    assert file is not None, name
    return file.read()


class Files(unittest.TestCase):
    def test_checksums_cover_all_files(self) -> None:
        checked = run("sha256sum", "--check", "SHA256SUMS", cwd=FOLDER).splitlines()
        self.assertCountEqual(checked, [f"{path.name}: OK" for path in FOLDER.glob("trine*")])

    def test_the_manual_names_files_of_this_release(self) -> None:
        pages = [
            ROOT / "README.md",
            *ROOT.glob("docs/start/*.md"),
            *ROOT.glob("docs/operations/*.md"),
            *DEPLOY.glob("compose/*.yml"),
        ]
        text = "".join(page.read_text() for page in pages)
        names = set(re.findall(r"\btrine[-_]\d+\.\d+\.\d+[-_.\w]*\w", text))
        self.assertEqual(names, {path.name.replace("arm64", "amd64") for path in FOLDER.glob("trine*")})

    def test_the_image_has_only_the_binary_and_certificates(self) -> None:
        with tarfile.open(IMAGE) as archive:
            [image] = json.loads(member(archive, "manifest.json"))
            config = json.loads(member(archive, image["Config"]))
            [layer] = image["Layers"]
            packed = member(archive, layer)
        self.assertEqual(image["RepoTags"], [f"trine:{VERSION}"])
        with tempfile.NamedTemporaryFile() as file:
            subprocess.run(["gzip", "-d"], input=packed, stdout=file, check=True)
            self.assertEqual(
                config["rootfs"]["diff_ids"], [f"sha256:{hashlib.sha256(pathlib.Path(file.name).read_bytes()).hexdigest()}"]
            )
            with tarfile.open(file.name) as files:
                self.assertEqual(
                    [m.name for m in files if not m.isdir()], ["etc/ssl/certs/ca-certificates.crt", "usr/local/bin/trine"]
                )
                self.assertEqual([(m.name, m.uid) for m in files if m.uid != 0], [("var/lib/trine", 10001)])
                self.assertTrue(member(files, "usr/local/bin/trine") == BINARY.read_bytes())
        self.assertLessEqual({"9090/tcp", "7071/udp", "1514/udp"}, set(config["config"]["ExposedPorts"]))

    def test_the_packed_chart_renders_like_its_folder(self) -> None:
        for version in VERSIONS:
            self.assertEqual(render({}, version, PACKED_CHART), render({}, version))

    def test_the_examples_have_each_file_that_a_start_page_needs(self) -> None:
        text = "".join(page.read_text() for page in ROOT.glob("docs/start/*.md"))
        needed = {name for names in re.findall(r"<!-- check: (.*) -->", text) for name in names.split()}
        self.assertTrue(needed)
        with tarfile.open(EXAMPLES) as archive:
            self.assertEqual(needed - set(archive.getnames()), set())

    def test_lintian_reports_nothing(self) -> None:
        self.assertEqual(run("lintian", "--allow-root", "--no-cfg", "--fail-on", "error,warning", PACKAGE), "")

    def test_a_wrong_binary_is_refused(self) -> None:
        cases = [
            ("/bin/true", "needs shared libraries"),
            (DEPLOY / "release", "not a Linux binary"),
            (FOLDER / "none", "not a program"),
        ]
        for binary, reason in cases:
            with tempfile.TemporaryDirectory() as out:
                with self.assertRaisesRegex(Failed, f"error: .*{reason}"):
                    run(DEPLOY / "release", "--binary", binary, "--out", out)
                self.assertEqual(list(pathlib.Path(out).iterdir()), [])
