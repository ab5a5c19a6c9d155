"""The translation of GROUP BY, which expands GROUPING SETS, ROLLUP and CUBE to a list of sets."""

from collections.abc import Iterable
from itertools import combinations, islice, product

from argosy.sql.base.errors import SqlError
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import Node, unwrap
lazy from argosy.sql.parser.pg_query.translator import Translator

GROUPING_SETS_MAX = 64  # Each set reads the input again.

Sets = list[tuple[int, ...]]


def group_by(
    translator: "Translator", nodes: list[Node]
) -> tuple[tuple[ast.Expression, ...], tuple[tuple[int, ...], ...]]:
    """Return the keys and, unless they form one plain list, the positions of the keys in each set. Raises 54001."""
    keys: list[ast.Expression] = []

    def expand(node: Node) -> Sets:
        kind, fields = unwrap(node)
        if kind == "RowExpr" and fields["row_format"] == "COERCE_IMPLICIT_CAST":
            return _combined(map(expand, fields["args"]))
        if kind != "GroupingSet":
            keys.append(translator.expression(node))
            return [(len(keys) - 1,)]
        items = [each for part in fields.get("content", ()) for each in expand(part)]
        if fields["kind"] == "GROUPING_SET_SETS":
            return _limited(items)
        sizes = range(len(items), -1, -1)
        if fields["kind"] == "GROUPING_SET_CUBE":
            return _limited(sum(each, ()) for size in sizes for each in combinations(items, size))
        return _limited(sum(items[:size], ()) for size in sizes)

    sets = _combined(map(expand, nodes))
    return tuple(keys), () if len(sets) == 1 and keys else tuple(sets)


def _combined(parts: Iterable[Sets]) -> Sets:
    """Return each union of one set from every part."""
    return _limited(tuple(key for each in choice for key in each) for choice in product(*parts))


def _limited(sets: Iterable[tuple[int, ...]]) -> Sets:
    result = list(islice(sets, GROUPING_SETS_MAX + 1))
    if len(result) > GROUPING_SETS_MAX:
        raise SqlError("54001", f"GROUP BY has more than {GROUPING_SETS_MAX} grouping sets")
    return result
