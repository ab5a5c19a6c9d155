"""Statements that differ only in the length of `column IN ($1, $2, …)`, as one statement with an array.

The list is reduced to its first item, whose parameter then holds all values. That item is bound like those of any
list, so the types and the conversions stay the same.
"""

import re
from dataclasses import replace
from itertools import pairwise

from argosy.sql.base.datatypes.pg_types import pg_type_of
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.parameters import CachedStatement, PackedList, ParameterSpec
from argosy.sql.parser.utility.trees import find_nodes, rewrite

SHORT_LIST_ITEMS = 16  # A list up to this length is planned as it is written.
_LIST = re.compile(r"\bIN\s*\(\s*(?:CAST\s*\(\s*)?\$", re.IGNORECASE)
_PARAMETER = re.compile(r"\$\d+")
_INTEGERS = ("int2", "int4", "int8")


def pack_list(parsed: CachedStatement) -> PackedList | None:
    """Return the form of a statement with one long list of consecutive parameters, which appear nowhere else.

    A statement with further lists has none, because a span can combine written lists but not an array with a list.
    """
    types = parsed.param_types or ()
    if len(types) <= SHORT_LIST_ITEMS or not parsed.is_verbatim or not _LIST.search(parsed.text):
        return None
    lists = [each for each in find_nodes(parsed.statement, ast.Call) if each.name == "in" and len(each.arguments) > 2]
    if len(lists) != 1 or not isinstance(lists[0].arguments[0], ast.Column):
        return None
    column, *items = lists[0].arguments
    listed = _parameters_of(items)
    if len(listed) <= SHORT_LIST_ITEMS:
        return None
    positions = range(int(listed[0].name), int(listed[0].name) + len(listed))
    parameters = find_nodes(parsed.statement, ast.Parameter)
    item_type = _common_type(types[positions.start : positions.stop])
    if item_type is None or [each.name for each in parameters if each.name in positions] != list(positions):
        return None

    def renumbered(part: object) -> object:
        if part is lists[0]:
            return replace(lists[0], name="in array", arguments=(column, items[0]))
        if isinstance(part, ast.Parameter) and int(part.name) >= positions.stop:
            return replace(part, name=int(part.name) - len(positions) + 1)
        return None

    statement = rewrite(parsed.statement, renumbered)
    text = _shared_text(parsed.text, listed, find_nodes(statement, ast.Parameter))
    types = (*types[: positions.start], item_type, *types[positions.stop :])
    packed = replace(
        parsed, text=text, statement=statement, param_spec=ParameterSpec(len(types), {}), param_types=types
    )
    return PackedList(packed, positions) if text else None


def unpacked_types(packed: PackedList, given: tuple[TypeInfo, ...]) -> tuple[TypeInfo, ...]:
    """Return the types of the original parameters, with those that the packed statement has inferred."""
    types, positions = packed.parsed.param_types or (), packed.positions
    listed = [
        each if each.type is Type.INTEGER else types[positions.start] for each in map(given.__getitem__, positions)
    ]
    return (*types[: positions.start], *listed, *types[positions.start + 1 :])


def _parameters_of(items: list[ast.Expression]) -> list[ast.Parameter]:
    """Return the parameters of items that are all bare or all have the same cast, and otherwise nothing."""
    values = [each.argument if isinstance(each, ast.Cast) else each for each in items]
    casts = {(each.type, each.declared, each.bytea) if isinstance(each, ast.Cast) else None for each in items}
    parameters = [each for each in values if isinstance(each, ast.Parameter)]
    is_consecutive = all(int(first.name) + 1 == second.name for first, second in pairwise(parameters))
    return parameters if len(casts) == 1 and len(parameters) == len(items) and is_consecutive else []


def _common_type(types: tuple[TypeInfo, ...]) -> TypeInfo | None:
    """Return the type of all items. Some drivers give each integer the narrowest type for its value."""
    distinct = set(types)
    if len(distinct) == 1:
        return types[0]
    is_integer = all(each.type is Type.INTEGER and pg_type_of(each).name in _INTEGERS for each in distinct)
    return max(distinct, key=lambda each: pg_type_of(each).name) if is_integer else None


def _shared_text(text: str, listed: list[ast.Parameter], remaining: list[ast.Parameter]) -> str:
    """Return the text under which the plan is cached, or an empty one. No statement has it, because it has a NUL."""
    pieces: list[str] = []
    position = 0
    for each in sorted(set(remaining), key=lambda parameter: parameter.location):
        is_list = each == listed[0]
        written = _PARAMETER.match(text, (listed[-1] if is_list else each).location)
        if written is None or each.location < position:
            return ""
        pieces += text[position : each.location], f"${int(each.name) + 1}", "\0" * is_list
        position = written.end()
    return "".join(pieces) + text[position:]
