"""Recorded interfaces, and the rule that decides whether the current one still honours them.

A contract maps each name to a list of properties. A later release may add names and properties but not remove any.
A parameter is named `owner :: parameter`. One that is added to an existing owner must have the property "optional".
"""

import json
from pathlib import Path

Contract = dict[str, list[str]]
PARAMETER = " :: "


def violations(recorded: Contract, current: Contract) -> list[str]:
    """Return one line for each way in which `current` breaks a program written against `recorded`."""
    found = []
    for name, properties in recorded.items():
        if name not in current:
            found.append(f"{name}: removed")
        else:
            found += [f"{name}: lost the property {each!r}" for each in properties if each not in current[name]]
    for name, properties in current.items():
        owner, separator, _ = name.partition(PARAMETER)
        if separator and owner in recorded and name not in recorded and "optional" not in properties:
            found.append(f"{name}: new and required")
    return found


def path_of(name: str) -> Path:
    return Path(__file__).resolve().with_name(f"{name}.json")


def load(name: str) -> Contract:
    return json.loads(path_of(name).read_text(encoding="utf-8"))


def save(name: str, contract: Contract) -> None:
    """Write one entry per line, so that a diff shows exactly the entries that changed."""
    lines = (f"{json.dumps(key)}: {json.dumps(value)}" for key, value in sorted(contract.items()))
    path_of(name).write_text("{\n" + ",\n".join(lines) + "\n}\n", encoding="utf-8")
