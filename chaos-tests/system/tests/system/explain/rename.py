"""Writes the recorded incidents again, with other names for all services, pods and operations.

usage: rename.py SOURCE TARGET SEED [CASES]

CASES is a regular expression for SYSTEM/ID/KIND, as in score.py.
"""

import json
import lzma
import random
import re
import string
import sys
from pathlib import Path
from typing import Any


class Names:
    """Gives each name one random name."""

    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.known: dict[str, str] = {"": ""}

    def word(self, name: str, length: int = 9) -> str:
        if name not in self.known:
            self.known[name] = "".join(self.random.choices(string.ascii_lowercase, k=length))
        return self.known[name]

    def pod(self, name: str) -> str:
        # The scoring takes a pod's service from its name.
        service, replica_set, suffix = name.rsplit("-", 2)
        return f"{self.word(service)}-{self.word(replica_set)}-{self.word(f'{name} {suffix}', 5)}"


def load(path: Path) -> Any:
    return json.loads(lzma.decompress(path.read_bytes()))


def save(path: Path, value: object) -> None:
    path.write_bytes(lzma.compress(json.dumps(value).encode(), preset=0))


def rename_piece(piece: Any, names: Names) -> Any:
    for span in piece["spans"]:
        span[0], span[5] = names.pod(span[0]), names.word(span[5])
    for line in piece["lines"]:
        line[0] = names.pod(line[0])
    return piece


def rename_metrics(metrics: Any, names: Names) -> Any:
    for series in metrics:
        series["service"] = names.word(series["service"])
        for label, value in series["labels"].items():
            if label in ("client", "server"):
                series["labels"][label] = names.word(value)
            elif label == "k8s.pod.name":
                series["labels"][label] = names.pod(value)
    return metrics


def rename_system(source: Path, target: Path, names: Names, only: str) -> None:
    target.mkdir(parents=True)
    system = json.loads((source / "system.json").read_text())
    system["entry"] = names.word(system["entry"])
    system["services"] = [names.word(service) for service in system["services"]]
    system["nodes"] = {names.pod(pod): node for pod, node in system["nodes"].items()}
    (target / "system.json").write_text(json.dumps(system))
    cases = [json.loads(line) for line in (source / "cases.jsonl").read_text().splitlines()]
    cases = [case for case in cases if re.search(only, f"{source.name}/{case['id']}/{case['kind']}")]
    for case in cases:
        case["cause"] = case["cause"] and names.word(case["cause"])
        file = f"metrics-{case['id']}.json.xz"
        save(target / file, rename_metrics(load(source / file), names))
    (target / "cases.jsonl").write_text("".join(json.dumps(case) + "\n" for case in cases))
    for number in sorted({number for case in cases for number, _ in case["pieces"]}):
        file = f"piece-{number}.json.xz"
        save(target / file, rename_piece(load(source / file), names))


def main() -> None:
    source, target, seed, *only = sys.argv[1:]
    names = Names(int(seed))
    for cases in sorted(Path(source).glob("*/cases.jsonl")):
        rename_system(cases.parent, Path(target) / cases.parent.name, names, "".join(only))


if __name__ == "__main__":
    main()
