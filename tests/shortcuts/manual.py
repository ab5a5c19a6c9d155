"""The manual's table of shortcuts, and the last measurements that it shows."""

import json
from pathlib import Path

from tests.shortcuts.entries import SHORTCUTS

SAVINGS = Path(__file__).with_name("savings.json")


def read_savings() -> dict[str, int]:
    """Return the percentage that each measured shortcut saves."""
    return json.loads(SAVINGS.read_text(encoding="utf-8"))


def record_saving(name: str, percent: int) -> None:
    """Store one measurement, and keep the others."""
    savings = read_savings() | {name: percent}
    SAVINGS.write_text(json.dumps(savings, indent=2, sort_keys=True) + "\n", encoding="utf-8")


def render() -> str:
    """Return the table in Markdown."""
    figures = {name: f"{percent} %" for name, percent in read_savings().items()}
    rows = [f"| `{name}` | {each.assumes} | {figures.get(name, '')} |\n" for name, each in SHORTCUTS.items()]
    return "| Shortcut | Assumption | Saves |\n|---|---|---:|\n" + "".join(rows)
