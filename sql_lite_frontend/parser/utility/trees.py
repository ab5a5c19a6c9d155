"""The traversal of an AST."""

from collections.abc import Callable
from dataclasses import fields, is_dataclass, replace
from functools import cache
from typing import cast

from argosy.sql.base.pausing import allow_pause

_LEAVES = frozenset((type(None), bool, int, str))


def rewrite[T](node: T, replacer: Callable[[object], object]) -> T:
    """Replace each part of an AST for which `replacer` does not return None. Unchanged parts keep their identity.

    A part that appears several times has one replacement, because the binder recognizes copies by their identity.
    """
    replacements: dict[int, object] = {}

    def visit(node: object) -> object:
        allow_pause()
        if isinstance(node, tuple):
            items = tuple(map(visit, node))
            return node if all(new is old for new, old in zip(items, node, strict=True)) else items
        if not is_dataclass(node) or isinstance(node, type):
            return node
        if (replacement := replacer(node)) is None:
            parts = ((each.name, getattr(node, each.name)) for each in fields(node))
            changed = {name: new for name, old in parts if (new := visit(old)) is not old}
            replacement = replace(node, **changed) if changed else node
        return node if replacement is node else replacements.setdefault(id(node), replacement)

    return cast(T, visit(node))  # A replacement must be valid in the place of the part that it replaces.


def find_nodes[T](node: object, kind: type[T]) -> list[T]:
    """Return the parts of an AST that have this type. A shared part, such as the operand of BETWEEN, counts once."""
    visited: set[int] = set()
    found: list[T] = []
    pending = [node]
    while pending:
        allow_pause()
        part = pending.pop()
        if isinstance(part, tuple):
            pending += reversed(part)
        elif (names := _reversed_fields(cast(type, type(part)))) is not None and id(part) not in visited:
            visited.add(id(part))
            if isinstance(part, kind):
                found.append(part)
            pending += [each for name in names if type(each := getattr(part, name)) not in _LEAVES]
    return found


@cache
def _reversed_fields(kind: type) -> list[str] | None:
    return [each.name for each in reversed(fields(kind))] if is_dataclass(kind) else None


def without_locations[T](node: T) -> T:
    """Return an AST that equals those of the same text in other places."""

    def moved(part: object) -> object:
        if getattr(part, "location", -1) == -1:
            return None
        assert is_dataclass(part) and not isinstance(part, type), "only a node has a location"
        return without_locations(replace(part, location=-1))

    return rewrite(node, moved)
