"""Runs the two versions of Helm that `.ci/setup` installs, apart from the user's clusters and settings."""

import functools
import json
import pathlib
import tempfile

from common import CHART, ROOT, Object, documents, load, run

VERSIONS = (3, 4)
NAMESPACE = "monitoring"


def helm(version: int, *arguments: object, values: Object | None = None, namespace: str = NAMESPACE, kubeconfig: str = "") -> str:
    """Runs Helm. It reaches no cluster but that of `kubeconfig`."""
    with tempfile.TemporaryDirectory() as home:
        if values is not None:
            file = pathlib.Path(home, "values.json")
            file.write_text(json.dumps(values, ensure_ascii=False))
            arguments += ("--values", file)
        environment = {"HOME": home, "KUBECONFIG": kubeconfig or f"{home}/none"}
        if kubeconfig:
            environment["KUBECACHEDIR"] = f"{kubeconfig}.cache"
        return run(ROOT / f"target/tools/bin/helm{version}", *arguments, "--namespace", namespace, env=environment)


def template(values: Object, version: int = 4, chart: pathlib.Path = CHART, release: str = "trine") -> str:
    return helm(version, "template", release, chart, "--kube-version", "1.30.0", values=values)


def render(values: Object, version: int = 4, chart: pathlib.Path = CHART, release: str = "trine") -> list[Object]:
    return documents(template(values, version, chart, release))


@functools.cache
def matrix() -> dict[str, Object]:
    """Returns the sets of values in the folder `values`, by name."""
    return {"default": {}} | {path.stem: load(path) for path in sorted(pathlib.Path(__file__).parent.glob("values/*.yaml"))}
