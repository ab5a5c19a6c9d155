"""Finds sizes that the tiny limits of the tests neither shrink nor leave alone for a stated reason."""

import ast
import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

from tests.tidy.sources import engine_modules, parse

LIST = "tests/shortcuts/sizes.toml"
# The names of times, versions and ids.
NOT_SIZES = re.compile(r"(^|_)(\w*SECONDS|MICROS|TICKS|OIDS?)(_|$)|(^|_)(VERSION|FORMAT|ID|MS)$", re.IGNORECASE)


def unlisted_sizes(root: Path) -> list[str]:
    """Report the integer constants that LIST lacks, and the names in it that are not such constants."""
    groups = tomllib.loads((root / LIST).read_text(encoding="utf-8")) if (root / LIST).exists() else {}
    listed = {
        f"{module}:{name}"
        for group in groups.values()
        for module, names in group["constants"].items()
        for name in names.split()
    }
    found = find_sizes(root)
    findings = [
        f"{place}: add {target} to a group of {LIST}" for target, place in found.items() if target not in listed
    ]
    return findings + [f"{LIST}:1: {target} does not exist" for target in sorted(listed - found.keys())]


def find_sizes(root: Path) -> dict[str, str]:
    """Return the place of each integer constant, and of each integer default in a class of limits or settings."""
    found = {}
    for name, module, path in engine_modules(root):
        body = parse(path).body
        sizes = [(each.id, each.lineno) for each in _integers(body) if each.id.isupper()]
        for node in body:
            if isinstance(node, ast.ClassDef) and node.name.endswith(("Limits", "Settings")):
                sizes += [(f"{node.name}.{each.id}", each.lineno) for each in _integers(node.body, with_aliases=True)]
        found |= {f"{module}:{size}": f"{name}:{line}" for size, line in sizes}
    return found


def _integers(body: list[ast.stmt], with_aliases: bool = False) -> Iterator[ast.Name]:
    for statement in body:
        match statement:
            case ast.Assign([ast.Tuple(targets)], ast.Tuple(values)):
                pairs = zip(targets, values, strict=True)
            case ast.AnnAssign(target, ast.Name("int"), ast.Name()) if with_aliases:
                yield target
                continue
            case ast.Assign([target], value) | ast.AnnAssign(target, _, value) if value:
                pairs = [(target, value)]
            case _:
                continue
        for target, value in pairs:
            if isinstance(target, ast.Name) and _is_size(value) and not NOT_SIZES.search(target.id):
                yield target


def _is_size(value: ast.expr) -> bool:
    """Return whether an expression is integer arithmetic with a literal above 1."""
    nodes = [each for each in ast.walk(value) if not isinstance(each, ast.BinOp | ast.operator | ast.Name | ast.Load)]
    is_integer = all(isinstance(each, ast.Constant) and type(each.value) is int for each in nodes)
    return is_integer and any(each.value > 1 for each in nodes)
