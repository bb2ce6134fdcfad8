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
from release import ARCHITECTURES, BINARY, EXAMPLES, FOLDER, IMAGE, LICENCES, PACKED_CHART, REGISTRY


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
        self.assertEqual(
            {name.replace("arm64", "amd64") for name in names},
            {path.name.replace("arm64", "amd64") for path in FOLDER.glob("trine*")},
        )

    def test_the_image_has_only_the_binary_its_licences_and_certificates(self) -> None:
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
                    [m.name for m in files if not m.isdir()],
                    ["etc/ssl/certs/ca-certificates.crt", "usr/local/bin/trine", "usr/share/doc/trine/licences.txt"],
                )
                self.assertTrue(member(files, "usr/share/doc/trine/licences.txt") == LICENCES.read_bytes())
                self.assertEqual([(m.name, m.uid) for m in files if m.uid != 0], [("var/lib/trine", 10001)])
                self.assertTrue(member(files, "usr/local/bin/trine") == BINARY.read_bytes())
        self.assertLessEqual({"9090/tcp", "7071/udp", "1514/udp"}, set(config["config"]["ExposedPorts"]))

    def test_the_packed_chart_renders_like_its_folder(self) -> None:
        for version in VERSIONS:
            self.assertEqual(render({}, version, PACKED_CHART), render({"image": {"registry": REGISTRY}}, version))

    def test_the_examples_have_each_file_that_a_start_page_needs(self) -> None:
        text = "".join(page.read_text() for page in ROOT.glob("docs/start/*.md"))
        needed = {name for names in re.findall(r"<!-- check: (.*) -->", text) for name in names.split()}
        self.assertTrue(needed)
        with tarfile.open(EXAMPLES) as archive:
            self.assertEqual(needed - set(archive.getnames()), set())

    def test_lintian_reports_nothing(self) -> None:
        self.assertEqual(run("lintian", "--allow-root", "--no-cfg", "--fail-on", "error,warning", *FOLDER.glob("*.deb")), "")

    def test_each_archive_has_its_licences(self) -> None:
        for architecture in ARCHITECTURES:
            binary = FOLDER / f"trine-{VERSION}-linux-{architecture}"
            with tarfile.open(f"{binary}.tar.gz") as archive:
                for name, file in {"LICENSE": ROOT / "LICENSE", "licences.txt": LICENCES, "trine": binary}.items():
                    self.assertTrue(member(archive, f"trine-{VERSION}/{name}") == file.read_bytes(), name)
        for file, name in {PACKED_CHART: "trine/LICENSE", EXAMPLES: "deploy/LICENSE"}.items():
            with tarfile.open(file) as archive:
                self.assertEqual(member(archive, name), (ROOT / "LICENSE").read_bytes())

    def test_each_crate_in_the_binary_is_a_component_with_a_licence(self) -> None:
        components = json.loads((FOLDER / f"trine-{VERSION}-components.json").read_text())["components"]
        named = {f"{one['name']}-{one['version']}" for one in components}
        # Messages of panics have the path of their crate, so this does not rely on Cargo's tree.
        paths = re.findall(rb"/registry/src/[^/]+/([\w.+-]+)/src/", BINARY.read_bytes())
        self.assertGreater(len(set(paths)), 100)
        self.assertEqual({path.decode() for path in paths} - named, set())
        sections = dict(re.findall(r"(?ms)^== (\S+ \S+) [^\n]*\n(.*?)(?=^== |\Z)", LICENCES.read_text()))
        headings = {"glibc": "The GNU", "rust-std": "Rust's standard", "ca-certificates": "Mozilla's CA"}
        for one in components:
            section = headings.get(one["name"], f"{one['name']} {one['version']}")
            self.assertRegex(sections[section], "(?i)licen[cs]e|permission|copyright|same text", section)
        self.assertIn("GNU LESSER GENERAL PUBLIC LICENSE", sections["The GNU"])
        self.assertLessEqual({*headings, "preact"}, {one["name"] for one in components})

    def test_wrong_arguments_are_refused(self) -> None:
        cases = [
            ("--binary", "/bin/true", "needs shared libraries"),
            ("--binary", DEPLOY / "release", "not a Linux binary"),
            ("--binary", FOLDER / "none", "not a program"),
            ("--architecture", "riscv64", "name amd64 or arm64"),
            ("--registry", "Registry.example/Team", "lower case"),
            ("--tag", "v0.0.1", f"tag it as v{VERSION}"),
        ]
        for flag, value, reason in cases:
            with tempfile.TemporaryDirectory() as out:
                with self.assertRaisesRegex(Failed, f"error: .*{reason}"):
                    run(DEPLOY / "release", flag, value, "--out", out)
                self.assertEqual(list(pathlib.Path(out).iterdir()), [])
