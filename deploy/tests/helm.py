"""Runs the two versions of Helm that `.ci/setup` installs, apart from the user's clusters and settings."""

import functools
import json
import pathlib
import tempfile

from common import CHART, ROOT, Object, documents, load, run

VERSIONS = (3, 4)
NAMESPACE = "monitoring"


def helm(version: int, *arguments: object, values: Object | None = None, server: str = "") -> str:
    """Runs Helm. It reaches no cluster but the mock at `server`."""
    with tempfile.TemporaryDirectory() as home:
        cluster = {
            "clusters": [{"name": "mock", "cluster": {"server": server}}],
            "contexts": [{"name": "mock", "context": {"cluster": "mock"}}],
            "current-context": "mock",
        }
        kubeconfig = pathlib.Path(home, "kubeconfig")
        kubeconfig.touch(0o600)
        kubeconfig.write_text(json.dumps(cluster if server else {}))
        file = pathlib.Path(home, "values.json")
        file.write_text(json.dumps(values or {}, ensure_ascii=False))
        program = ROOT / f"target/tools/bin/helm{version}"
        environment = {"HOME": home, "KUBECONFIG": str(kubeconfig)}
        return run(program, *arguments, "--namespace", NAMESPACE, "--values", file, env=environment)


def template(values: Object, version: int = 4, chart: pathlib.Path = CHART, release: str = "trine") -> str:
    return helm(version, "template", release, chart, "--kube-version", "1.30.0", values=values)


def render(values: Object, version: int = 4, chart: pathlib.Path = CHART, release: str = "trine") -> list[Object]:
    return documents(template(values, version, chart, release))


@functools.cache
def matrix() -> dict[str, Object]:
    """Returns the sets of values in the folder `values`, by name."""
    return {"default": {}} | {path.stem: load(path) for path in sorted(pathlib.Path(__file__).parent.glob("values/*.yaml"))}
