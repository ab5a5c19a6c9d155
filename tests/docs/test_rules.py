"""Each numbered rule has one definition, which the table of families leads to."""

import re
from collections import Counter
from pathlib import Path

INTERNALS = Path(__file__).parents[2] / "docs" / "internals"
DEFINITION = re.compile(r"^(?:(?:- )?\*\*|\| )([A-Z]{1,2})(\d+[a-z]?) [(|]", re.MULTILINE)


def test_each_rule_is_defined_once_on_the_page_of_its_family():
    links = dict(re.findall(r"\| ([A-Z]+) \| (.*)", (INTERNALS / "index.md").read_text()))
    rules = [(*rule, page.name) for page in INTERNALS.glob("*.md") for rule in DEFINITION.findall(page.read_text())]
    assert {family for family, _, _ in rules} == links.keys()
    assert [(family, page) for family, _, page in rules if f"({page}" not in links[family]] == []
    counts = Counter(family + number for family, number, _ in rules)
    assert [name for name, count in counts.items() if count > 1] == []
