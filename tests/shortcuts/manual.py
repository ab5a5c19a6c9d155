"""The table of shortcuts in the manual, which also stores their last measurements."""

import re
from pathlib import Path

from tests.shortcuts.entries import SHORTCUTS

PAGE = Path(__file__).parents[2] / "docs/internals/shortcuts.md"
HEADER = "| Shortcut | Assumption | Saves |\n|---|---|---:|\n"


def updated_page(figures: dict[str, str]) -> str:
    """Return the page with a row for each shortcut. One that is not among `figures` keeps its figure."""
    text, _, table = PAGE.read_text(encoding="utf-8").partition(HEADER)
    figures = dict(re.findall(r"^\| `(.*?)` .*\| (.*) \|$", table, re.MULTILINE)) | figures
    text += HEADER
    for name, each in SHORTCUTS.items():
        text += f"| `{name}` | {each.assumes} | {figures.get(name, '')} |\n"
    return text
