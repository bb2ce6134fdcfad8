"""The links of the manual, and the way from its index to the answers that a new operator needs."""

import functools
import pathlib
import re
import unittest

from common import ROOT
from manual import steps_of

DOCS = ROOT / "docs"
LINKS_MAX = 2

# Each question has the page, the anchor of the heading, and a phrase of the answer.
QUESTIONS = {
    "How do I run Trine as a service?": ("start/install.md#debian-package", "systemctl enable --now trine"),
    "Does it run on one small host?": ("operations/sizing.md#a-small-host", "1 GiB"),
    "How much disk do I need?": ("operations/sizing.md#disk", "days of retention"),
    "How do I collect the logs of all pods?": ("agent/deployment.md#with-trines-chart", "agent: {enabled: true}"),
    "How does the chart get my prometheus.yml?": ("operations/helm.md#scrape-and-alert", "scrape_configs"),
    "Can I keep my Alloy configuration?": ("start/collectors.md#grafana-alloy", "prometheus.remote_write"),
    "Can clients keep the old Service names?": ("operations/helm.md#keep-the-old-addresses", "aliases"),
    "How do I import my old metrics?": ("operations/moving-data.md#bring-the-history-of-a-prometheus", "trine import"),
    "How do I connect my Grafana?": ("start/grafana.md#3-use-your-own-grafana", "trine grafana"),
    "How do I get a notification?": ("start/alerts.md#1-connect-an-alertmanager", "--alertmanager"),
    "How do I silence an alert?": ("start/alerts.md#4-silence-the-alert", "trine silence add"),
    "How do I change the retention?": ("operations/settings.md#set-the-retention", "settings set retention.logs"),
    "How do I require tokens?": ("operations/access.md#4-ask-for-tokens", "access.mode=required"),
    "How do I back up to S3?": ("operations/object-storage.md#aws", "s3://"),
    "How do I restore a backup?": ("operations/backups.md#restore", "trine backup restore"),
    "How do I upgrade without downtime?": ("operations/upgrades.md#restart-one-node-at-a-time", "trine admin may-stop"),
    "What do I do when a node has lost its disk?": ("operations/recovery.md#nodes", "empty data directory"),
    "Does a 429 lose data?": ("operations/troubleshooting.md#replies-to-clients-that-send-data", "retry_on_http_429"),
    "Which metric has so many series?": (
        "operations/cardinality.md#find-the-source-of-too-many-series",
        "trine admin cardinality",
    ),
    "How do I stop a running query?": ("operations/slow-queries.md#running-queries", "--stop"),
}


@functools.cache
def sections(page: pathlib.Path) -> dict[str, str]:
    """Returns the text between each heading and the next, by the anchor that GitHub gives the heading."""
    texts: dict[str, str] = {}
    anchor = ""
    in_code = False
    for line in page.read_text().splitlines():
        in_code ^= line.lstrip().startswith("```")
        if not in_code and (heading := re.fullmatch(r"#+ (.*)", line)):
            anchor = re.sub(r"[^\w -]", "", heading[1].lower()).replace(" ", "-")
            texts.setdefault(anchor, "")
        elif anchor:
            texts[anchor] += f"{line.strip()} "
    return texts


def resolve(page: pathlib.Path, link: str) -> tuple[pathlib.Path, str]:
    path, _, anchor = link.partition("#")
    return (page.parent / path).resolve() if path else page, anchor


def links(page: pathlib.Path) -> list[tuple[pathlib.Path, str]]:
    """Returns the file and the anchor of each link that has no scheme."""
    prose = re.sub(r"```.*?```|`[^`]*`", "", page.read_text(), flags=re.S)
    return [resolve(page, link) for link in re.findall(r"\]\(([^):\s]+)\)", prose)]


def pages_near_index() -> set[pathlib.Path]:
    pages = {DOCS / "README.md"}
    for _ in range(LINKS_MAX):
        pages |= {target for page in pages for target, _ in links(page) if target.suffix == ".md" and target.exists()}
    return pages


class Manual(unittest.TestCase):
    def test_each_link_leads_to_its_file_and_heading(self) -> None:
        broken = [
            f"{page.relative_to(ROOT)}: {target.name}#{anchor}"
            for page in [*ROOT.glob("*.md"), *ROOT.glob("chaos-tests/*.md"), *DOCS.rglob("*.md")]
            for target, anchor in links(page)
            if not target.exists() or (anchor and anchor not in sections(target))
        ]
        self.assertFalse(broken)

    def test_the_answers_of_a_new_operator_lie_within_two_links_of_the_index(self) -> None:
        near = pages_near_index()
        for question, (link, phrase) in QUESTIONS.items():
            with self.subTest(question):
                page, anchor = resolve(DOCS / "README.md", link)
                self.assertTrue(page in near, f"link {link} from docs/README.md")
                self.assertIn(anchor, list(sections(page)))
                self.assertIn(phrase, sections(page)[anchor])

    def test_every_page_lies_within_two_links_of_the_index(self) -> None:
        self.assertEqual(set(DOCS.rglob("*.md")) - pages_near_index(), set())

    def test_each_example_shows_some_of_its_output(self) -> None:
        blank = [
            f"{page.relative_to(ROOT)}:{step.line}"
            for page in [*ROOT.glob("*.md"), *DOCS.rglob("*.md")]
            for step in steps_of(page)
            if step.shown and not step.shown.strip("…\n ")
        ]
        self.assertEqual(blank, [])

    def test_the_gate_or_a_slice_runs_each_page_with_examples(self) -> None:
        [gate] = re.findall(r"^ +\.ci/manual (.*)$", (ROOT / ".ci/run").read_text(), re.M)
        slices = re.findall(r"^slice-\d+ +manual:(\S+)", (ROOT / "chaos-tests/tiers.txt").read_text(), re.M)
        places = [place for pattern in [*gate.split(), *slices] for place in ROOT.glob(pattern)]
        pages = [page for page in [*ROOT.glob("*.md"), *DOCS.rglob("*.md")] if steps_of(page)]
        self.assertIn(ROOT / "README.md", pages)
        self.assertEqual([page for page in pages if sum(page.is_relative_to(place) for place in places) != 1], [])
