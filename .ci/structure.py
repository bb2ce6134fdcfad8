#!/usr/bin/env python3
"""Prints how the code of each crate is built and written, and fails where that has become worse.

usage: structure.py [-v]

Three figures per crate, over production code only:

- circles: the share of lines in top-level modules that use each other in a circle. Any circle is an error.
- riddles: the share of doc comments that open with a question word, or with a bare `of` or `as`. A share above the one in
  RIDDLES_MAX is an error; lower the figure there when a change has improved it.

- untyped: the share of fallible functions whose error is a `String`. A share above the one in UNTYPED_MAX is an error.

In documents, no heading, paragraph, list item or table cell opens with a riddle.

-v lists every reference that ties a circle, and every riddle.
"""

import collections
import pathlib
import re
import sys
from collections.abc import Iterator

ROOT = pathlib.Path(__file__).resolve().parent.parent
RIDDLES_MAX = {
    "store": 5.2,
    "raft": 10.4,
    "query": 7.5,
    "collect": 0,
    "bucket": 0,
    "protocol": 0.2,
    "actors": 1.4,
    "api": 3.9,
    "cli": 4.1,
    "node": 2.3,
    "agent": 0,
    "chaos-tests": 9.9,
}
UNTYPED_MAX = {"collect": 0, "bucket": 0, "actors": 0, "agent": 0}
RIDDLE = re.compile(r"(what|who|whose|whom|whoever|whatever|which|whichever|how|why|where|when|of|as)\b", re.IGNORECASE)

Path = tuple[str, ...]
Graph = dict[str, dict[str, set[str]]]


def code_only(text: str) -> str:
    """Returns the text without comments, strings and modules of tests. Lines keep their places."""
    literals = (
        r'//[^\n]*|/\*.*?\*/|b?r(#*)".*?"\1|b?"(?:[^"\\]|\\.)*"'
        r"|'(?:\\u\{[0-9a-fA-F]+\}|\\x..|\\.|[^'\\\n])'"
    )
    text = re.sub(literals, lambda literal: "\n" * literal.group().count("\n"), text, flags=re.DOTALL)
    test_module = r"#\[cfg\((?:test|all\(test[^\]]*)\)\]\s*(?:#\[[^\]]*\]\s*)*(?:pub(?:\([^)]*\))?\s+)?mod\s+\w+\s*\{"
    while found := re.search(test_module, text):
        depth, end = 1, found.end()
        while depth and end < len(text):
            depth += {"{": 1, "}": -1}.get(text[end], 0)
            end += 1
        text = text[: found.start()] + "\n" * text.count("\n", found.start(), end) + text[end:]
    return text


def use_tree(text: str) -> Iterator[tuple[Path, str]]:
    """Yields each path of a `use` tree with the name it gets, such as `a::{b, c as d}`."""
    text = text.strip()
    head, brace, rest = text.partition("{")
    if not brace:
        named, _, alias = text.partition(" as ")
        parts = tuple(part.strip() for part in named.split("::") if part.strip())
        if parts:
            yield parts, alias.strip() or (parts[-2] if parts[-1] == "self" and len(parts) > 1 else parts[-1])
        return
    prefix = tuple(part.strip() for part in head.split("::") if part.strip())
    depth, start = 0, 0
    inner = rest[: rest.rindex("}")]
    for at, sign in enumerate(inner + ","):
        depth += {"{": 1, "}": -1}.get(sign, 0)
        if sign == "," and depth == 0:
            for path, name in use_tree(inner[start:at]):
                yield prefix + path, prefix[-1] if path == ("self",) and prefix else name
            start = at + 1


def uses(text: str) -> Iterator[tuple[Path, str]]:
    """Yields all paths of all `use` declarations, with the names that they bring."""
    for found in re.finditer(r"\buse\s+([^;]+);", text):
        yield from use_tree(re.sub(r"\s+", " ", found.group(1)))


def is_production(file: pathlib.Path) -> bool:
    """Whether a file holds no tests: neither `tests.rs` nor a file below `tests/`."""
    return not any(re.fullmatch(r"tests?|.*_tests?", part.removesuffix(".rs")) for part in file.parts)


def module_graph(crate: str) -> tuple[Graph, dict[str, int]]:
    """Returns the references between the crate's top-level modules, and the lines of each."""
    source = ROOT / crate / "src"
    root = next(file for file in (source / "lib.rs", source / "main.rs") if file.exists())
    root_text = code_only(root.read_text())
    tests = set(re.findall(r"#\[cfg\(test\)\]\s*(?:pub(?:\([^)]*\))?\s+)?mod\s+(\w+);", root_text))
    modules = set(re.findall(r"\bmod\s+(\w+);", root_text)) - tests
    # Names that the root passes on stand for the module that defines them.
    exported = {
        name: path[path[0] in ("crate", "self")]
        for path, name in uses(root_text)
        if len(path) > 1 and path[path[0] in ("crate", "self")] in modules
    }
    graph: Graph = {module: collections.defaultdict(set) for module in modules}
    lines: dict[str, int] = collections.Counter()
    for file in sorted(source.rglob("*.rs")):
        here = file.relative_to(source).with_suffix("").parts
        if here[0] not in modules or not is_production(file.relative_to(source)):
            continue
        text = code_only(file.read_text())
        lines[here[0]] += file.read_text().count("\n")
        paths = [path for path, _ in uses(text)]
        paths += [tuple(found.split("::")) for found in re.findall(r"\b(?:crate|super)(?:::\w+)+", text)]
        for path in paths:
            ups = next((i for i, part in enumerate(path) if part != "super"), len(path))
            if path[0] == "crate":
                path = path[1:]
            elif 0 < ups == len(here):
                path = path[ups:]
            else:
                continue
            target = exported.get(path[0], path[0]) if path else ""
            if target in modules and target != here[0]:
                graph[here[0]][target].add(f"{crate}/src/{'/'.join(here)}.rs: {'::'.join(path)}")
    return graph, lines


def circles(graph: Graph) -> list[set[str]]:
    """Returns the groups of modules in which each one reaches each other one."""

    def reached(start: str) -> set[str]:
        seen: set[str] = set()
        todo = [start]
        while todo:
            for target in graph[todo.pop()]:
                if target not in seen:
                    seen.add(target)
                    todo.append(target)
        return seen

    reach = {module: reached(module) for module in graph}
    groups = {frozenset(m for m in reach[module] if module in reach[m]) for module in graph if module in reach[module]}
    return [set(group) for group in groups]


def doc_comments(crate: str) -> Iterator[tuple[str, str]]:
    """Yields the place and the first line of every doc comment."""
    for file in sorted((ROOT / crate / "src").rglob("*.rs")):
        if not is_production(file.relative_to(ROOT / crate / "src")):
            continue
        inside = False
        for number, line in enumerate(file.read_text().splitlines(), 1):
            found = re.match(r"\s*//[/!] ?(.*)", line)
            if found and not inside and found.group(1):
                yield f"{file.relative_to(ROOT)}:{number}", found.group(1)
            inside = found is not None


def untyped(crate: str) -> tuple[int, int]:
    """Returns the number of functions whose error is a text, and the number of all that can fail."""
    texts, all_of_them = 0, 0
    for file in (ROOT / crate / "src").rglob("*.rs"):
        if is_production(file.relative_to(ROOT / crate / "src")):
            returned = re.findall(r"\bfn\s+\w+[^;{]*?->([^;{]+)", code_only(file.read_text()))
            all_of_them += sum("Result<" in kind for kind in returned)
            texts += sum(re.search(r"Result<.*,\s*String>", kind, re.DOTALL) is not None for kind in returned)
    return texts, all_of_them


def openers(document: pathlib.Path) -> Iterator[tuple[int, str]]:
    """Yields the line and the text of each heading, paragraph, list item and table cell of a Markdown document."""
    is_code, before = False, ""
    for number, line in enumerate(document.read_text().splitlines(), 1):
        item = re.match(r"\s*(?:[-*]|\d+\.|#+) (.*)", line)
        if line.lstrip().startswith("```"):
            is_code = not is_code
        elif not is_code and line.startswith("|"):
            yield from ((number, cell.strip()) for cell in line.strip("|").split("|"))
        elif not is_code and (item or not before.strip()):
            yield number, item.group(1) if item else line
        before = line


def main() -> int:
    verbose = "-v" in sys.argv[1:]
    findings = []
    for crate, riddles_max in RIDDLES_MAX.items():
        graph, lines = module_graph(crate)
        tied = circles(graph)
        share = 100 * sum(lines[module] for group in tied for module in group) / max(1, sum(lines.values()))
        for group in tied:
            findings.append(f"{crate}: a circle of modules: {', '.join(sorted(group))}")
            if verbose:
                for module in sorted(group):
                    for target in sorted(group & graph[module].keys()):
                        places = sorted(graph[module][target])
                        print(f"  {module} -> {target} ({len(places)})", *places[:12], sep="\n      ")
        comments = list(doc_comments(crate))
        riddles = [(place, text) for place, text in comments if RIDDLE.match(text)]
        riddle_share = 100 * len(riddles) / max(1, len(comments))
        if verbose:
            print(*(f"  {place}: {text}" for place, text in riddles), sep="\n")
        if riddle_share > riddles_max + 0.05:
            findings.append(f"{crate}: {riddle_share:.1f} % of the doc comments open with a riddle, {riddles_max} % before")
        texts, fallible = untyped(crate)
        if texts > UNTYPED_MAX.get(crate, texts):
            findings.append(f"{crate}: {texts} functions have a String as their error; return a type")
        print(
            f"structure: {crate:12} lines in circles {share:3.0f} %, doc comments with a riddle {riddle_share:4.1f} %, "
            f"functions with a String error {texts} of {fallible}"
        )
    for document in [*sorted(ROOT.glob("*.md")), *sorted((ROOT / "docs").rglob("*.md"))]:
        for number, text in openers(document):
            if RIDDLE.match(text.lstrip("*`_ ")):
                findings.append(f"{document.relative_to(ROOT)}:{number}: opens with a riddle: {text[:60]}")
    for finding in findings:
        print(f"structure: {finding}", file=sys.stderr)
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
