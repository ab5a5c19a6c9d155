"""The literals such as 'now', '1/2/2030' and '2030-01-02 10:00' in a definition, which PostgreSQL reads only once."""

import re
from dataclasses import replace
from datetime import timedelta

from argosy.node.base.dates import datetime, hide_date_classes
from argosy.sql.base.types import Type
from argosy.sql.functions.environment import Environment
from argosy.sql.parser import ast
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.planner.binding.clock import RELATIVE_DAYS, ClockWord
from argosy.sql.planner.stored.moments import standard_literal
from argosy.sql.statements.schema.source_text import replace_whole_names

__dir__ = hide_date_classes(globals())

_MAY_BE_DATE = re.compile(r"[0-9]{4}|[0-9][^0-9]+[0-9]")


def with_clock_words[T](tree: T) -> T | None:
    """Return the tree of a stored text with a `ClockWord` for each such literal, or None if it has none."""

    def mark(node: object) -> ast.Constant | None:
        if not isinstance(node, ast.Constant) or node.type is not Type.UNKNOWN:
            return None
        is_word = str(node.value).strip().lower() in ("now", *RELATIVE_DAYS)
        return replace(node, value=ClockWord(node.value)) if is_word or _MAY_BE_DATE.search(str(node.value)) else None

    marked = rewrite(tree, mark)
    return None if marked is tree else marked


def with_fixed_clock(text: str, bound_tree: object, environment: Environment) -> str:
    """Return the text with the present value of each `ClockWord` that the binding of its tree has read as a time."""
    now = datetime.fromtimestamp(environment.transaction_time, environment.zone)
    literals = {}
    for each in find_nodes(bound_tree, ast.Constant):
        if isinstance(each.value, ClockWord) and each.value.session_type:
            literals[each.location] = standard_literal(str(each.value), each.value.session_type, environment.zone)
        elif isinstance(each.value, ClockWord) and each.value.is_time:
            days = RELATIVE_DAYS.get(each.value.strip().lower())
            literals[each.location] = f"'{now if days is None else now.date() + timedelta(days)}'"
    return replace_whole_names(text, literals) if literals else text
